/** The sizes and tolerances that `manifest create` and the manual recommend. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsOf } from '../../../../src/lib/protocol/model/manifest.js'
import { evictionWarning, productionAdvice } from '../../../../src/lib/tools/cluster/sizing-advice.js'
import { pageText } from '../../../docs/shell-examples.js'
import { LARGE_SIZES, MEDIUM_SIZES, ONE_THIRD_SIZES } from '../../../simulation/one-third.js'

const adviceFor = (n: number, a = 1, b = 2): string => productionAdvice(boundsOf(n, { a, b })).join('\n')

test('says if one fault can break a cluster', () => {
  assert.match(adviceFor(4), /stops if one signer is lost; four signers with the tolerance 1\/3/)
  assert.match(adviceFor(5), /no Byzantine signer in a slow network/)
  assert.match(adviceFor(3, 1, 3), /stops if one signer is lost/)
})

test('the tolerance 1/3 is experimental exactly at the sizes that no sweep covers', () => {
  const swept = [...ONE_THIRD_SIZES, ...MEDIUM_SIZES, ...LARGE_SIZES]
  for (let n = 4; n <= 40; n++) assert.match(adviceFor(n, 1, 3), swept.includes(n) ? /^$/ : /experimental/)
})

test('only an eviction that leaves no tolerance gets a warning', () => {
  const warning = (from: number, to: number, b: number) =>
    evictionWarning(boundsOf(from, { a: 1, b }), boundsOf(to, { a: 1, b })) ?? ''
  assert.match(warning(4, 3, 3), /stops if one signer is lost/)
  assert.match(warning(6, 5, 2), /no Byzantine signer/)
  assert.equal([warning(5, 4, 3), warning(7, 6, 2), warning(4, 4, 2)], ['', '', ''])
})

test('the settings in the manual have the stated bounds, and get no warning', () => {
  const rows = pageText('guarantees.md').match(/^\| \d.*/gm) ?? []
  assert.ok(rows.length > 0)
  for (const row of rows) {
    const [n = 0, a = 0, b = 0, ...stated] = (row.match(/\d+/g) ?? []).map(Number)
    const { quorum, crashBound, asyncByzantineBound } = boundsOf(n, { a, b })
    assert.equal(stated, [quorum, crashBound, asyncByzantineBound], row)
    assert.is(adviceFor(n, a, b), '', row)
  }
})

test.run()
