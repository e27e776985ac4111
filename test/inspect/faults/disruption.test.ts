/** A stall, a suspect or a cost is shown only if an honest signer must be among its reporters. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { costText, disruptionLines } from '../../../src/lib/inspect/faults/describe-disruption.js'
import { delayingIn, mergeDisruption } from '../../../src/lib/inspect/faults/disruption.js'
import { mergeFaultReports } from '../../../src/lib/inspect/faults/merge-fault-reports.js'

const stall = { batchId: 'ab'.repeat(32), waitedMs: 25_000 }

/** Describes the statuses of four signers, of which the one with the index 3 has the number 7. */
function describe(...statuses: object[]): string {
  const reports = statuses.map((status, by) => ({ ...status, by, numbers: [0, 1, 2, 7] }))
  return disruptionLines({ disruption: mergeDisruption(reports, 1), evidence: [] }, '').join('\n')
}

function accusing(signer: number, amount: number): object {
  const twice = (fields: object) => [0, 1].map(() => ({ signer, ...fields }))
  return {
    backstop: {
      stall,
      suspects: twice({ isProved: false, oldBatches: amount }),
      ignored: twice({ reason: 'suspect' }),
    },
    rootUsage: twice({ isShrunk: true, workMs: 1000 * amount, storedBytes: 0 }),
  }
}

test('one signer can neither invent a stall nor name the cause of a real one', () => {
  assert.is(describe(accusing(1, 99), {}, {}), '')
  const text = describe(accusing(1, 99), { backstop: { stall } }, { backstop: { stall } })
  assert.match(text, /has waited 25 s .*cause unknown/)
  assert.not.match(text, /signer 1\b/)
})

test('a stall claims no quorum if the quorum needs a signer that is in doubt', () => {
  const reports = [0, 1].map((by) => ({ backstop: { stall }, by, numbers: [0, 1, 2, 3] }))
  const disruption = mergeDisruption(reports, 1, { n: 4, quorum: 3, states: [[2, 'down']], distrusted: [3] })
  assert.match(
    disruptionLines({ disruption, evidence: [] }, '')[0] ?? '',
    '25 s, and the cluster stops unless signer 3',
  )
})

test('two reports name a suspect by its number, and one of them cannot inflate the facts', () => {
  const text = describe(accusing(3, 40), accusing(3, 9999))
  assert.match(text, /40 overdue batches of signer 7.*musig cluster ignore 7/)
  assert.not.match(text, 'cause unknown')
})

test('a debt that has not lasted causes no warning', () => {
  const status = { rootUsage: [{ signer: 1, isShrunk: true, heldBackFor: null, workMs: 900 }] }
  assert.is(describe(status, status), '')
})

/** Describes seven signers that all report these costs of the root signers. Signer 0 reports the `late` ones. */
function describeCosts(rootUsage: object[], { late = [] as number[], down = [] as number[] } = {}): string {
  const numbers = [0, 1, 2, 3, 4, 5, 6]
  const suspicion = late.map((signer) => {
    return { signer, kind: 'late', reason: 'late', count: 1, since: '', last: '', ageMs: 0, batchIds: [] } as const
  })
  const faults = mergeFaultReports([], [{ by: 'signer 0', suspicion, decisions: 0, missing: [] }], {
    maxByzantine: 2,
    silent: [],
  })
  const voters = { n: 7, quorum: 5, states: down.map((signer) => [signer, 'down'] as const) }
  const reports = numbers.map((by) => ({ by, numbers, rootUsage }))
  const disruption = mergeDisruption(reports, 2, voters, delayingIn(faults))
  return [...disruptionLines({ disruption, evidence: [] }, ''), ...disruption.costs.map(costText)].join('\n')
}

const SLOW_ROOT = { signer: 3, heldBackFor: 'hold-up', isShrunk: true, holdUpMs: 20_000, recentHoldUpMs: 19_000 }

test('a signer that alone has made the others wait for long is named, as a cost and not as a fault', () => {
  const text = describeCosts([SLOW_ROOT, { signer: 0, recentHoldUpMs: 4000, storedBytes: 9000 }], { late: [3] })
  assert.match(text, /batches of signer 3, because the other .* wait for them.*\n.*no proof/)
  assert.match(text, '20 s of waiting by others, held back')
})

test('no signer is named for a wait that load, another signer or one accident may have caused', () => {
  const texts = {
    'another signer is late': describeCosts([SLOW_ROOT], { late: [5] }),
    'another signer is down': describeCosts([SLOW_ROOT], { down: [5] }),
    'it has most of the load': describeCosts([{ ...SLOW_ROOT, storedBytes: 9000 }]),
    'others were slow too': describeCosts([SLOW_ROOT, { signer: 0, recentHoldUpMs: 10_000 }]),
    'the wait was short': describeCosts([{ ...SLOW_ROOT, recentHoldUpMs: 4250 }]),
    'the nodes do not say how recent it is': describeCosts([{ ...SLOW_ROOT, recentHoldUpMs: undefined }]),
    'its transactions wait': describeCosts([{ ...SLOW_ROOT, heldBackFor: 'work' }]),
    'its batches wait': describeCosts([{ ...SLOW_ROOT, heldBackFor: 'memory' }]),
  }
  for (const [cause, text] of Object.entries(texts)) {
    assert.match(text, /^Some batches are held back/, cause)
    assert.not.match(text, /signer \d|, held back|Shutting/, cause)
  }
})

test('a signer that alone sees another late is not named, because it may be the victim, but its cost is shown', () => {
  const text = describeCosts([{ ...SLOW_ROOT, signer: 0 }], { late: [5] })
  assert.match(text, /^Some batches are held back.*\n.*20 s of waiting by others$/)
})

test('one signer can say that it holds itself back, but not that another is held back', () => {
  const status = { rootUsage: [{ signer: 0, heldBackFor: 'disk' }] }
  assert.match(describe(status), /^Signer 0 reports holding back the batches of signer 0, because .* nearly full/)
  assert.is(describe({}, status), '')
  assert.is(describe({ rootUsage: [{ signer: 0, heldBackFor: 'constructor' }] }), '')
})

test('an honest report of load does not confirm a liar’s report of a full disk', () => {
  const holding = (heldBackFor: string) => ({ rootUsage: [{ signer: 0, heldBackFor }] })
  for (const reason of ['work', 'memory']) assert.is(describe({}, holding(reason), holding('disk')), '')
})

test('a turn of the rota names no cause', () => {
  const status = { backstop: { stall, ignored: [{ signer: 2, reason: 'rota' }] } }
  assert.match(describe(status, status), /cause unknown.*\n.*ignoring signer 2 .*nothing against it/)
})

test('malformed reports are left out', () => {
  const orders = [null, { signer: 'length' }, { signer: 9 }, { signer: 1, isSkipped: true, until: { toString: 1 } }]
  for (const value of [null, 1, 'text', [], {}, orders]) {
    const status = { backstop: { stall: value, suspects: value, orders: value }, rootUsage: value }
    assert.is(describe(status, status, { backstop: value }), '')
  }
})

test.run()
