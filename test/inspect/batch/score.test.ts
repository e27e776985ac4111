/** Every command, picture and page gives a batch the same score, as a share of all signers. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { orderDataOf, signatureDataOf, treeDataOf } from '../../../src/lib/inspect/batch/build-diagram-data.js'
import type { BatchScore } from '../../../src/lib/inspect/batch/diagram-data.js'
import { type BatchSource, fetchSignatures } from '../../../src/lib/inspect/batch/fetch-diagrams.js'
import { describeScore, percentText, reportedScore } from '../../../src/lib/inspect/batch/score.js'
import { scoreBar } from '../../../src/lib/inspect/drawing/score-text.js'
import { mergeFaultReports } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { nearestBatches } from '../../../src/lib/inspect/order/order-layout.js'
import { drawDetailedOrderSvg, drawOrderSvg } from '../../../src/lib/inspect/order/order-svg.js'
import { drawOrderText } from '../../../src/lib/inspect/order/order-text.js'
import { explainOrderText } from '../../../src/lib/inspect/order/tables-text.js'
import {
  transactionLine,
  transactionRow,
  transactionText,
  withThresholds,
} from '../../../src/lib/inspect/report/format-transaction.js'
import { drawSignatureSvg } from '../../../src/lib/inspect/signature/signature-svg.js'
import { drawSignatureText } from '../../../src/lib/inspect/signature/signature-text.js'
import { drawTreeDot } from '../../../src/lib/inspect/tree/tree-graphviz.js'
import { drawTreeSvg } from '../../../src/lib/inspect/tree/tree-svg.js'
import { drawTreeText } from '../../../src/lib/inspect/tree/tree-text.js'
import type { BatchDescription } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import { describeBatch } from '../../../src/lib/protocol/diagnostics/batch-description.js'
import { boundsOf, type Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { listPage } from '../../../src/lib/tools/explorer/transaction-list-pages.js'
import { transactionPage } from '../../../src/lib/tools/explorer/transaction-page.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'
import { sampleTransaction } from '../../tools/explorer/sample-cluster.js'
import { overlaps, readSvg } from '../read-svg.js'
import { sampleOrder, sampleTree } from '../sample-data.js'
import { sampleTimeline } from '../sample-timeline.js'

const SCREEN = { color: false, width: 80 }
const tolerance = { a: 1, b: 2 }
const [A, B] = ['a'.repeat(64), 'b'.repeat(64)]
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i)
const manifest = { ...boundsOf(31, tolerance), signers: range(0, 31).map(() => ({})) } as unknown as Manifest

function described(
  batchId: string,
  path: 'fast' | 'slow',
  votes: [signers: number[], before: string[]][],
): BatchDescription {
  const nodes = sampleTree(31, 1, true).nodes.map((node) => ({
    ...node,
    parent: node.parent ?? null,
    children: [...node.children],
    adoptedBy: null,
  }))
  const entries = votes.map(([signers, before], i) => ({ message: String(i).repeat(64), signers, before }))
  return {
    ...{ batchId, initiator: 0, keys: ['acct:alice'], status: 'executed', path, ballot: 0, accepts: null },
    votes: { entries, signature: '' },
    predecessors: votes[0]?.[1] ?? [],
    tree: { root: nodes[0]?.signer ?? 0, depth: 4, nodes },
  }
}

// Signer 23 received B first. Signers 24 and 25 are counted only on A, and 0 and 1 only on B.
const first = described(A, 'fast', [[[...range(2, 23), 24, 25, 26], []]])
const second = described(B, 'slow', [
  [range(0, 23), [A]],
  [[23], []],
])
const order = { ...orderDataOf([first, second], manifest), asked: { batchId: B } }
const tree = treeDataOf(second, manifest)
const signature = { ...present(signatureDataOf(second, 'vote', manifest), 'the votes'), valid: true }
const data = withThresholds(
  { ...sampleTransaction(), path: 'slow' as const, score: 23 / 31, votes: 24, n: 31 },
  { tolerance },
)
const signatures = [{ ...signature, signature: '', multiSignature: { entries: [], signature: new Uint8Array() } }]
const page = transactionPage('default', {
  transactions: [{ data, why: { sentence: '', details: [] }, content: undefined }],
  batches: [{ batchId: B, pictures: { order, tree, signatures, timeline: sampleTimeline(5, 1, {}) } }],
})
const list = listPage(
  'default',
  { transactions: [data], next: null },
  { before: undefined, sender: undefined, prefix: undefined },
)

test('every view gives the same percentage, votes and threshold', () => {
  const texts = [
    transactionText(data, SCREEN),
    drawOrderText(order, SCREEN),
    drawTreeText(tree, SCREEN),
    drawSignatureText([signature], SCREEN),
  ]
  for (const text of texts) assert.match(text, /^score +74 % {2}█{23}▒┃·{7}$/m)
  for (const text of texts) assert.not.match(text, '…')
  const svgs = [drawOrderSvg(order), drawDetailedOrderSvg(order), drawTreeSvg(tree), drawSignatureSvg([signature])]
  for (const svg of svgs) assert.equal(overlaps(readSvg(svg)), [])
  for (const view of [...texts, ...svgs, drawTreeDot(tree).replaceAll('\\n', ' '), page, list]) {
    assert.match(view, '74 %')
    assert.match(view, '23 of 31 agree, 1 disagrees, and 7 votes were not counted')
    assert.match(view, '24 (77 %) would have skipped phase 3')
    assert.not.match(view, /not needed|counted votes agree/)
    assert.equal([...new Set(view.match(/[\d.]+ %/g))].sort(), ['74 %', '77 %'])
  }
  assert.ok(transactionRow(data).includes('74 %'))
  assert.match(transactionLine(data), 'score 74 %')
  assert.not.match(explainOrderText(order, SCREEN), '%')
})

test('all bars of a picture have one scale and one tick, however many votes were counted', () => {
  const many = sampleOrder(31, 8, 3)
  assert.ok(new Set(many.batches.map(({ votes }) => votes)).size > 2)
  const ticks = drawOrderText(many, SCREEN)
    .split('\n')
    .flatMap((line) => (/^[A-H] .*┃/.test(line) ? [line.indexOf('┃')] : []))
  const drawn = [
    ...drawDetailedOrderSvg(many).matchAll(/height="12" class="mp-f-(?:good|info)"\/><path d="M([\d.]+),/g),
  ]
  for (const places of [ticks, drawn.map(([, x]) => x)])
    assert.equal([places.length, new Set<unknown>(places).size], [8, 1])
})

test('a score just below the threshold never looks like the threshold', () => {
  for (const n of [4, 5, 31, 100, 127, 1023, 4096]) {
    const { fastQuorum } = boundsOf(n, tolerance)
    const barOf = (agreeing: number) =>
      scoreBar({ agreeing, counted: n, n, fastQuorum, path: 'slow' })
        .map((piece) => (typeof piece === 'string' ? piece : piece[1]))
        .join('')
    assert.is.not(percentText(fastQuorum - 1, n), percentText(fastQuorum, n))
    assert.match(barOf(fastQuorum - 1), /^█+▒+┃▒*$/)
    assert.match(barOf(fastQuorum), /^█+┃▒*$/)
    assert.equal([barOf(fastQuorum - 1).length, barOf(fastQuorum).length], [32, 32])
  }
})

test('the threshold is not said to save a round that no score could save', () => {
  const score: BatchScore = { agreeing: 3, counted: 4, n: 5, fastQuorum: 4, path: 'slow' }
  assert.is(describeScore({ ...score, isFence: true }).threshold, 'a reconfiguration never skips phase 3')
  assert.is(describeScore({ ...score, agreeing: 4 }).threshold, '4 (80 %) normally skip phase 3')
})

test('impossible numbers from a node give no score', () => {
  for (const [score, votes, n] of [
    [2, 4, 5],
    [-1, 4, 5],
    [1, 4, 5],
    [0.5, 9, 5],
    [0.5, 4, 1e300],
    [0.5, 4, 5.5],
  ] as const)
    assert.is(reportedScore({ score, votes }, { n, fastQuorum: 4, path: 'fast' }), undefined)
})

test('an uncounted vote moves no batch: another vote places it, or it leaves a gap', () => {
  const rows = drawOrderText(order, SCREEN)
    .match(/^ +[12] │.*/gm)
    ?.map((row) => row.replace(/.*│| /g, ''))
  assert.equal(rows, [`${'B'.repeat(23)}${'·'.repeat(8)}`, `${'A'.repeat(23)}BAAA····`])
})

