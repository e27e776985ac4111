/**
 * With the tolerance 1/3, the views show the lock round and both thresholds, and do not take a
 * signer that is down for a conflict.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toJson } from '../../src/lib/base/codec.js'
import { present } from '../../src/lib/base/errors.js'
import { orderDataOf, treeDataOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import { findingsOf } from '../../src/lib/inspect/batch/verdict.js'
import { FaultCollector } from '../../src/lib/inspect/faults/fault-collector.js'
import { faultsText } from '../../src/lib/inspect/faults/format-fault-report.js'
import { drawOrderText } from '../../src/lib/inspect/order/order-text.js'
import { explainOrderText } from '../../src/lib/inspect/order/tables-text.js'
import { boundsOf, countVotes, deriveOrder } from '../../src/lib/inspect/public/derive-order-from-votes.js'
import { explainPosition } from '../../src/lib/inspect/report/transaction-explanation.js'
import { drawSignatureText } from '../../src/lib/inspect/signature/signature-text.js'
import { drawTreeText } from '../../src/lib/inspect/tree/tree-text.js'
import { batchSignatures } from '../../src/lib/inspect/verification/verify-batch-signatures.js'
import type { NodeState } from '../../src/lib/node/api/reads/response-builders.js'
import { participationResponse } from '../../src/lib/node/api/status/participation-statistics.js'
import { describeBatch } from '../../src/lib/protocol/diagnostics/batch-description.js'
import { phaseTimesOf } from '../../src/lib/protocol/diagnostics/phase-durations.js'
import { evidenceCodec } from '../../src/lib/protocol/model/evidence.js'
import { Session } from '../../src/lib/simulator/playground/interactive-session.js'
import { DEFAULT_PLAY_SCENARIO } from '../../src/lib/simulator/playground/shareable-simulation-url.js'
import { FAKE, SmallCluster } from '../protocol/core/small-cluster.js'
import { Liars } from '../protocol/model/evidence-samples.js'
import { simulatedRun } from './simulated.js'

const WIDE = { color: false, width: 160 }
const THIRD = { tolerance: '1/3', deltaMs: 0 }

/** Two writes on one key, one after the other, while signer 3 of four is down. */
const cluster = new SmallCluster({ n: 4, ...THIRD })
cluster.crash(3)
const ids = [0, 1].map((root) => {
  cluster.run(100)
  const { id } = cluster.propose(root, ['k'])
  assert.ok(cluster.settle(id))
  return id
})
const { manifest } = cluster
const { journal } = present(cluster.signers[2], 'signer 2')
const described = ids.map((id) => describeBatch(manifest, journal, journal.batches.getExisting(id), undefined, ids))
const batch = present(described[1], 'the second batch')
const { batchId } = batch

test('the order view names both thresholds, and blames no disagreement', () => {
  const order = { ...orderDataOf(described, manifest), asked: { batchId } }
  const text = drawOrderText(order, WIDE)
  assert.match(text, 'slow path, with the lock round and phase 3, because too few votes were counted.')
  assert.match(
    text,
    /75 % .*\n +3 of 4 agree, and 1 vote was not counted\n +4 \(100 %\) would have skipped the lock round/,
  )
  assert.match(text, 'quorum 3, fast quorum 4')
  assert.match(text, '4 are needed to skip the lock round and phase 3')
  assert.match(explainOrderText(order, WIDE), 'too few votes')
})

test('the tree calls the fourth vote missing, because the fast path needed it', () => {
  assert.match(drawTreeText(treeDataOf(batch, manifest), WIDE), 'Votes counted: 3 of 4; missing: signer 3.')
})

test('the endorsements are shown and verified between the votes and the accepts', () => {
  const certificate = journal.get(batchId)?.committed?.certificate
  const verify = (one: typeof batch) => batchSignatures({ bls: FAKE.bls, manifest, now: () => 0 }, one, certificate)
  assert.match(
    drawSignatureText(verify(batch), WIDE),
    'valid: 3 of 4 voted, 3 of 4 endorsed and 3 of 4 accepted; 3 make a quorum, and the fast path needs 4 votes.',
  )
  const swapped = verify({ ...batch, endorsements: present(batch.accepts, 'the accepts') })
  assert.match(drawSignatureText(swapped, WIDE), 'The aggregate signature of the endorsements is not valid')
})

