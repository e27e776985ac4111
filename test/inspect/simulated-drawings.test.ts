/**
 * Diagrams of conflicting batches from the simulator, with 5, 31 and 127 signers: no labels
 * overlap.
 */
// time limit: 240 s
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { orderSentences } from '../../src/lib/inspect/order/order-explanations.js'
import { drawDetailedOrderSvg, drawOrderSvg } from '../../src/lib/inspect/order/order-svg.js'
import { drawSignatureSvg } from '../../src/lib/inspect/signature/signature-svg.js'
import { drawTimelineSvg } from '../../src/lib/inspect/timeline/timeline-svg.js'
import { drawTreeSvg } from '../../src/lib/inspect/tree/tree-svg.js'
import { isLongRun } from '../long-run.js'
import { crossedOut, overlaps, readSvg } from './read-svg.js'
import { simulatedRun } from './simulated.js'

const SIZES = [
  [5, 5],
  [31, 8],
  [127, 5],
] as const

for (const [n, txs] of isLongRun ? SIZES : SIZES.slice(0, 1)) {
  test(`${n} signers, ${txs} batches on one key: tree, order, signatures and timeline without labels on top of each other`, () => {
    const { order, tree, signatures, timeline } = simulatedRun(n, txs)
    assert.ok(
      order.components.some(({ length }) => length > 1),
      'batches that name each other',
    )
    assert.ok(
      order.ranked?.some(({ locked }) => !locked) && order.batches.some(({ views = [] }) => views.length > 1),
      'a cycle, and votes that differ',
    )
    assert.is(signatures.length, 2)
    assert.ok(
      orderSentences(order).some((sentence) => /phase 3 ran in \d+ ms for the first/.test(sentence)),
      orderSentences(order).join(' '),
    )
    const drawn = {
      tree: drawTreeSvg(tree),
      order: drawOrderSvg(order),
      details: drawDetailedOrderSvg(order),
      timeline: drawTimelineSvg(timeline),
      signatures: drawSignatureSvg(signatures),
    }
    for (const [name, svg] of Object.entries(drawn)) {
      const read = readSvg(svg)
      assert.equal([...overlaps(read), ...crossedOut(read)], [], name)
      assert.ok(read.width < 2400, `${name}: ${read.width} wide`)
    }
  })
}

test.run()
