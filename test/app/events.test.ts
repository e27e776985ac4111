// runs in CI
/** Event logs in the sandbox. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { freshSeed } from '../fresh-seed.js'
import { ALFA, bankFile, openBank, payoutsFrom } from './bank-kit.js'
import { codeOf } from './notes-kit.js'

test('random appends and deletions leave exactly the remaining events, with their numbers', async () => {
  const random = new SeededRandom(freshSeed())
  const { kit, staff } = await openBank()
  let [count, deleted] = [0, 0]
  function nextSteps(): (number | ReturnType<typeof payoutsFrom>[number])[] {
    if (random.pick([true, false])) {
      const added = payoutsFrom(count + 1, random.pick([1, 2, 63, 64 - (count % 64)]))
      count += added.length
      return added
    }
    const through = random.pick([0, deleted + 1, deleted + 64 - (deleted % 64), deleted + 70, count + 5])
    deleted = Math.max(deleted, Math.min(count, through))
    return [through]
  }
  for (let round = 0; round < 30; round++) {
    assert.is(codeOf(staff.submit('change', { steps: [...nextSteps(), ...nextSteps(), ...nextSteps()] })), 'ok')
    const kept = payoutsFrom(deleted + 1, count - deleted)
    const numbered = kept.map((event, i) => ({ number: deleted + 1 + i, event }))
    assert.equal(staff.events('payout', ALFA, { after: deleted }), numbered)
    assert.equal(
      staff.list('payout', [ALFA]).rows.flatMap((row) => row.events),
      kept,
    )
  }
  staff.submit('tidy', { number: count })
  kit.advance(1000)
  assert.equal(staff.list('payout', [ALFA]).rows, [])
  assert.throws(() => staff.events('payout', ALFA, { after: count - 1 }), /are deleted; to go on/)
  assert.throws(() => staff.events('payout', ALFA, { after: count + 1 }), /restored from a backup/)
  assert.throws(() => staff.events('payout', ALFA, { after: '1' as never }), /not the string 1/)
})

test('one call deletes at most 2,048 events, and says how far it got', async () => {
  const { staff } = await openBank()
  for (let i = 0; i < 21; i++) staff.submit('change', { steps: payoutsFrom(0, 100) })
  for (const reached of [2048, 2100])
    assert.equal(staff.submit('change', { steps: [9999] }), { ok: true, result: [reached] })
})

test('only the oldest event can be consumed, and only once it exists', async () => {
  const { staff } = await openBank()
  const consume = (number: number) => codeOf(staff.submit('consume', { number }))
  assert.equal([0, 1].map(consume), ['NOT_NEXT', 'NOT_NEXT'])
  staff.submit('change', { steps: [...payoutsFrom(1, 66), 62] })
  assert.equal([62, 64, 63, 63, 64, 65].map(consume), ['NOT_NEXT', 'NOT_NEXT', 'ok', 'NOT_NEXT', 'ok', 'ok'])
  assert.equal(
    staff.list('payout', [ALFA]).rows.flatMap((row) => row.events),
    payoutsFrom(66, 1),
  )
  assert.equal([66, 66, 67].map(consume), ['ok', 'NOT_NEXT', 'NOT_NEXT'])
  assert.equal(staff.list('payout', [ALFA]).rows, [])
})

test('each scope has its own numbers and readers, also after an upgrade', async () => {
  const { kit, ann } = await openBank()
  const own = { to: ann.account, ref: 'own' }
  ann.submit('change', { steps: payoutsFrom(1, 1) })
  assert.equal(ann.submit('change', { steps: [own, ...payoutsFrom(2, 1)] }), { ok: true, result: [1, 2] })
  assert.throws(() => ann.events('payout', ALFA), /not granted/)
  await kit.upgrade(bankFile(2))
  assert.equal(ann.events('payout', ann.account), [{ number: 1, event: { ...own, details: 'converted' } }])
  assert.equal(ann.submit('change', { steps: [own] }), { ok: true, result: [2] })
})

test('an event is stored as it was when it was appended, or not at all', async () => {
  const { staff } = await openBank()
  staff.submit('appendCarelessly', {})
  assert.equal(
    staff.events('payout', ALFA).map(({ number, event }) => `${number} ${event.details}`),
    ['1 1', '2 2'],
  )
})

test('operations and timers can fill rows with the largest events, and a larger one fails', async () => {
  const fields = Object.fromEntries(Array.from({ length: 47 }, (_, i) => [`f${100 + i}`, {}]))
  for (const details of ['', fields, Array(47).fill([])]) {
    const { kit, staff } = await openBank()
    const ref = 'x'.repeat(1024 - JSON.stringify({ to: ALFA, ref: '', details }).length)
    const event = { to: ALFA, ref, details } as const
    assert.is(
      codeOf(staff.submit('change', { steps: [event, { ...event, ref: `é${ref.slice(1)}` }] })),
      'EVENT_TOO_LARGE',
    )
    const many = { to: ALFA, ref: '', details: Array(48).fill(1) } as const
    assert.is(codeOf(staff.submit('change', { steps: [many] })), 'EVENT_TOO_LARGE')
    for (let i = 0; i < 21; i++) assert.is(codeOf(staff.submit('change', { steps: Array(3).fill(event) })), 'ok')
    staff.submit('later', { ref: 'last' })
    kit.advance(1000)
    assert.is(staff.events('payout', ALFA).length, 64)
    await kit.upgrade(bankFile(2))
  }
})

test('130 timers with one deadline append once each, and without a pause', async () => {
  const { kit, staff } = await openBank()
  const refs = payoutsFrom(1, 130).map(({ ref }) => ref)
  for (const ref of refs) staff.submit('later', { ref })
  assert.ok(kit.advance(1000).length < 2 * refs.length)
  assert.equal(
    staff
      .events('payout', ALFA)
      .map(({ event }) => event.ref)
      .sort(),
    refs.sort(),
  )
})

test.run()