test('a batch that is slow because a signer is down is not contested', () => {
  const state = { manifest, journal, timeline: { all: () => [] } } as unknown as NodeState
  const { decisions, contested } = participationResponse(state)
  assert.equal([decisions, contested], [2, 0])
})

test('the explanation of a transaction tells missing votes from disagreement, and who has not endorsed', () => {
  const progress = (endorsed: number | null) => ({ voted: true, promised: 0, endorsed, accepted: null })
  const signers = [progress(0), progress(0), progress(null), null]
  const facts = {
    manifest,
    batchId,
    initiator: 1,
    reason: undefined,
    position: { k: 2 },
    waitingFor: null,
    neighbours: [],
    signers,
  }
  const slow = { ...facts, status: 'executed', path: 'slow', ballot: 0, votes: 3 } as const
  assert.match(explainPosition({ ...slow, score: 3 / 4 }).sentence, 'only 3 of 4 signers voted in time')
  assert.match(
    explainPosition({ ...slow, score: 2 / 4 }).sentence,
    'the lock round and phase 3), because the votes disagree',
  )
  const pending = explainPosition({ ...facts, status: 'pending', path: null, ballot: null, votes: null })
  assert.equal(pending.notEndorsed, [2])
})

test('the library calls votes decisive only with a fast quorum', () => {
  const votes = [0, 1, 2].map((signer) => ({ signer, before: ['A'] }))
  const { decisive, path } = countVotes(votes, boundsOf(4, '1/3'))
  assert.equal([decisive, path], [false, 'slow'])
  const arrivals = [
    ['A', 'B'],
    ['A', 'B'],
    ['A', 'B'],
    ['B', 'A'],
  ]
  const { batches, pairs } = deriveOrder({ n: 4, tolerance: '1/3', batches: { A: ['k'], B: ['k'] }, arrivals })
  assert.ok([...batches, ...pairs].every((one) => !one.decisive))
})

test('the timeline, the critical path and the phases have the lock round before phase 3', () => {
  const { timeline } = simulatedRun(4, 3, THIRD)
  const root = present(timeline.signers[0], 'the root signer')
  assert.equal(root.spans.map(({ kind }) => kind).slice(0, 3), ['1b', 'lock', '3a'])
  const path = timeline.criticalPath.map(({ what }) => what).join()
  assert.match(path, /voted.*ordered.*endorsed.*endorsement received,lock seen.*accepted.*accept received,certified/)
  const times = phaseTimesOf(
    root.moments.map(({ what, atMs, ballot }) => ({ what, at: atMs, ...(ballot === 0 && { ballot }) })),
  )
  assert.ok((times?.phases.lock ?? 0) > 0)
})

test('two endorsements in one ballot are shown as evidence', async () => {
  const liars = new Liars(FAKE, cluster)
  const evidence = liars.doubleEndorsement()
  const claim = { kind: evidence.type, signers: [1], batchIds: [evidence.batchId], file: 'proof.json', since: '' }
  const collector = new FaultCollector(
    FAKE,
    { manifest: liars.manifest },
    {
      reports: async () => [{ name: 'signer 0', status: { suspicion: [] }, conduct: null, proofs: [claim] }],
      proof: async () => toJson(evidenceCodec(liars.manifest.clusterId), evidence),
    },
  )
  const faults = await collector.collect()
  assert.match(faultsText(faults, WIDE), /^✗ Signer 1 is provably faulty.*endorsed two different orders for batch/s)
  const findings = findingsOf(faults, evidence.batchId, [0, 1, 2, 3])
  const text = drawOrderText({ ...orderDataOf(described, manifest), findings }, WIDE)
  assert.is(text.match(/^✗ endorsement for \w+ in ballot 2: /gm)?.length, 2)
})

test('the playground tells why the order is sent, and shows the lock', () => {
  const session = new Session({ ...DEFAULT_PLAY_SCENARIO, ...THIRD, n: 4, txs: 0 })
  session.do({ type: 'kill', signer: 3 })
  session.do({ type: 'submit', signer: 0, keys: ['k'], text: 'x' })
  for (let steps = 0; session.step(); steps++) assert.ok(steps < 20_000)
  const log = session.watcher.lines.map(({ text }) => text).join('\n')
  assert.match(log, /agree, but are too few for the fast path.* to endorse it\.\n.*the lock.*\nA quorum has accepted/s)
})

test.run()