test('neighbours without a common key do not crowd the diagram out of 80 columns', () => {
  const opened = ['acct:alice', 'acct:bob'].map((key, i) => ({
    ...described(String(i).repeat(64), 'fast', [[range(0, 31), []]]),
    keys: [key],
  }))
  const transfer = described(B, 'fast', [[range(0, 31), opened.map(({ batchId }) => batchId)]])
  const all = orderDataOf([...opened, { ...transfer, keys: ['acct:alice', 'acct:bob'] }], manifest)
  assert.match(drawOrderText(nearestBatches({ ...all, asked: { batchId: B } }, 6), SCREEN), /^ +2 │( B){31}$/m)
})

test('the SVG of an order has the terminal’s letters, and its tables only in the detailed form', () => {
  const many = sampleOrder(31, 8, 3)
  const { texts, height } = readSvg(drawOrderSvg(many))
  const named = drawOrderText(many, SCREEN).match(/^[A-H] {2}\w{8}/gm) ?? []
  assert.is(named.length, 8)
  for (const name of named)
    assert.ok(
      texts.some(({ content }) => content === name.replace('  ', ' ')),
      name,
    )
  assert.ok(height < 800, `${height} pixels`)
  assert.not.match(drawOrderSvg(many), /Distinct votes|Pairs:/)
  assert.match(drawDetailedOrderSvg(many), /Distinct votes.*Pairs:/s)
})

