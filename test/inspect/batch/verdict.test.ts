/** The three views of a batch begin with one verdict, and keep proof and suspicion apart. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DIAGRAM_LIMITS } from '../../../src/lib/inspect/batch/diagram-data.js'
import { batchesIn, findingsOf } from '../../../src/lib/inspect/batch/verdict.js'
import { faultsText } from '../../../src/lib/inspect/faults/format-fault-report.js'
import {
  type CheckedEvidence,
  type FaultsData,
  mergeFaultReports,
} from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { nearestBatches } from '../../../src/lib/inspect/order/order-layout.js'
import { drawOrderSvg } from '../../../src/lib/inspect/order/order-svg.js'
import { drawOrderText } from '../../../src/lib/inspect/order/order-text.js'
import { drawSignatureSvg } from '../../../src/lib/inspect/signature/signature-svg.js'
import { drawSignatureText } from '../../../src/lib/inspect/signature/signature-text.js'
import { drawTreeSvg } from '../../../src/lib/inspect/tree/tree-svg.js'
import { drawTreeText } from '../../../src/lib/inspect/tree/tree-text.js'
import { disputedBatchOf, signedStatements } from '../../../src/lib/inspect/verification/signed-statements.js'
import { verifyEvidence } from '../../../src/lib/protocol/model/evidence.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { Liars } from '../../protocol/model/evidence-samples.js'
import { overlaps, readSvg } from '../read-svg.js'
import { orderOf, sampleSignature, sampleTree } from '../sample-data.js'

const SCREEN = { color: false, width: 100 }
const SINCE = '2026-01-01T00:00:00.000Z'
/** Signers 1 and 4 were evicted, and signer 8 was admitted. */
const NUMBERS = [0, 8, 2, 3, 5, 6, 7]
const OTHERS = ['1', '2', '3'].map((digit) => digit.repeat(64))

const liars = new Liars(FAKE)
/** One proof of each kind, attributed to signer 5. */
const proofs = liars.samples().map(({ evidence, guilty: [index = 0] }): CheckedEvidence => {
  const found = verifyEvidence(FAKE, liars.manifest, evidence)
  assert.ok(found.type === 'guilty')
  const verdict = { valid: true, kind: evidence.type, signers: [5], batchIds: found.batchIds, reason: found.text }
  return {
    by: 'signer 0',
    file: 'proof.json',
    since: SINCE,
    verdict: {
      ...verdict,
      statements: [signedStatements(evidence, index)],
      disputedBatchId: disputedBatchOf(evidence, [index]),
    },
  }
})

/** A peer suspects signer 8, and the faulty signer 5 slanders signer 2. */
function faultsWith(proof: CheckedEvidence, batchId: string, evicted: number[] = []): FaultsData {
  const suspects = (by: string, signer: number) => {
    const suspicion = [{ signer, reason: 'late', count: 1, since: SINCE, last: SINCE, batchIds: [batchId] }]
    return { by, suspicion, decisions: 0, missing: [] }
  }
  return mergeFaultReports([proof], [suspects('peer 0', 8), suspects('signer 5', 2)], {
    maxByzantine: 3,
    silent: [],
    evicted,
    now: Date.parse(SINCE),
  })
}

function viewsOf(proof: CheckedEvidence, ids = [...batchesIn(proof.verdict), ...OTHERS].slice(0, 3)) {
  const [batchId = ''] = ids
  const signers = { numbers: NUMBERS, findings: findingsOf(faultsWith(proof, batchId), batchId, NUMBERS) }
  const tree = { ...sampleTree(7), batchId, ...signers }
  const order = {
    ...orderOf(
      ids,
      NUMBERS.map((_, i) => (i < 5 ? ids : ids.toReversed())),
    ),
    asked: { batchId },
    ...signers,
  }
  const signatures = [4, 1].map((messages) => ({ ...sampleSignature(7, messages), batchId, ...signers }))
  return {
    texts: [drawOrderText(order, SCREEN), drawSignatureText(signatures, SCREEN), drawTreeText(tree, SCREEN)] as const,
    svgs: [drawOrderSvg(order), drawSignatureSvg(signatures), drawTreeSvg(tree)],
  }
}

