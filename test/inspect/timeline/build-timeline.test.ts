/**
 * The timeline of a batch's phases: spans, the critical path, later ballots, skewed clocks, signers
 * without data, and the diagram.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { TimelineData } from '../../../src/lib/inspect/batch/diagram-data.js'
import { buildTimeline } from '../../../src/lib/inspect/timeline/build-timeline.js'
import { drawTimelineSvg } from '../../../src/lib/inspect/timeline/timeline-svg.js'
import { drawTimelineText } from '../../../src/lib/inspect/timeline/timeline-text.js'
import { treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import { crossedOut, overlaps, readSvg } from '../read-svg.js'
import { sampleCluster, sampleTimeline, sampleTold } from '../sample-timeline.js'

const PLAIN = { color: false, width: 100 }
const kindsOf = ({ signers }: TimelineData, index: number) =>
  signers.find(({ signer }) => signer === index)?.spans.map(({ kind }) => kind)

test('a root goes through 1b and 3a, all others through every phase; the spans of a signer follow one another without gaps', () => {
  const data = sampleTimeline(7, 1, { slow: true })
  for (const { signer, spans } of data.signers) {
    assert.equal(
      kindsOf(data, signer),
      signer === 0 ? ['1b', '3a', 'waits'] : ['1a', '1b', '2', '3a', '3b', 'waits'],
      String(signer),
    )
    for (const [i, { fromMs }] of spans.entries()) assert.is(fromMs, i === 0 ? 0 : spans[i - 1]?.toMs)
  }
  const fast = sampleTimeline(7, 1)
  for (const { signer } of fast.signers)
    assert.equal(kindsOf(fast, signer), signer === 0 ? ['1b', 'waits'] : ['1a', '1b', '2', 'waits'])
})

test('the critical path goes down the tree to the share that came last and up again, and never back in time', () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    for (const n of [1, 2, 5, 31]) {
      for (const options of [{}, { slow: true }]) {
        const { criticalPath, signers } = sampleTimeline(n, seed, options)
        assert.equal([criticalPath[0]?.signer, criticalPath[0]?.what], [0, 'proposed'])
        assert.equal(
          criticalPath.slice(-2).map(({ signer, what }) => [signer, what]),
          [
            [0, 'certified'],
            [0, 'executed'],
          ],
        )
        for (const [i, { atMs }] of criticalPath.entries())
          assert.ok(i === 0 || atMs >= (criticalPath[i - 1]?.atMs ?? 0), `n=${n} seed=${seed}`)
        // The share that reached the root last is on the critical path.
        const kind = 'slow' in options ? 'accept received' : 'vote received'
        const last = signers[0]?.moments.findLast(({ what }) => what === kind)
        if (last) assert.ok(criticalPath.some(({ what, atMs }) => what === kind && atMs === last.atMs))
        if (n > 1) assert.is(criticalPath.filter(({ what }) => what === 'voted').length, 1)
      }
    }
  }
})

test('a later ballot shows its coordinator, how many signers requested, promised and accepted it, and the path through the last of them', () => {
  const data = sampleTimeline(5, 1, { recovers: true })
  const [ballot, ...more] = data.ballots
  assert.equal(more, [])
  assert.equal([ballot?.ballot, ballot?.wanted, ballot?.promised, ballot?.accepted], [1, 4, 4, 4])
  assert.equal(
    data.criticalPath.map(({ what }) => what),
    [
      'proposed',
      'prepared',
      'promised',
      'promise received',
      'ordered',
      'accepted',
      'accept received',
      'certified',
      'executed',
    ],
  )
  assert.is(data.criticalPath.at(-1)?.signer, ballot?.coordinator)
  assert.equal(kindsOf(data, ballot?.coordinator ?? -1), ['1a', '1b', '2', 'ballot', 'waits'])
  assert.match(
    drawTimelineText(data, PLAIN),
    /11111[\s\S]*Ballot 1 from \d+ ms, coordinator \d: requested by 4, promised by 4, accepted by 4/,
  )
})

test('consistent clocks are unchanged, and a skewed clock is shifted so that no message arrives before it was sent', () => {
  const right = sampleTimeline(15, 2, { slow: true })
  assert.ok(right.signers.every(({ clockShiftMs }) => clockShiftMs === 0))
  const clocks = { 3: -5000, 7: 90_000 }
  const wrong = sampleTimeline(15, 2, { slow: true, clocks })
  for (const { signer, clockShiftMs, moments } of wrong.signers) {
    const off = clocks[signer as keyof typeof clocks] ?? 0
    // The estimate cannot be more precise than the duration of one hop.
    assert.ok(Math.abs(clockShiftMs + off) < 10, `${signer}: ${clockShiftMs}`)
    assert.ok(moments.every(({ atMs }) => atMs >= 0))
  }
  assert.equal(
    wrong.signers
      .filter(({ clockShiftMs }) => clockShiftMs !== 0)
      .map(({ signer }) => signer)
      .sort(),
    [3, 7],
  )
  assert.match(drawTimelineText(wrong, PLAIN), /≈ 3, 7: skewed clock/)
  assert.match(drawTimelineText(right, PLAIN), /clocks are consistent/)
})

test('a signer that stops waiting for a leaf contacts no children of it', () => {
  const data = sampleTimeline(15, 2, { slow: true })
  const parent = data.signers.find(({ signer, depth }) => depth === 1 && signer !== data.root)?.signer ?? 0
  const leaf = data.signers.at(-1)?.signer ?? 0
  const late = (signer: number) => ({ by: data.root, signer, atMs: 7 })
  const text = drawTimelineText({ ...data, retries: [late(parent), late(leaf)] }, PLAIN)
  assert.match(
    text,
    new RegExp(`stopped waiting for signer ${parent} at [\\d.]+ ms and contacted its children directly\n`),
  )
  assert.match(text, new RegExp(`stopped waiting for signer ${leaf} at [\\d.]+ ms\n`))
})

test('if a signer’s parent has no data, its clock is aligned with the nearest ancestor that has', () => {
  const { batchId } = sampleTold(15, 4)
  const tree = treeOf(batchId, 0, sampleCluster(15))
  const below = tree.permutation.find((signer) => tree.depthOf(signer) === 2) ?? 0
  const parent = tree.parentOf(below) ?? 0
  const data = sampleTimeline(15, 4, { silent: [parent], clocks: { [below]: -1000 } })
  assert.ok((data.signers.find(({ signer }) => signer === below)?.clockShiftMs ?? 0) > 900)
  assert.ok(data.totalMs < 500)
})

test('signers that do not respond, have no events or lack the batch are marked, and a timeline without any data works', () => {
  const { batchId, told } = sampleTold(5, 1, { silent: [1], forgotten: [2] })
  const data = buildTimeline(sampleCluster(5), batchId, 0, [...told.slice(0, 3), undefined, told[4]])
  assert.equal(
    [0, 1, 2, 3, 4].map((index) => data.signers.find(({ signer }) => signer === index)?.telling),
    ['told', 'silent', 'forgotten', 'unknown', 'told'],
  )
  const text = drawTimelineText(data, PLAIN)
  for (const words of [
    /1 signer-1 .*does not respond/,
    /2 signer-2 .*times no longer kept/,
    /3 signer-3 .*does not have the batch/,
  ])
    assert.match(text, words)
  const nothing = buildTimeline(sampleCluster(5), batchId, 0, [null, null, null, null, null])
  assert.equal([nothing.totalMs, nothing.criticalPath, nothing.status], [0, [], 'pending'])
  for (const drawn of [drawTimelineText(nothing, PLAIN), drawTimelineSvg(nothing)])
    assert.not.match(drawn, /NaN|Infinity|undefined/)
})

test('after all signers have restarted the times are unknown, and none is invented', () => {
  const { batchId, told } = sampleTold(4, 1, { forgotten: [0, 1, 2, 3] })
  const text = drawTimelineText(buildTimeline(sampleCluster(4), batchId, 0, told), { color: false, width: 120 })
  assert.match(text, /^Timeline of batch .* · executed, no times reported\n/)
  assert.match(text, /when they restart/)
  assert.not.match(text, / ms|clocks/)
})

test('any reported events can be drawn: before the proposal, out of order, or of signers that do not exist', () => {
  const { batchId, told } = sampleTold(5, 1, { slow: true })
  const odd = told.map((one) => ({
    status: 'executed' as const,
    moments: [...(one?.moments ?? [])].reverse().map((moment) => ({ ...moment, at: -moment.at, signer: 99 })),
  }))
  const data = buildTimeline(sampleCluster(5), batchId, 0, odd)
  for (const drawn of [drawTimelineText(data, PLAIN), drawTimelineSvg(data)])
    assert.not.match(drawn, /NaN|Infinity|undefined/)
})

test('every row has the requested width; signers that do not fit are omitted by whole tree levels, and counted', () => {
  for (const width of [60, 80, 140])
    for (const n of [5, 31, 127])
      for (const line of drawTimelineText(sampleTimeline(n, 1, { slow: true }), { color: false, width }).split('\n'))
        assert.ok([...line].length <= width, line)
  const narrow = drawTimelineText(sampleTimeline(5, 1, { slow: true }), { color: false, width: 60 })
  assert.match(
    narrow.replaceAll('\n', ' '),
    / 5 signers · executed at the last signer after \d+ ms /,
    'the title is not cut',
  )
  const many = sampleTimeline(600, 1)
  assert.match(drawTimelineText(many, PLAIN), /345 signers of the lower levels are not drawn/)
})

test('the SVG has no labels on top of each other, for 1 to 127 signers', () => {
  for (const n of [1, 2, 5, 31, 127]) {
    for (const options of [{}, { slow: true }, { recovers: n > 1 }, { clocks: { 1: 500 }, silent: [2] }]) {
      const svg = drawTimelineSvg(sampleTimeline(n, n, options))
      const read = readSvg(svg)
      assert.equal([...overlaps(read), ...crossedOut(read)], [], `n=${n}`)
      assert.ok(read.width < 2400)
      assert.match(svg, /prefers-color-scheme:dark/)
      assert.not.match(svg, /NaN|undefined|Infinity/)
    }
  }
})

test.run()
