// runs in CI
/** Reads, key searches and watches wait as a busy signer tells them, within their timeout. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import type { Client } from '../../src/lib/client/client.js'
import { BusyWaits } from '../../src/lib/client/connections/busy-waits.js'
import { readMajorityValue } from '../../src/lib/client/reading/majority-read.js'
import { grantOwn, startUserCluster, timeoutMs, type UserCluster } from '../node/api/users/user-cluster.js'

const busy = (afterMs?: number) => new MusigError('BUSY', 'wait', { afterMs })

/** At each signer, a user of the token `limited` may send 20 requests at once. */
const CALLS: Record<string, [count: number, call: (client: Client, key: string) => Promise<unknown>]> = {
  listing: [60, (client, key) => client.query(`${key}*`, { fresh: false, timeoutMs })],
  fresh: [60, (client, key) => client.query(`${key}*`, { fresh: true, timeoutMs })],
  pinned: [40, (client, key) => client.query(`${key}*`, { from: 1, timeoutMs })],
  manifest: [40, (client) => client.manifest({ from: 1, timeoutMs })],
  search: [100, (client, key) => client.submitJson([['get', key]], { deps: 'auto', timeoutMs })],
}

let cluster: UserCluster
test.before(async () => {
  cluster = await startUserCluster(4)
})
test.after(() => cluster.stop())

test('no kind of call fails because a user has exceeded its rate', async () => {
  await cluster.run(...Object.keys(CALLS).map(grantOwn))
  const failuresByKind = Object.entries(CALLS).map(async ([name, [count, call]]) => {
    const client = cluster.clientOf(name, cluster.tokens.limited)
    const outcomes = await Promise.allSettled(Array.from({ length: count }, (_, i) => call(client, `${name}:${i}`)))
    return outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [`${name}: ${outcome.reason}`] : []))[0]
  })
  assert.equal((await Promise.all(failuresByKind)).filter(Boolean), [])
})

test('a watch starts although the guests have used up their rate', async () => {
  await cluster.run(['grant', 'all', 'news'])
  const watch = (_: unknown, i: number) =>
    cluster.clientOf(`guest ${i}`, cluster.tokens.limited).watch(['news'], () => {}, { from: 0, timeoutMs })
  const outcomes = await Promise.allSettled(Array.from({ length: 50 }, watch))
  assert.is(
    outcomes.find(({ status }) => status === 'rejected'),
    undefined,
  )
})

test('the shortest wait of a round counts, and only if it fits into the timeout', () => {
  const pauseAfter = (...errors: Error[]) => {
    const waits = new BusyWaits(600_000)
    for (const error of errors) waits.note(error)
    return waits.nextPauseMs()
  }
  const pauseMs = Number(pauseAfter(busy(1e9), busy(200_000), busy(400_000), busy()))
  assert.ok(pauseMs > 100_000 && pauseMs < 300_000, String(pauseMs))
  assert.is(pauseAfter(busy(1e9), busy(), new MusigError('UNREACHABLE', 'down')), undefined)
})

test('a read is repeated if the signer has given up waiting for its state machine', async () => {
  const errors = [new MusigError('TIMED_OUT', 'still executing', { afterMs: 0 })]
  const readFrom = async () => (errors.length > 0 ? Promise.reject(errors.pop()) : 1)
  assert.is(await readMajorityValue([0], readFrom, 600_000, { pause: async () => {} }), 1)
})

test('a busy signer delays no read that the others can serve, and is then not asked again', async () => {
  const asked: string[] = []
  const readFrom = async (signer: string) => {
    asked.push(signer)
    if (signer === 'busy') throw busy(500_000)
    return 1
  }
  let pausing: Promise<void> | undefined
  const pause = (_delayMs: number, abandoned: AbortSignal) => {
    pausing = new Promise((resolve) => abandoned.addEventListener('abort', () => resolve()))
    return pausing
  }
  assert.is(await readMajorityValue(['busy', 'a', 'b'], readFrom, 600_000, { pause }), 1)
  await pausing
  await new Promise(setImmediate)
  assert.equal(asked, ['busy', 'a', 'b'])
})

test.run()
