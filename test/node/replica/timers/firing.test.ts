// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { TIMER_INDEX } from '../../../../src/lib/node/replica/timers/timer-index.js'
import { TimerService } from '../../../../src/lib/node/replica/timers/timer-service.js'
import { isFiring } from '../../../../src/lib/protocol/machines/timers.js'
import { type Scenario, scenario } from '../../../simulation/replicas/scenario.js'
import type { TimerOrder } from '../../../simulation/replicas/timer-application.js'
import { MISFIRINGS, misfire, submit, transactionOf } from '../../../simulation/replicas/timer-sweep.js'

const FOUR = { n: 4, tolerance: '1/3', handlerMs: 1 }
const namesOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}${i}`)
const modelOf = (s: Scenario) => s.cluster.history.timers

async function set(s: Scenario, names: string[], delayMs: number, plan: Partial<TimerOrder> = {}): Promise<void> {
  const order = { names, delayMs, counter: 'count:all', repeats: 0, fails: false, ...plan }
  submit(s.cluster, s.host(0), [transactionOf(s.cluster, order)])
  await s.expect('the timers are set', () => names.every((name) => modelOf(s).pending.has(name)))
}

const expectCount = (s: Scenario, count: number, limitMs?: number) =>
  s.expect(`${count} timers fire`, () => modelOf(s).counts.get('count:all') === count, limitMs)

/** Sets timers that are due in the turns of all four signers. */
async function setInEveryTurn(s: Scenario): Promise<void> {
  await Promise.all(namesOf('t', 8).map((name, i) => set(s, [name], 3_000 + 500 * i)))
}

for (const isFair of [false, true])
  test(`timers fire promptly with a signer down, ${isFair ? 'with' : 'without'} fair order`, () =>
    scenario({ ...FOUR, isFair }, async (s) => {
      await set(s, ['failing'], 1_000, { fails: true })
      await setInEveryTurn(s)
      s.kill(3)
      await expectCount(s, 8)
      await s.advance(5_000)
      assert.equal(modelOf(s).totals, { 'fired timers': 9, 'void firings': 0 })
      assert.ok(modelOf(s).maxLateMs < 2_000, `${modelOf(s).maxLateMs} virtual ms`)
    }))

for (const how of MISFIRINGS)
  test(`a signer that fires ${how} only delays timers`, () =>
    scenario(FOUR, async (s) => {
      s.cluster.spawn(misfire(s.cluster, s.host(3), how))
      await setInEveryTurn(s)
      await expectCount(s, 8, 15_000)
      assert.is(modelOf(s).totals['void firings'] > 0, how !== 'never')
    }))

test('two signers of seven cannot take the turns of the others by closing links', () =>
  scenario({ ...FOUR, n: 7 }, async (s) => {
    const all = [0, 1, 2, 3, 4, 5, 6]
    const services = all.flatMap((host) => {
      const replica = present(s.host(host).replica, 'a running signer')
      const { role } = replica
      const { self } = role.signer
      role.timers.stop()
      if (self === 0 || self === 6) return []
      const withClosedLinks = {
        signer: role.signer,
        lag: role.lag,
        submit: role.submit.bind(role),
        /** The links with which a count of the connected signers would give another one the turn. */
        get connected() {
          const choices = [all, all.slice(1), all.slice(0, -1), all.slice(1, -1)]
          const chosen = choices.find((some) => some[Math.floor(role.timeMs / 1000) % some.length] !== self) ?? all
          return new Set(chosen.filter((other) => other !== self))
        },
      }
      return new TimerService(replica, withClosedLinks, Uint8Array.of(self))
    })
    for (const service of services) service.start()
    await setInEveryTurn(s)
    await expectCount(s, 8, 15_000)
    for (const service of services) service.stop()
    assert.ok(modelOf(s).maxLateMs < 3_500, `${modelOf(s).maxLateMs} virtual ms`)
  }))

test('timers fire although each signer’s time is moved past its turns', () =>
  scenario(FOUR, async (s) => {
    const services = [0, 1, 2, 3].map((host) => {
      const replica = present(s.host(host).replica, 'a running signer')
      const { role } = replica
      role.timers.stop()
      // Byzantine signers choose which of the honest clocks is the median.
      const moved = {
        get timeMs() {
          return role.timeMs - (Math.floor(role.timeMs / 1000) % 4 === role.signer.self ? 1000 : 0)
        },
      }
      const withMovedTime = new Proxy(replica, {
        get: (_, name) => (name === 'role' ? moved : Reflect.get(replica, name)),
      })
      return new TimerService(withMovedTime, role, Uint8Array.of(host))
    })
    for (const service of services) service.start()
    await set(s, ['t'], 3_000)
    await expectCount(s, 1, 15_000)
    for (const service of services) service.stop()
  }))

test('a client that keeps changing the keys of its due timers delays no other timer', () =>
  scenario({ ...FOUR, lateShare: 1, hopTimeoutMs: 1000 }, async (s) => {
    await set(s, ['t'], 2_000)
    for (let round = 0; !modelOf(s).counts.has('count:all'); round++) {
      assert.ok(round < 100, 'the other timer fires')
      const order = { names: namesOf('own', 32), delayMs: -1_000, counter: `count:${round}`, repeats: 0, fails: false }
      submit(s.cluster, s.host(Math.floor(s.replica(0).role.timeMs / 1000) % 4), [transactionOf(s.cluster, order)])
      await s.advance(50)
    }
  }))

test('more timers than the index holds survive an upgrade and a power loss while they fire', () =>
  scenario({ ...FOUR, overrides: [[TIMER_INDEX, { kept: 4 }]] }, async (s) => {
    await set(s, namesOf('late', 10), 20_000)
    await set(s, namesOf('t', 30), 10_000)
    await s.reconfigure('upgrade')
    await s.expect('a timer fires', () => modelOf(s).counts.size > 0)
    s.losePower(0, 1, 2, 3)
    assert.ok(modelOf(s).pending.size > 10)
    await s.start(0, 1, 2)
    await expectCount(s, 40)
  }))

test('a signer fires the timers that it got from a snapshot', () =>
  scenario({ ...FOUR, retentionSeconds: 2 }, async (s) => {
    s.kill(3)
    for (const signer of [0, 1, 2]) s.host(signer).replica?.role.timers.stop()
    await set(s, ['t'], 0)
    await s.commitUntilPruned(0)
    assert.is(modelOf(s).pending.size, 1)
    await s.start(3)
    await expectCount(s, 1)
    await s.expectLog(3, /starting from a snapshot/)
  }))

test('slow timers that set themselves again go in small batches, and starve neither clients nor timers', () =>
  scenario({ ...FOUR, handlerMs: 200 }, async (s) => {
    const sizes: number[] = []
    s.replica(0).executor.queue.onCommit(({ batch }) => sizes.push(batch.transactions.filter(isFiring).length))
    await set(s, namesOf('loop', 20), -1_000, { counter: 'count:loop', repeats: -1 })
    await set(s, ['t'], 3_000)
    await s.commit(1)
    await expectCount(s, 1, 30_000)
    assert.ok(Math.max(...sizes) <= 16 && Math.max(...sizes.slice(-5)) <= 2, `${sizes}`)
  }))

test('timers that keep setting themselves for a past time leave room in the index for later ones', () =>
  scenario({ ...FOUR, overrides: [[TIMER_INDEX, { kept: 4 }]] }, async (s) => {
    await set(s, namesOf('loop', 3), -1_000, { counter: 'count:loop', repeats: -1 })
    await set(s, namesOf('t', 10), 1_000)
    await expectCount(s, 10, 8_000)
  }))

test('no timer fires because all clocks jump ahead, until a client confirms the new time', () =>
  scenario({ ...FOUR, retentionSeconds: 0 }, async (s) => {
    await set(s, ['t'], 3_600_000)
    for (const signer of [0, 1, 2, 3]) {
      const { clock } = s.replica(signer).options
      const { wallMs } = clock
      clock.wallMs = () => wallMs() + 86_400_000
    }
    await s.advance(20_000)
    assert.is(modelOf(s).pending.size, 1)
    await s.client.write(s.host(0), [s.client.newWrite(['hot'], null)])
    await expectCount(s, 1, 10_000)
  }))

test.run()
