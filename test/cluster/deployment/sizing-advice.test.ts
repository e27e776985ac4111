/** The sizes and tolerances that `manifest create` and the manual recommend. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sizingAdvice } from '../../../src/lib/cluster/deployment/sizing-advice.js'
import { boundsOf } from '../../../src/lib/core/model/manifest.js'
import { pageText } from '../../docs/shell-examples.js'

const adviceFor = (n: number, a = 1, b = 2): string => sizingAdvice(boundsOf(n, { a, b })) ?? ''

test('recommends six signers to a cluster that one fault can break', () => {
  assert.match(adviceFor(4), /stops if one signer is lost; use at least six/)
  assert.match(adviceFor(5), /no Byzantine signer in a slow network; use at least six/)
  assert.match(adviceFor(7, 9, 10), /stops if one signer is lost.*the default --tolerance/)
})

test('recommends the tolerance 3/5 only where it tolerates more faults', () => {
  assert.match(adviceFor(31), /3\/5.* 6 Byzantine .* instead of 4, and 6 crashes instead of 7/)
  assert.equal([adviceFor(1), adviceFor(7), adviceFor(9), adviceFor(31, 4, 5)], ['', '', '', ''])
})

test('does not recommend the tolerance 1/3 for production', () => {
  assert.match(adviceFor(3, 1, 3), /stops if one signer is lost/)
  for (const n of [4, 7, 31]) assert.match(adviceFor(n, 1, 3), /experimental.* six signers .* --delta 0/)
})

test('the settings in the manual have the stated bounds, and get no warning', () => {
  const rows = pageText('operating/sizing.md').match(/^\| \d.*/gm) ?? []
  assert.ok(rows.length > 0)
  for (const row of rows) {
    const [n = 0, a = 0, b = 0, ...stated] = (row.match(/\d+/g) ?? []).map(Number)
    const { quorum, crashBound, asyncByzantineBound } = boundsOf(n, { a, b })
    assert.equal(stated, [quorum, crashBound, asyncByzantineBound], row)
    assert.is(adviceFor(n, a, b), '', row)
  }
})

test.run()
