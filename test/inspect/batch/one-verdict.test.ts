/** The list of faults, the views of a batch, the status and the explorer agree, for each kind of fault. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BatchOmission, TreeData } from '../../../src/lib/inspect/batch/diagram-data.js'
import type { BatchDiagrams } from '../../../src/lib/inspect/batch/fetch-diagrams.js'
import { clusterFindings, proofsAbout, verdictOf } from '../../../src/lib/inspect/batch/verdict.js'
import { faultsText } from '../../../src/lib/inspect/faults/format-fault-report.js'
import { type FaultsData, mergeFaultReports } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import type { FaultKind } from '../../../src/lib/inspect/faults/observations.js'
import type { SuspectedFault } from '../../../src/lib/inspect/faults/weigh-suspicions.js'
import { drawOrderSvg } from '../../../src/lib/inspect/order/order-svg.js'
import { drawOrderText } from '../../../src/lib/inspect/order/order-text.js'
import { drawSignatureSvg } from '../../../src/lib/inspect/signature/signature-svg.js'
import { drawSignatureText } from '../../../src/lib/inspect/signature/signature-text.js'
import { drawTreeDot } from '../../../src/lib/inspect/tree/tree-graphviz.js'
import { drawTreeSvg, treeDrawing } from '../../../src/lib/inspect/tree/tree-svg.js'
import { drawTreeText } from '../../../src/lib/inspect/tree/tree-text.js'
import { healthOf } from '../../../src/lib/tools/cluster/status/cluster-health.js'
import { batchPage } from '../../../src/lib/tools/explorer/batch-views.js'
import { overviewPage } from '../../../src/lib/tools/explorer/overview-page.js'
import { sampleOverview } from '../../tools/explorer/sample-cluster.js'
import { overlaps, readSvg } from '../read-svg.js'
import { orderOf, sampleSignature, sampleTree } from '../sample-data.js'

type Duty = BatchOmission['duty']

const N = 31
const SCREEN = { color: false, width: 80 }
const ALL = [...Array(N).keys()]
const [BATCH, ELSEWHERE] = ['a', 'b'].map((digit) => digit.repeat(64)) as [string, string]
const TIME = '2026-01-01T00:00:00.000Z'
const CLEAN: FaultsData = {
  ...{ evidence: [], suspicion: [], asked: ALL.map((signer) => `signer ${signer}`), silent: [], advice: '' },
  coverage: { batches: 62, unexamined: [] },
}

const sample = sampleTree(N)
const TREE: TreeData = {
  ...sample,
  batchId: BATCH,
  nodes: sample.nodes.map((node) => ({ ...node, state: 'voted', adoptedBy: undefined })),
}
const INNER = TREE.nodes.find(({ depth }) => depth === 2) as TreeData['nodes'][number]
const [CHILD = 0] = INNER.children

function suspicion(signer: number, kind: FaultKind, reason: string, isDismissed = false): SuspectedFault {
  const seen = { count: 9, since: TIME, last: TIME, observers: ['signer 0', 'signer 1'], batchIds: [ELSEWHERE] }
  return { signer, kind, reason, ...seen, isShared: false, advice: '', isDismissed }
}

function viewsOf(faults: FaultsData, tree = TREE, reportedInvalid?: number[]) {
  const signers = clusterFindings(faults, BATCH)
  const arrivals = ALL.map(() => [BATCH])
  const order = { ...orderOf([BATCH], arrivals), asked: { batchId: BATCH }, ...signers }
  const entries = [{ message: BATCH, summary: 'common past only', signers: ALL.filter((one) => one !== INNER.signer) }]
  const signed = { entries, missing: [INNER.signer], valid: true, faulty: [], reportedInvalid }
  const signatures = [{ ...sampleSignature(N, 1), batchId: BATCH, ...signed, ...signers }]
  const marked = { ...tree, ...signers }
  const pictures = { tree: marked, order, signatures } as unknown as BatchDiagrams
  return {
    faults: faultsText(faults, SCREEN),
    tree: drawTreeText(marked, SCREEN),
    sig: drawSignatureText(signatures, SCREEN),
    order: drawOrderText(order, SCREEN),
    treeSvg: drawTreeSvg(marked),
    treeDot: drawTreeDot(marked),
    sigSvg: drawSignatureSvg(signatures),
    orderSvg: drawOrderSvg(order),
    batchPage: batchPage('default', { batchId: BATCH, pictures }),
    overviewPage: overviewPage({ ...sampleOverview(N), faults }, []),
  }
}

function assertVerdict(faults: FaultsData, ...sentences: string[]): void {
  for (const [name, view] of Object.entries(viewsOf(faults))) {
    for (const sentence of sentences)
      assert.ok(view.replace(/(\s|\\[ln])+/g, ' ').includes(sentence), `${name}: ${sentence}`)
    assert.is(view.includes('✓ No evidence'), faults === CLEAN, name)
  }
}

test('every view has the tick only if every signer is examined and the cluster makes progress', () => {
  assertVerdict(CLEAN, '✓ No evidence of a fault was found, and nobody is suspected.')
  for (const sentence of ['but signer 4 is unexamined.', 'Too little of its work has been seen.'])
    assertVerdict({ ...CLEAN, coverage: { batches: 1, unexamined: [4] } }, sentence)
  const stall = { batchId: null, waitedMs: 20_000, by: [0] }
  const disruption = { stall, suspects: [], ignored: [], orders: [], costs: [] }
  assertVerdict({ ...CLEAN, disruption }, '? The cluster is stalled')
  assert.match(
    faultsText(CLEAN, SCREEN, { since: Date.parse(TIME) }),
    /^✓ No evidence of a fault was found since 2026-01-01/,
  )
})

test('with --since, only the batches of that period examine a signer', () => {
  const now = Date.parse(TIME)
  const roots = ALL.map((signer) => ({ signer, ageMs: signer === 4 ? 90_000 : 1000 }))
  const duties = {
    epoch: 0,
    readyForMs: 600_000,
    batches: N,
    roots,
    held: { proposal: [], certificate: [] },
    missing: [],
  }
  const reports = CLEAN.asked.map((by) => ({ by, suspicion: [], decisions: 0, missing: [], duties }))
  const textSince = (since: number) =>
    faultsText(mergeFaultReports([], reports, { maxByzantine: 15, silent: [], since, now }), SCREEN, { since })
  assert.match(textSince(now - 120_000), /^✓/)
  assert.match(textSince(now - 60_000), /^No evidence of a fault was found since .*signer\s4\sis\sunexamined/s)
})

test('every view names a suspect of any kind, also if the reports are about other batches', () => {
  const isDegrading: Record<Exclude<FaultKind, 'silent' | 'disk'>, boolean> = {
    ...{ invalid: true, omits: true, flood: true, slander: true, 'other-history': true },
    ...{ late: false, absent: false, clock: false, outlier: false, 'two-processes': false },
  }
  for (const [kind, degrades] of Object.entries(isDegrading)) {
    const faults = { ...CLEAN, suspicion: [suspicion(3, kind as FaultKind, 'a reason')] }
    assertVerdict(faults, '? Signer 3 is suspected, without proof')
    assert.is(healthOf({ ...sampleOverview(N), faults }).causes, degrades ? 'signer 3 is suspected' : '', kind)
  }
  assertVerdict({ ...CLEAN, suspicion: [suspicion(3, 'silent', 'does not answer')] }, '? Signer 3 is not responding.')
})

test('a proof hides no suspect, and the many reasons against one suspect hide no other', () => {
  const { evidence } = sampleOverview(N, { proved: [9] }).faults
  const many = ['a', 'b', 'c', 'd', 'e', 'f'].map((reason) => ({ ...suspicion(3, 'omits', reason), isShared: true }))
  const faults = { ...CLEAN, evidence, suspicion: [...many, suspicion(27, 'invalid', 'invalid vote share')] }
  assertVerdict(faults, '✗ Signer 9 is provably faulty', 'suspected, without proof')
  const views = viewsOf(faults)
  assert.match(views.faults, /^\? Signers 3, 27 are suspected.*signer 27 · invalid vote share/ms)
  assert.match(views.tree, /^\? Signer 27 is suspected, without proof: “invalid vote share”\.$/m)
})

test('a view that shows an invalid share has no tick, even before any node reports it', () => {
  const nodes = TREE.nodes.map((node) => (node === INNER ? { ...node, state: 'invalid' as const } : node))
  const { tree, treeSvg, sig, sigSvg } = viewsOf(CLEAN, { ...TREE, nodes }, [INNER.signer])
  for (const view of [tree, treeSvg, sig, sigSvg]) assert.not.match(view, '✓ No evidence')
})

function withOmission(duty: Duty, { isDismissed = false, batchId = BATCH } = {}): FaultsData {
  const { signer, parent } = INNER
  const omissions = [{ signer, to: duty === 'answer' ? (parent ?? 0) : CHILD, duty, batchId, time: TIME }]
  return { ...CLEAN, omissions, suspicion: [suspicion(signer, 'omits', 'omits', isDismissed)] }
}

test('each kind of omission is marked on its link, in text, SVG and the explorer', () => {
  const { signer, parent } = INNER
  const cases: [Duty, number, string, string][] = [
    ['answer', signer, `never answered ${parent}`, `never answered signer ${parent}`],
    ['proposal', CHILD, `got no proposal from ${signer}`, `sent no proposal to signer ${CHILD}`],
    ['certificate', CHILD, `got no certificate from ${signer}`, `sent no certificate to signer ${CHILD}`],
  ]
  for (const [duty, below, label, deed] of cases) {
    const { faults: _, overviewPage: _page, ...views } = viewsOf(withOmission(duty))
    for (const [name, view] of Object.entries(views))
      assert.ok(view.includes(`∅ In this batch, signer ${signer} ${deed}.`), `${duty} in ${name}`)
    assert.equal(
      views.tree.match(/[├└]∅. signer \d+/g)?.map((line) => Number(line.split(' ')[2])),
      [below],
    )
    for (const view of [views.tree, views.treeSvg, views.treeDot, views.batchPage]) assert.match(view, label)
    assert.match(viewsOf(withOmission(duty)).faults, `musig inspect tree ${ELSEWHERE.slice(0, 12)}`)
    assert.match(views.treeSvg, `<title>signer ${below} ${label}</title>`)
    assert.equal(overlaps(readSvg(views.treeSvg)), [])
    assert.is(/^never answered .*∅/m.test(views.sig), duty === 'answer')
  }
})

test('an omission is not marked in another batch, or if too few signers report its signer', () => {
  for (const faults of [
    withOmission('proposal', { isDismissed: true }),
    withOmission('answer', { batchId: ELSEWHERE }),
  ])
    for (const [name, view] of Object.entries(viewsOf(faults))) assert.not.match(view, /∅ |[├└]∅|got no /, name)
})

test('the tree of 31 signers fits a laptop whoever is faulty, and the explorer lists all for a phone', () => {
  const nodes = TREE.nodes.map((node) => ({ ...node, timeMs: 1243, times: { executed: 3147 } }))
  for (const proved of [[], ALL]) {
    const faults = { ...CLEAN, evidence: sampleOverview(N, { proved }).faults.evidence }
    assert.ok(treeDrawing({ ...TREE, nodes, ...clusterFindings(faults) }).width <= 1150)
    const [, outline = ''] = viewsOf(faults).batchPage.split('<div class="outline">')
    assert.is(outline.match(/<\/b> signer \d+/g)?.length, N)
  }
})

test('the proofs about a pruned batch name the key of the faulty signer', () => {
  const batchId = 'ab'.repeat(32)
  const proof = {
    kind: 'double-vote',
    signers: [6],
    batchIds: [batchId],
    reason: '',
    since: '',
    heldBy: [],
    file: '',
  } as const
  const keys = [{ signer: 6, name: 'team-2', publicKey: 'cd'.repeat(48) }]
  const sentences = verdictOf(proofsAbout({ ...CLEAN, evidence: [proof], keys }, batchId) ?? {})
  assert.match(sentences.map(({ text }) => text).join(' '), 'Signer 6 is team-2, key cdcdcdcd.')
})

test.run()
