/** The status counts all known faults together before it advises a step. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { healthOf } from '../../../../src/lib/tools/cluster/status/cluster-health.js'
import type { SignerStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { disruptionOf } from '../../../../src/lib/tools/cluster/status/disruption-of-cluster.js'
import type { NodeFaultReport } from '../../../../src/lib/tools/cluster/status/fault-reports.js'
import { sampleOverview } from '../../explorer/sample-cluster.js'

interface Faults {
  proved?: number[]
  lost?: number[]
  down?: number[]
  /** The lost signers whose operators have accepted the risk of a fork. */
  accepting?: number[]
  /** The signers that all others ignore on their operators' orders. */
  shutOut?: number[]
}

/** Returns the warnings about a stalled cluster with the tolerance 1/3. */
function adviceOn(n: number, { proved = [], lost = [], down = [], accepting = [], shutOut = [] }: Faults): string {
  const sample = sampleOverview(n, { proved, down })
  const f = Math.floor((n - 1) / 3)
  const signers = sample.status.signers.map((signer): SignerStatus => {
    const stage = accepting.includes(signer.index) ? 'statements' : 'next-epoch'
    if (lost.includes(signer.index)) return { ...signer, state: 'returns', returning: { stage, awaits: [], lacks: 0 } }
    return down.includes(signer.index) ? signer : { ...signer, state: 'ready' }
  })
  const status = { ...sample.status, signers, ready: false, stalled: true, quorum: n - f, syncByzantineBound: f }
  const orders = shutOut.map((signer) => ({ signer, until: '2030-01-01T00:00:00Z', isSkipped: false }))
  const backstop = { stall: { batchId: 'ab'.repeat(32), waitedMs: 25_000 }, orders }
  const reports = sample.reports.map(
    (one) => ({ ...one, status: one.status && { ...one.status, backstop } }) as NodeFaultReport,
  )
  const faults = { ...sample.faults, disruption: disruptionOf(status, reports, sample.faults) }
  return healthOf({ status, reports, faults }).warnings.join('\n')
}

test('with a proven attacker and a lost store among four, the safe way out comes first, and no risky step', () => {
  const advice = adviceOn(4, { proved: [3], lost: [2] })
  assert.match(
    advice,
    /safe way out .*musig cluster restart 3 --byzantine none.*export.*proven attacker could then fork/,
  )
  assert.match(advice, 'Do not shut it out: without it and signer 2, fewer than a quorum would vote')
  assert.not.match(advice, /--accept-fork-risk|cluster ignore|cluster evict|cluster replace/)
})

test('the risk is offered for a proven attacker that has lost records itself, and for no other signer', () => {
  const advice = adviceOn(4, { proved: [3], lost: [2, 3] })
  assert.match(advice, /adds no fault .*musig cluster restart 3 --accept-lost-history --accept-fork-risk/)
  assert.not.match(advice, /restart 2 --accept/)
})

test('each of these faults alone keeps its advice', () => {
  assert.match(adviceOn(4, { proved: [3] }), 'musig cluster ignore 3')
  assert.match(adviceOn(4, { lost: [1, 2] }), /bring them back, or else .*--accept-fork-risk/)
})

test('shutting a signer out is offered only while a quorum remains without all faulty and absent ones', () => {
  for (const faults of [{ proved: [5, 6] }, { proved: [6], down: [0] }, { proved: [6], shutOut: [6, 1] }])
    assert.match(adviceOn(7, faults), 'musig cluster ignore 6', JSON.stringify(faults))
  for (const faults of [{ proved: [5, 6], lost: [0] }, { proved: [6], down: [0], shutOut: [1] }, { proved: [4, 5, 6] }])
    assert.not.match(adviceOn(7, faults), /cluster ignore \d(?! --lift)/, JSON.stringify(faults))
})

test('the risk of a fork is offered only while all signers that must accept it stay within the bound', () => {
  assert.match(adviceOn(7, { proved: [6], lost: [0, 1] }), '--accept-fork-risk')
  for (const faults of [
    { proved: [6], lost: [0, 1, 2] },
    { proved: [5, 6], lost: [0] },
  ]) {
    assert.match(adviceOn(7, faults), /makes 3 with the provably faulty .* tolerates 2/)
    assert.not.match(adviceOn(7, faults), '--accept-fork-risk')
  }
})

test('a signer that is only down is brought back first', () => {
  assert.match(adviceOn(7, { proved: [5, 6], lost: [0], down: [1] }), 'the safe way out is to bring back signer 1,')
})

test('an operator who has accepted the risk learns that the fork is in an attacker’s hands', () => {
  assert.match(adviceOn(4, { proved: [3], lost: [2], accepting: [2] }), /Stop it, .*proven attacker could then fork/)
})

test.run()
