/**
 * Measures verified writes between distant signers while one of them fails. Real replicas, their API
 * and the library's clients run in virtual time, so the figures are the same on every machine.
 */
import assert from 'node:assert/strict'
import { Client } from '../../../src/lib/client/client.js'
import { platform } from '../../../src/lib/client/platform/node.js'
import type { Platform } from '../../../src/lib/client/platform/platform.js'
import { unsignedTransaction } from '../../../src/lib/protocol/machines/new-transaction.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { deploymentTiming } from '../../../src/lib/tools/cluster/default-timeouts.js'
import { Dice } from '../../../test/simulation/dice.js'
import { addressOf, TOKEN } from '../../../test/simulation/replicas/clients/api-server.js'
import { ClientNetwork } from '../../../test/simulation/replicas/clients/client-network.js'
import { FAKE } from '../../../test/simulation/replicas/host.js'
import { type Scenario, scenario } from '../../../test/simulation/replicas/scenario.js'
import { replaceProperties } from '../../../test/simulation/replicas/virtual-globals.js'

/** The time that the virtual network takes for a late message. Here every message is late. */
const DELAY_MS = 40
/** The clients change their signer this often. A run fits into one such turn. */
const TURN_MS = 10_000
const WARM_UP_MS = 2_000
/** After the failure, the cluster gets this long to adapt, and is then measured for equally long. */
const PHASE_MS = 3_000

/** What happens, given the signer that the clients use and another one. */
type Failure = (s: Scenario, root: number, other: number) => void

export const FAILURES = {
  None: () => {},
  'Another signer is killed': (s, _, other) => s.kill(other),
  'Another signer falls silent': (s, _, other) => s.freeze(other),
  'The clients’ signer is killed': (s, root) => s.kill(root),
  'The clients’ signer falls silent': (s, root) => s.freeze(root),
} satisfies Record<string, Failure>

/** Durations are in one-way delays. */
export interface BadDayFigures {
  median: number
  perSecond: number
  /** The longest write that was open at the failure, or began after it. */
  longest: number
}

interface Write {
  startedAt: number
  endedAt: number
}

function openClients({ cluster }: Scenario, count: number): Client[] {
  const network = new ClientNetwork(cluster, new Dice('bad days'), { faultShare: 0, beside: undefined }, undefined)
  const simulated: Partial<Platform> = {
    createAgents: (options) => network.createAgents(options),
    loadCrypto: async () => FAKE,
  }
  cluster.cleanUps.unshift(replaceProperties(platform, simulated))
  const addresses = cluster.members.map((host) => addressOf(host).origin)
  return Array.from({ length: count }, () => new Client({ addresses, manifest: cluster.genesis, token: TOKEN }))
}

/** Writes a key of its own, with a pause of up to two delays after each result. */
async function writeUntil(s: Scenario, client: Client, key: string, endAt: number): Promise<Write[]> {
  const { time, genesis } = s.cluster
  const dice = new Dice(key)
  const writes: Write[] = []
  while (time.now < endAt) {
    await s.advance(dice.upTo(2 * DELAY_MS))
    const startedAt = time.now
    const result = await client.submit(unsignedTransaction(genesis, { deps: [key], payload: Uint8Array.of(1) }))
    assert.ok(result.verified && result.receipt?.ok, 'a write has failed')
    writes.push({ startedAt, endedAt: time.now })
  }
  return writes
}

export async function measureBadDay(n: number, users: number, failure: Failure): Promise<BadDayFigures> {
  const settings = { n, tolerance: '1/3', fanout: n - 1, timing: deploymentTiming(DELAY_MS), retentionSeconds: 0 }
  let writes: Write[] = []
  let failedAt = 0
  await scenario({ ...settings, lateShare: 1, hasRealClients: true }, async (s) => {
    await s.advance(TURN_MS - (Date.now() % TURN_MS))
    const clients = openClients(s, users)
    failedAt = s.cluster.time.now + WARM_UP_MS
    const load = Promise.all(clients.map((client, i) => writeUntil(s, client, `user:${i}`, failedAt + 2 * PHASE_MS)))
    await s.advance(WARM_UP_MS)
    const root = clients[0]?.presentSigner ?? assert.fail('the clients use no signer')
    failure(s, root, (root + 1) % n)
    writes = (await load).flat()
    for (const client of clients) client.close()
    for (const host of s.cluster.members) host.thaw()
  })
  const endingIn = (from: number, to: number) =>
    writes
      .filter(({ endedAt }) => endedAt >= from && endedAt < to)
      .map(({ startedAt, endedAt }) => (endedAt - startedAt) / DELAY_MS)
  const steady = endingIn(failedAt + PHASE_MS, failedAt + 2 * PHASE_MS)
  return {
    median: quantile(steady, 0.5),
    perSecond: (1000 * steady.length) / PHASE_MS,
    longest: Math.max(...endingIn(failedAt, Number.POSITIVE_INFINITY)),
  }
}

/** Measures the table of docs/performance.md. A trial has only its first row. */
export async function badDaysTable(isTrial = false): Promise<string> {
  const lines = [
    '| Failure | One user, median | Eight users, median | Throughput, % | Longest write |',
    '| --- | --: | --: | --: | --: |',
  ]
  let healthyPerSecond: number | undefined
  for (const [name, failure] of Object.entries(FAILURES).slice(0, isTrial ? 1 : undefined)) {
    const alone = await measureBadDay(4, 1, failure)
    const { median, perSecond, longest } = await measureBadDay(4, 8, failure)
    healthyPerSecond ??= perSecond
    const percent = Math.round((100 * perSecond) / healthyPerSecond)
    lines.push(`| ${[name, alone.median.toFixed(1), median.toFixed(1), percent, Math.round(longest)].join(' | ')} |`)
  }
  return lines.join('\n')
}
