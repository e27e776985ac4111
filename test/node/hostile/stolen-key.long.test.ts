// time limit: 600 s
/**
 * One signer of a real cluster is down, and an attacker holds its key. Honest signers keep
 * executing while the links are abused, and back off from an address that they dial in vain.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LINK_LIMITS, LINK_TIMING } from '../../../src/lib/node/links/transport-options.js'
import { until } from '../../until.js'
import { putDocument } from '../cluster-fixture.js'
import { Ongoing, type Target } from './attacks.js'
import { FalseAcceptor, LINK_ATTACKS, SlowReader } from './key-thief.js'
import { SignerProcesses } from './processes.js'
import { ENTITLED_GROWTH_MIB, type Findings, measured, targetOf, told, warmUp } from './under-attack.js'

/** Four signers are a quorum, so everything commits without the signer whose key was stolen. */
const N = 5
const TARGET = 3
const ROBBED = 0
const HONEST = [1, 2, 4]
const EFFORT = { rounds: 3, leastMs: 1000, transactions: 4 }
/** Seven shorter delays lead to the longest one, so the last two before this dial are that long. */
const DIALS = 10

let cluster: SignerProcesses
let target: Target

test.before(async () => {
  cluster = await SignerProcesses.start(N, 'stolen-key')
  target = await targetOf(cluster, TARGET, ROBBED)
  await cluster.kill(cluster.signer(ROBBED))
  await warmUp(cluster, TARGET)
})
test.after(() => cluster?.end())

/** Checks the conditions that must hold under each of these attacks. */
async function check(name: string, findings: Findings): Promise<void> {
  console.log(told(name, findings))
  assert.ok(
    findings.outcomes.every(({ opened }) => opened > 0),
    'no link was opened',
  )
  assert.is(cluster.signer(TARGET).child.exitCode, null, 'the signer has ended')
  const { connected } = await cluster.client.status({ from: TARGET })
  assert.equal(
    connected.filter((signer) => signer !== ROBBED),
    HONEST,
  )
  assert.ok(findings.growthMib < ENTITLED_GROWTH_MIB, `${findings.growthMib} MiB more`)
}

for (const attack of LINK_ATTACKS)
  test(attack.name, async () => {
    const findings = await measured(cluster, () => new Ongoing(attack, target), TARGET, EFFORT)
    await check(attack.name, findings)
    for (const { endings } of findings.outcomes)
      for (const [ending, count] of endings) assert.match(ending, attack.ends, `${count} × “${ending}”`)
  })

test('the queue for a slow reader on a link is capped, and further frames are dropped', async () => {
  const ids: string[] = []
  for (let i = 0; i < 80; i++) {
    const transaction = putDocument(cluster.files.manifest, `large-${i}`, 'x'.repeat(240_000))
    const { batchId } = await cluster.client.submit(transaction, { to: TARGET, timeoutMs: 60_000 })
    if (batchId) ids.push(batchId)
  }
  let queued = 0
  let looking: Promise<void> | undefined
  const look = setInterval(() => {
    looking ??= cluster.metric(TARGET, 'musig_send_queue_bytes').then((bytes) => {
      queued = Math.max(queued, bytes)
      looking = undefined
    })
  }, 200)
  try {
    const findings = await measured(cluster, () => new SlowReader(target, ids, 1000), TARGET, EFFORT)
    const dropped = await cluster.metric(TARGET, 'musig_link_dropped_full_total')
    console.log(`at most ${(queued / 2 ** 20).toFixed(1)} MiB wait; ${dropped} messages dropped`)
    assert.ok(dropped > 0, 'the queue was full')
    assert.ok(queued > 0 && queued < LINK_LIMITS.linkQueueBytes + 2 ** 20, `${queued} bytes wait`)
    await check('slow reader', findings)
  } finally {
    clearInterval(look)
    await looking
  }
})

test('signers back off, with jitter, from an address that accepts connections and closes them', async () => {
  const gone = N - 1
  cluster.signers[ROBBED] = cluster.run(cluster.config(ROBBED))
  await until('all are linked', () => cluster.linked(), 60_000)
  // After a stable link, the back-off starts again from its shortest delay.
  await sleep(2500)
  await cluster.kill(cluster.signer(gone))
  const acceptor = new FalseAcceptor()
  try {
    await acceptor.listen(cluster.address(gone))
    const hasDialled = (dialler: number) => (acceptor.dials.get(dialler)?.length ?? 0) >= DIALS
    await until(
      'all have reached the longest delay',
      () => Array.from({ length: gone }, (_, i) => i).every(hasDialled),
      120_000,
    )
  } finally {
    acceptor.close()
  }
  const { backOffFirstMs, backOffLastMs } = LINK_TIMING
  const atLast: number[] = []
  for (let dialler = 0; dialler < gone; dialler++) {
    const times = acceptor.dials.get(dialler) ?? []
    const waits = times.slice(1).map((time, i) => time - (times[i] ?? 0))
    console.log(`signer ${dialler} waited ${waits.map((wait) => Math.round(wait)).join(' ')} ms`)
    // Jitter shortens a delay by at most half, and a slow machine only lengthens it.
    assert.ok(Math.min(...waits) >= backOffFirstMs / 2)
    atLast.push(...waits.slice(-2))
  }
  assert.ok(Math.min(...atLast) > backOffLastMs / 2 - 50, `${atLast}`)
  const spread = Math.max(...atLast) - Math.min(...atLast)
  assert.ok(spread > backOffLastMs / 20, `they wait for ${atLast.map(Math.round)} ms, all alike`)
})

test.run()