test('for each kind of evidence, every view names and marks the right signers, and fits on a screen', () => {
  for (const proof of proofs) {
    const { texts, svgs } = viewsOf(proof)
    for (const text of texts) {
      assert.match(
        text,
        /^✗ Signer 5 is provably faulty: it .*\n(.*\n)?\? Signer 8 is suspected, without proof: “late”/,
      )
      const marked = [...text.matchAll(/[✗?]\d+|\d+ [✗?] [ps]/g)].map(([one]) => one.replace(/(\d+) (.) ./, '$2$1'))
      assert.equal([...new Set(marked)].sort(), ['?8', '✗5'], text)
      assert.ok(text.split('\n').length < 40 && !text.includes('…'), text)
    }
    for (const svg of svgs) {
      const read = readSvg(svg)
      assert.match(read.texts[0]?.content ?? '', /^✗ Signer 5 is provably faulty/)
      assert.equal(overlaps(read), [])
      assert.not.match(svg, /signers? [14]\b/i)
    }
  }
})

test('the two quoted statements differ, and a contradictory pair of votes is drawn without an order', () => {
  for (const proof of proofs) {
    const { kind, statements: [quoted = []] = [] } = proof.verdict
    assert.is(new Set(quoted).size, kind === 'false-order' ? 1 : 2)
    const [order, signature] = viewsOf(proof).texts
    if (kind === 'incoherent-votes' || kind === 'double-vote') {
      assert.match(order, '{✗A ✗B}')
      for (const claim of ['A arrived before B', 'B arrived before A']) assert.match(order, claim)
    }
    if (kind === 'double-report') continue
    assert.is(order.match(/^✗ (?!Signer)/gm)?.length, quoted.length)
    for (const one of quoted) assert.ok(signature.includes(one))
  }
})

test('a proof about other batches is called so, and marks no vote of this diagram', () => {
  const [order] = viewsOf(proofs[0] as CheckedEvidence, OTHERS).texts
  assert.match(order, /^✗ Signer 5 is provably faulty: elsewhere, it/)
  assert.not.match(order, /✗[A-C]|signed both/)
})

test('the list of faults prints whole commands, and advises only replacements that are still due', () => {
  const proof = proofs[0] as CheckedEvidence
  const textOf = (evicted: number[]) =>
    faultsText(faultsWith(proof, '; reboot', evicted), { ...SCREEN, width: 44 }, { at: ' --cluster bank' })
  const id = proof.verdict.batchIds[0]?.slice(0, 12)
  assert.equal(
    textOf([]).match(/musig inspect (order|sig|tree).*/g),
    ['order', 'sig', 'tree'].map((view) => `musig inspect ${view} ${id} --cluster bank`),
  )
  assert.match(textOf([]), /cluster\s+replace\s+5/)
  assert.match(textOf([5]), 'signer 5 (evicted)')
  assert.not.match(textOf([5]), /\b(evict|replace)\s/i)
})

test('a long order is narrowed to a screen, and keeps the batches of the proof', () => {
  const proof = proofs.find(({ verdict }) => verdict.kind === 'incoherent-votes') as CheckedEvidence
  const [batchId = '', other = ''] = proof.verdict.batchIds
  const ids = [batchId, ...Array.from({ length: 11 }, (_, i) => i.toString(16).repeat(64)), other]
  const numbers = Array.from({ length: 31 }, (_, i) => i)
  const findings = findingsOf(faultsWith(proof, batchId), batchId, numbers)
  const order = {
    ...orderOf(
      ids,
      numbers.map(() => ids),
    ),
    asked: { batchId },
    findings,
  }
  const text = drawOrderText(nearestBatches(order, DIAGRAM_LIMITS.batchesOnScreen), SCREEN)
  assert.match(text, '{✗A B C D E ✗F}')
  assert.ok(text.split('\n').length < 39, text)
  const narrow = drawOrderText(nearestBatches(order, DIAGRAM_LIMITS.batchesOnScreen), { ...SCREEN, width: 80 })
  assert.match(narrow, /^ +1 │( A){5} ✗( A){25}$/m)
})

test.run()
