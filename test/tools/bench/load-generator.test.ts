/** The load generator with a fake client: what its loops send, when, and what they count. */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client, SubmitOptions } from '../../../src/lib/client/client.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { BENCH_DEFAULTS, type BenchSettings } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/tools/bench/benchmark-workload.js'
import { LoadGenerator } from '../../../src/lib/tools/bench/load-generator.js'

const NEVER = new AbortController().signal
const RESULT = { receipt: { ok: true }, path: 'fast', phases: { '1a': 2 } } as unknown as TransactionResult

// The clock advances with a timer, so a busy machine slows it down together with the requests.
let nowMs = 0
performance.now = () => nowMs
const ticking = setInterval(() => (nowMs += 5), 5)
test.after(() => clearInterval(ticking))

/** A client that responds after a delay and records its requests. */
function fakeClient(answer: (number: number) => TransactionResult | MusigError, delayMs = 5) {
  const asked: { to: SubmitOptions['to']; group: number }[] = []
  let [underWay, most] = [0, 0]
  const work = async (group: number, { to }: SubmitOptions) => {
    const number = asked.push({ to, group })
    most = Math.max(most, ++underWay)
    await new Promise((resolve) => setTimeout(resolve, delayMs))
    underWay--
    return answer(number)
  }
  const client = {
    submit: async (_: unknown, options: SubmitOptions) => {
      const result = await work(1, options)
      if (result instanceof MusigError) throw result
      return result
    },
    submitAll: async (transactions: readonly unknown[], options: SubmitOptions) => {
      const result = await work(transactions.length, options)
      return transactions.map(() => result)
    },
  }
  return { client: client as unknown as Client, asked, most: () => most }
}

function drive(client: Client, more: Partial<BenchSettings> = {}): LoadGenerator {
  const settings = { ...BENCH_DEFAULTS, entries: 3, inTurn: true, seed: 'test', ...more }
  return new LoadGenerator(
    client,
    new BenchWorkload({ clusterId: '00'.repeat(32), machine: 'documents' }, settings),
    settings,
  )
}

test('a closed loop keeps a fixed number of requests in flight, rotates the entry signers and counts each request', async () => {
  const { client, asked, most } = fakeClient(() => RESULT)
  const driven = await drive(client, { clients: 4 }).run(200, NEVER)
  assert.is(most(), 4)
  assert.ok(asked.length >= 8)
  assert.equal(
    asked.slice(0, 6).map(({ to }) => to),
    [0, 1, 2, 0, 1, 2],
  )
  assert.equal([driven.executed, driven.fast, driven.refused, driven.errors], [asked.length, asked.length, 0, {}])
  assert.is(driven.latencies.totalCount, asked.length)
  assert.equal(driven.phases.get('1a'), { sum: 2 * asked.length, count: asked.length })
})

test('a group is sent in one request; errors and failed transactions are counted separately', async () => {
  const refused = { ...RESULT, path: 'slow', receipt: { ok: false, reason: 'no' } } as unknown as TransactionResult
  const { client, asked } = fakeClient((number) => (number % 2 ? refused : new MusigError('BUSY', 'full')))
  const driven = await drive(client, { clients: 1, group: 10 }).run(100, NEVER)
  assert.ok(asked.length >= 2 && asked.every(({ group }) => group === 10))
  const odd = Math.ceil(asked.length / 2)
  assert.equal(
    [driven.executed, driven.refused, driven.fast, driven.errors['BUSY']],
    [10 * odd, 10 * odd, 0, 10 * (asked.length - odd)],
  )
})

test('a single failed request is counted under its error', async () => {
  const { client, asked } = fakeClient(() => new MusigError('TIMED_OUT', 'late'))
  const driven = await drive(client, { clients: 2 }).run(30, NEVER)
  assert.equal([driven.executed, driven.errors], [0, { TIMED_OUT: asked.length }])
})

test('an open loop measures latency from the scheduled send time, so a stalled client is visible', async () => {
  const { client, asked } = fakeClient(() => RESULT)
  const running = drive(client, { rate: 200 }).run(600, NEVER)
  await new Promise((resolve) => setTimeout(resolve, 50))
  // Nothing is sent for 200 ms, which delays every request that was due in that time.
  nowMs += 200
  const driven = await running
  assert.ok(asked.length > 60 && asked.length <= 121, `${asked.length}`)
  assert.ok(driven.latencies.getValueAtPercentile(75) > 20_000, `${driven.latencies.getValueAtPercentile(75)} µs`)
  assert.ok(driven.latencies.maxValue > 190_000)
})

test('an abort ends the loop without waiting for outstanding responses', async () => {
  for (const more of [{}, { rate: 50 }]) {
    const client = { submit: () => new Promise(() => {}) } as unknown as Client
    const controller = new AbortController()
    setTimeout(() => controller.abort(), 30)
    const driven = await drive(client, more).run(60_000, controller.signal)
    assert.is(driven.executed, 0)
  }
})

test('the accounts of a slow cluster are opened with transactions that have not expired', async () => {
  const settings = { ...BENCH_DEFAULTS, entries: 1, seed: 'test' }
  const workload = new BenchWorkload({ clusterId: '00'.repeat(32), machine: 'ledger' }, settings)
  let clockMs = Date.now()
  let opened = 0
  const submitAll = async (transactions: readonly Transaction[]) => {
    clockMs += 20_000
    opened += transactions.length
    return transactions.map(({ expiry }) =>
      1000 * (expiry ?? 0) < clockMs ? new MusigError('BAD_INPUT', 'past its expiry') : RESULT,
    )
  }
  const client = { briefStatus: async () => ({}), submitAll } as unknown as Client
  const clock = mock.method(Date, 'now', () => clockMs)
  await new LoadGenerator(client, workload, settings).prepare(() => {}).finally(() => clock.mock.restore())
  assert.ok(opened > 4_000, `${opened} accounts`)
})

test('a bug in an open loop ends the loop and is reported', async () => {
  const { client } = fakeClient(() => {
    throw new TypeError('a bug')
  })
  let told: unknown
  await drive(client, { rate: 100 })
    .run(60_000, NEVER)
    .catch((error: unknown) => {
      told = error
    })
  assert.instance(told, TypeError)
})

test.run()