test('the explorer lists keys, path and score, and folds neither the order, the tree nor the signature', () => {
  assert.match(list, /data-of="keys">.*acct:alice.*data-of="path">slow<.*data-of="score">.*74 %/s)
  assert.match(page.slice(0, page.indexOf('<details')), /<title>Order of.*<title>Tree of.*<title>Signature of/s)
})

test('a share that a node reported as invalid is shown as such in the signature of its phase', async () => {
  const cluster = new SmallCluster({ n: 5 })
  cluster.run(500)
  cluster.crash(3)
  cluster.submit(0, cluster.transaction(['k']))
  cluster.run(3000)
  const { journal } = present(cluster.signers[0], 'signer 0')
  const known = journal.batches.getExisting(present(cluster.orderAt(0)[0], 'a batch'))
  const batch = { ...describeBatch(cluster.manifest, journal, known, undefined), epoch: 0 }
  const signaturesAfter = (code: 'invalid-vote-share' | 'invalid-accept-share') => {
    const since = '2026-01-01T00:00:00.000Z'
    const suspicion = [{ signer: 3, code, reason: code, count: 1, since, last: since, batchIds: [batch.batchId] }]
    const faults = mergeFaultReports([], [{ by: 'signer 0', suspicion, decisions: 0, missing: [] }], {
      maxByzantine: 2,
      silent: [],
    })
    const signers = cluster.manifest.signers.map((signer, index) => ({ ...signer, name: `team-${9 - index}` }))
    const source = {
      faults,
      manifestOf: () => ({ ...cluster.manifest, signers }),
      numberOf: (_: Manifest, index: number) => index,
    }
    return fetchSignatures(source as unknown as BatchSource, { bls: FAKE.bls, now: () => 0 }, batch, undefined)
  }
  const reported = await signaturesAfter('invalid-vote-share')
  assert.match(drawSignatureText(reported, SCREEN), /^reported invalid +· +· +· +▲ +· +1$/m)
  assert.match(drawSignatureSvg(reported), 'reported invalid: signer 3')
  assert.match(drawSignatureText(reported, SCREEN), /^Signer 3 is team-6, key \w{8}\.$/m)
  assert.match(drawSignatureText(await signaturesAfter('invalid-accept-share'), SCREEN), /^not counted +· +· +· +◇/m)
})

test.run()
