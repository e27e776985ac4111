// runs in CI
/** `min`, `max` and descending parts of keys, in the sandbox. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { descending, type Page } from '../../src/app.js'
import { openBank, refsOf } from './bank-kit.js'

function walk(list: (page: { limit: number; after: string | undefined }) => Page<{ ref: string }>): string[] {
  const refs: string[] = []
  for (let after: string | null | undefined; after !== null; ) {
    const page = list({ limit: 3, after })
    assert.ok(after === undefined || page.rows.length > 0, 'a page announces no empty one')
    refs.push(...refsOf(page))
    after = page.next
  }
  return refs
}

test('every range of numbers has exactly its rows, upwards and downwards', async () => {
  const { ann } = await openBank()
  const days = [0, 1, 9, 10, 100, Number.MAX_SAFE_INTEGER]
  for (const day of days) ann.submit('pay', { ref: `${day}`, day })
  const bounds = [undefined, 50, ...days]
  const down = (day: number | undefined) => (day === undefined ? undefined : descending(day))
  for (const min of bounds)
    for (const max of bounds) {
      const refs = days.filter((day) => day >= (min ?? day) && day <= (max ?? day)).map(String)
      assert.equal(
        walk((page) => ann.list('payment.byDay', [ann.account], { ...page, min, max })),
        refs,
      )
      const range = { min: down(min), max: down(max) }
      assert.equal(
        walk((page) => ann.list('payment.latest', [ann.account], { ...page, ...range })),
        refs.reverse(),
      )
    }
})

test('every range of texts is a part of the whole list', async () => {
  const { ann } = await openBank()
  for (const ref of ['', 'a', 'a\0', 'a b', 'a:*', 'a,', 'a\u{10ffff}z', 'b', '\ue000', '😀'])
    ann.submit('pay', { ref, day: 1 })
  const all = refsOf(ann.list('payment', [ann.account]))
  assert.is(all.length, 10)
  for (const [i, min] of all.entries())
    for (const [j, max] of all.entries())
      assert.equal(
        walk((page) => ann.list('payment', [ann.account], { ...page, min, max })),
        all.slice(i, j + 1),
      )
  const { next } = ann.list('payment', [ann.account], { limit: 1 })
  assert.equal(refsOf(ann.list('payment', [ann.account], { min: '😀', after: next })), ['😀'])
  assert.throws(() => ann.list('payment', [ann.account], { startsWith: 'a', max: 'b' }), /both startsWith and/)
  assert.throws(() => descending(-1), /whole number from 0, not -1/)
})

test('the test kit notices a secret in a descending part', async () => {
  const { app, ann } = await openBank()
  ann.submit('pay', { ref: 'a', day: 4711 })
  assert.throws(
    () => app.stranger('eve').submit('revoke', { account: ann.account, ref: 'a' }),
    /“4711”.*payment.latest/,
  )
})

test.run()
