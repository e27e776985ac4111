/** A stall, a suspect or a cost is shown only if an honest signer must be among its reporters. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { costText, disruptionLines } from '../../../src/lib/inspect/faults/describe-disruption.js'
import { mergeDisruption } from '../../../src/lib/inspect/faults/disruption.js'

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

test('two reports name a suspect by its number, and one of them cannot inflate the facts', () => {
  const text = describe(accusing(3, 40), accusing(3, 9999))
  assert.match(text, /40 overdue batches of signer 7.*musig cluster ignore 7/)
  assert.not.match(text, 'cause unknown')
})

test('costly batches at signers of an earlier release are listed, but the warning names nobody', () => {
  const status = { rootUsage: [{ signer: 1, isShrunk: true, workMs: 40_000, storedBytes: 0 }] }
  assert.match(describe(status, status), 'Some batches are held back')
  assert.not.match(describe(status, status), /signer \d/)
  const reports = [0, 1].map((by) => ({ ...status, by, numbers: [0, 1] }))
  assert.equal(mergeDisruption(reports, 1).costs.map(costText), ['40 s of execution, 0.0 MiB of records, held back'])
})

test('a debt that has not lasted causes no warning', () => {
  const status = { rootUsage: [{ signer: 1, isShrunk: true, heldBackFor: null, workMs: 900 }] }
  assert.is(describe(status, status), '')
})

test('a held-back signer is named with the reason, as a cost and not as a fault', () => {
  const status = { rootUsage: [{ signer: 3, heldBackFor: 'hold-up', holdUpMs: 9000 }] }
  assert.match(describe(status, status), /batches of signer 7, because the other .* wait for them.*\n.*no proof/)
  const reports = [0, 1].map((by) => ({ ...status, by, numbers: [0, 1, 2, 3] }))
  assert.match(mergeDisruption(reports, 1).costs.map(costText).join(), '9 s of waiting by others, held back')
})

test('one signer can say that it holds itself back, but not that another is held back', () => {
  const status = { rootUsage: [{ signer: 0, heldBackFor: 'disk' }] }
  assert.match(describe(status), /^Signer 0 reports holding back the batches of signer 0, because .* nearly full/)
  assert.is(describe({}, status), '')
  assert.is(describe({ rootUsage: [{ signer: 0, heldBackFor: 'constructor' }] }), '')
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
