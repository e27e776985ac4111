/**
 * K1 and K2 in the simulator: signers that see both statements of a planted equivocation detect it
 * and name its author. No honest signer is ever accused.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { fake } from '../../src/lib/base/bls/fake-signatures.js'
import type { Effect, Event } from '../../src/lib/protocol/core/events-and-effects.js'
import { verifyEvidence } from '../../src/lib/protocol/model/evidence.js'
import { voteDigest } from '../../src/lib/protocol/model/signed-statement-digests.js'
import type { Value } from '../../src/lib/protocol/model/vote-tally.js'
import type { DurableRecord } from '../../src/lib/protocol/model/write-ahead-log-records.js'
import { findCombinedEvidence, type OwnedRecord } from '../../src/lib/simulator/find-provable-misbehaviour.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { getSigners } from '../../src/lib/simulator/signer-keys.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import type { SimulatedSigner } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { FAKE } from '../protocol/core/small-cluster.js'
import { Liars } from '../protocol/model/evidence-samples.js'

const LIAR = 2
const N = 5
const { manifest, keys } = getSigners(FAKE, {
  n: N,
  tolerance: DEFAULT_SCENARIO.tolerance,
  fanout: 2,
  regions: [],
  timing: {},
  deltaMs: DEFAULT_SCENARIO.deltaMs,
})

/**
 * A signer that votes correctly, but also signs a different arrival view and sends it to one other
 * signer.
 */
function doubleVoter(inner: SimulatedSigner): SimulatedSigner {
  const lie = (effect: Effect): Effect[] => {
    if (effect.type !== 'persist' || effect.record.type !== 'vote') return []
    const { batchId } = effect.record
    const view = { heights: new Map<string, number>(), pending: ['ab'.repeat(32)] }
    const signature = fake.sign(keys[LIAR]?.bls ?? new Uint8Array(), voteDigest(manifest, batchId, view))
    const votes = { entries: [{ view, signers: bitmapOf(N, [LIAR]) }], signature }
    return [{ type: 'send', to: (LIAR + 1) % N, message: { type: 'shares', batchId, votes: [votes], accepts: [] } }]
  }
  return {
    restore: (records) => inner.restore(records),
    step: (event: Event) => inner.step(event).flatMap((effect) => [effect, ...lie(effect)]),
    get wakeAt() {
      return inner.wakeAt
    },
  }
}

const run = (liars: ReadonlySet<number>) => {
  let history: History | undefined
  const result = simulate(
    { ...DEFAULT_SCENARIO, n: N, txs: 6, seed: 7 },
    {
      wrap: (signer, index) => (index === LIAR ? doubleVoter(signer) : signer),
      byzantineSigners: liars,
      history: (one) => {
        history = one
      },
    },
  )
  if (!history) throw new Error('no history')
  return { result, history }
}

test('K1: a double vote whose two statements reached different signers is proved, and its author is named', () => {
  const { result, history } = run(new Set([LIAR]))
  assert.equal(result.violations, [])
  assert.ok(history.accusations.length > 0)
  assert.ok(history.accusations.some(({ kind }) => kind === 'double-vote'))
  for (const { judgement } of history.accusations)
    assert.equal(judgement.type === 'guilty' && judgement.signers, [LIAR])
})

test('K1: two certificates of one ballot in two stores incriminate every signer that is in both, at least 2q − n', () => {
  const liars = new Liars(FAKE, 5)
  const batch = liars.batch(0, ['k'])
  const votes = liars.votes(
    batch.id,
    [0, 1, 2, 3, 4].map((signer) => [signer, { heights: new Map(), pending: [] }]),
  )
  const record = (named: string[], signers: number[]): DurableRecord => {
    const value: Value = {
      base: new Map(),
      predecessors: named,
      tallies: { m: 5, inc: new Map(named.map((id) => [id, 5])) },
    }
    const accepts = liars.accepts(batch.id, 1, liars.orderHalf(batch, value, votes).valueDigest, signers)
    const more = { signers: accepts.signers, signature: accepts.signature }
    return {
      type: 'certificate',
      certificate: { type: 'slow', epoch: 0, batchId: batch.id, ballot: 1, value, ...more },
    }
  }
  const one: OwnedRecord = { signer: 0, record: record([], [0, 1, 2, 3]) }
  const other: OwnedRecord = { signer: 4, record: record(['ab'.repeat(32)], [1, 2, 3, 4]) }
  const [evidence, ...more] = findCombinedEvidence(FAKE, liars.manifest, [one, other])
  if (!evidence) throw new Error('nothing was found')
  const judgement = verifyEvidence(FAKE, liars.manifest, evidence)
  const { quorum, n } = liars.manifest
  assert.equal([more.length, judgement.type === 'guilty' && judgement.signers], [0, [1, 2, 3]])
  assert.is(2 * quorum - n, 3)
  assert.equal(findCombinedEvidence(FAKE, liars.manifest, [one, one]), [])
})

test('K2: invalid evidence, and evidence against a signer not known to be Byzantine, are violations', () => {
  const { result, history } = run(new Set())
  assert.is(result.verdict, 'unsafe')
  assert.ok(result.violations.every(({ id, text }) => id === 'K2' && /votes? against honest signers: 2/.test(text)))
  const [accusation] = history.accusations
  if (!accusation) throw new Error('no accusation')
  const forged: History = {
    ...history,
    accusations: [{ ...accusation, judgement: { type: 'fault', fault: 'nothing in it' } }],
    byzantineSigners: new Set([LIAR]),
  }
  assert.equal(
    findViolations(forged).map(({ id }) => id),
    ['K2'],
  )
})

test.run()
