/**
 * Runs an attack on a signer while an honest client submits transactions through that signer. Every
 * transaction must be executed, and the signer's memory must stay bounded.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { linkSecretOf, readKeyFile } from '../../../src/lib/node/keys/keystore.js'
import { putDocument } from '../cluster-fixture.js'
import { type Attack, Ongoing, type Outcome, type Target } from './attacks.js'
import type { SignerProcesses } from './processes.js'

/** The allowed memory growth of a process that unauthenticated callers attack, in MiB. */
const STRANGERS_GROWTH_MIB = 96
/**
 * The allowed growth for callers that are entitled to work: local programs that read the signer's
 * API, and holders of a link key.
 */
export const ENTITLED_GROWTH_MIB = 256

/**
 * How often an attack is started, how long it lasts at least each time, and how many transactions
 * must then be executed during it.
 */
export interface Effort {
  rounds: number
  leastMs: number
  transactions: number
}

/** A running attack. */
export type Hostile = Pick<Ongoing, 'stop' | 'halt' | 'isAtFullStrength'>

export interface Findings {
  outcomes: Outcome[]
  /** The latencies that the honest client observed. They are printed, but not judged. */
  latenciesMs: number[]
  /** The peak memory growth of the process, in MiB. */
  growthMib: number
}

let documents = 0

/**
 * Submits transactions sequentially through one signer, each on its own document, while `goesOn`
 * holds for the number executed so far. Returns the latencies that the client observed.
 */
async function submitWhile(
  cluster: SignerProcesses,
  to: number,
  goesOn: (executed: number) => boolean,
): Promise<number[]> {
  const took: number[] = []
  for (; goesOn(took.length); await sleep(10)) {
    const transaction = putDocument(cluster.files.manifest, `load-${documents++}`, {})
    const sent = performance.now()
    const { status } = await cluster.client.submit(transaction, { to, timeoutMs: 60_000 })
    took.push(performance.now() - sent)
    assert.is(status, 'executed')
  }
  return took
}

/** Runs some transactions, so that the memory for compiled code does not count as growth. */
export async function warmUp(cluster: SignerProcesses, index: number): Promise<void> {
  await submitWhile(cluster, index, (executed) => executed < 20)
}

/**
 * Returns the target of an attack: a signer, with the key of another signer that is linked to it.
 */
export async function targetOf(cluster: SignerProcesses, index: number, known: number): Promise<Target> {
  return {
    address: cluster.address(index),
    index,
    manifest: cluster.files.manifest,
    known: { index: known, linkSecretKey: await linkKeyOf(cluster, known) },
  }
}

/** Reads a signer's link key from its key file, as a thief would. */
async function linkKeyOf(cluster: SignerProcesses, index: number): Promise<Uint8Array> {
  const file = await readKeyFile(cluster.config(index).key)
  if (file.type !== 'insecure') throw new Error('the keys of test clusters are in plain')
  return linkSecretOf(file.secretKey)
}

/** Runs the rounds of an attack. Only the last round is allowed to finish by itself. */
export async function measured(
  cluster: SignerProcesses,
  begin: () => Hostile,
  index: number,
  { rounds, leastMs, transactions }: Effort,
): Promise<Findings> {
  const latenciesMs: number[] = []
  const outcomes: Outcome[] = []
  let growth = 0
  const before = cluster.memory(index)
  const look = setInterval(() => {
    growth = Math.max(growth, cluster.memory(index) - before)
  }, 50)
  let ongoing: Hostile | undefined
  try {
    for (let i = 1; i <= rounds; i++) {
      const attack = begin()
      ongoing = attack
      const end = performance.now() + leastMs
      latenciesMs.push(
        ...(await submitWhile(cluster, index, () => !attack.isAtFullStrength || performance.now() < end)),
        ...(await submitWhile(cluster, index, (executed) => executed < transactions)),
      )
      outcomes.push(await (i === rounds ? attack.stop() : attack.halt()))
    }
  } finally {
    clearInterval(look)
    await ongoing?.halt()
  }
  return { outcomes, latenciesMs, growthMib: growth / 2 ** 20 }
}

/** Returns a one-line summary of an attack. */
export function told(name: string, { outcomes, latenciesMs, growthMib }: Findings): string {
  const opened = outcomes.reduce((sum, each) => sum + each.opened, 0)
  const medianMs = [...latenciesMs].sort((a, b) => a - b)[latenciesMs.length >> 1] ?? Number.NaN
  return [
    `${name}: ${opened} connections`,
    `${latenciesMs.length} transactions with a median latency of ${medianMs.toFixed(1)} ms`,
    `memory + ${growthMib.toFixed(0)} MiB`,
  ].join('; ')
}

/**
 * Runs an attack and checks that its connections end as expected, the signer survives, no honest
 * link is lost, and memory stays bounded.
 */
export async function withstand(
  cluster: SignerProcesses,
  attack: Attack,
  target: Target,
  effort: Effort,
): Promise<void> {
  const disconnects = () => cluster.metric(target.index, 'musig_link_disconnects_total')
  const before = await disconnects()
  const findings = await measured(cluster, () => new Ongoing(attack, target), target.index, effort)
  console.log(told(attack.name, findings))
  for (const { opened, endings } of findings.outcomes) {
    assert.ok(opened > 0, 'no connection was made')
    for (const [ending, count] of endings) assert.match(ending, attack.ends, `${count} × “${ending}”`)
  }
  assert.is(cluster.signer(target.index).child.exitCode, null, 'the signer has ended')
  assert.is(await disconnects(), before, 'a link of an honest signer was lost')
  const boundMib = attack.isEntitled ? ENTITLED_GROWTH_MIB : STRANGERS_GROWTH_MIB
  assert.ok(findings.growthMib < boundMib, `${findings.growthMib} MiB more`)
}
