// runs in CI
// time limit: 480 s
/** Real clients overload the ordering of real replicas, in virtual time (protocol/overload.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import type { SubmitOptions } from '../../src/lib/client/client.js'
import { Dice } from '../simulation/dice.js'
import { TOKEN } from '../simulation/replicas/clients/api-server.js'
import { CheckedClient } from '../simulation/replicas/clients/checked-client.js'
import { Users } from '../simulation/replicas/clients/users.js'
import { type Scenario, scenario } from '../simulation/replicas/scenario.js'

const TIMEOUT_MS = 10_000

/** Each batch has one transaction, so a signer orders only some forty a second. */
function withSlowOrdering(script: (s: Scenario) => Promise<void>): Promise<void> {
  return scenario({ n: 4, tolerance: '1/3', hasRealClients: true, batchSize: 1, lateShare: 1 }, (s) => {
    new Users(s.cluster)
    return script(s)
  })
}

/** Returns a function that submits a new transaction through a new client. */
function newCaller(s: Scenario, name: string) {
  const habits = {
    name,
    liar: undefined,
    token: TOKEN,
    verify: true,
    faultShare: 0,
    beside: undefined,
    connections: 64,
  }
  const client = new CheckedClient(s.cluster, new Dice(name), habits)
  s.cluster.cleanUps.unshift(() => void client.close())
  return async (options: SubmitOptions = {}) => {
    const { txId, transaction } = s.client.newWrite([`key ${s.client.writes.length}`])
    const { timeoutMs = TIMEOUT_MS } = options
    const sentAt = s.cluster.time.now
    const outcome = await client.call('a write', timeoutMs, (one) => one.submit(transaction, { ...options, timeoutMs }))
    const endedAt = s.cluster.time.now
    return { txId, sentAt, endedAt, error: outcome instanceof MusigError ? outcome : undefined }
  }
}

test('callers get results at ten times the capacity, and the excess is refused without being executed', () =>
  withSlowOrdering(async (s) => {
    const { time, history } = s.cluster
    const call = newCaller(s, 'client')
    await call()
    await s.advance(1000)
    const burstAt = time.now
    const burst = await Promise.all(Array.from({ length: 20 }, () => call()))
    assert.not.ok(burst.some(({ error }) => error))
    const eachMs = (time.now - burstAt) / burst.length

    const [startedAt, pending] = [time.now, [] as ReturnType<typeof call>[]]
    while (time.now < startedAt + 12_000) {
      for (let i = 0; i < 10; i++) pending.push(call())
      await s.advance(eachMs)
    }
    const calls = await Promise.all(pending)
    // No work remains for callers who have left, so the next call is quick.
    const lone = await call()
    assert.ok(!lone.error && lone.endedAt - lone.sentAt < 1000, `${lone.error} after ${lone.endedAt - lone.sentAt} ms`)
    await s.advance(TIMEOUT_MS)
    const failed = calls.filter(({ error }) => error)
    const results = calls.length - failed.length
    const wasted = failed.filter(({ txId }) => history.results.has(txId))
    assert.ok(results >= (0.8 * 12_000) / eachMs, `${results} results at ${eachMs} ms each`)
    assert.ok(wasted.length <= 0.05 * results, `${wasted.length} were executed after an error`)
    assert.not.ok(wasted.some(({ error }) => error?.definite))
    const refused = failed.filter(({ error }) => error?.detail === 'overloaded')
    assert.ok(refused.length >= 0.95 * failed.length, `${refused.length} of ${failed.length}`)
    // Only the client's own refusals are definite.
    const unsent = refused.filter(({ error }) => error?.message.includes('nothing was submitted'))
    assert.ok(unsent.length > refused.length / 2)
    assert.ok(refused.every((one) => one.error?.definite === unsent.includes(one)))
  }))

test('OVERLOAD-1: whatever a signer has accepted without a waiting caller is executed, and the rest is not', () =>
  withSlowOrdering(async (s) => {
    const call = newCaller(s, 'client')
    const calls = await Promise.all(Array.from({ length: 150 }, () => call({ wait: 'none', timeoutMs: 1500 })))
    assert.ok(calls.some(({ error }) => error?.code === 'BUSY'))
    for (const { txId, error } of calls)
      if (!error) await s.expect('the execution', () => s.cluster.history.results.has(txId))
    assert.not.ok(calls.some(({ txId, error }) => error?.code === 'BUSY' && s.cluster.history.results.has(txId)))
  }))

test.run()
