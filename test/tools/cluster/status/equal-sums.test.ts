/** Transactions whose ids were chosen for their XOR do not make equal state machines diverge. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256OfText } from '../../../../src/lib/base/hash.js'
import type { HistoryResponse } from '../../../../src/lib/protocol/contract/state.js'
import { compareMachines } from '../../../../src/lib/tools/cluster/status/state-machine-divergence.js'

/** Each hex digit stands for the id that repeats it. The state is the set of these digits. */
function historyOf(unlisted: string, listed: string, salt = ''): HistoryResponse {
  const stateAfter = (count: number) => {
    const digits = [...unlisted, ...listed.slice(0, count)].sort()
    const sum = digits.reduce((all, digit) => all ^ Number.parseInt(digit, 16), 0)
    return { sum: sum.toString(16).repeat(64), digest: sha256OfText(salt + digits.join()) }
  }
  const transactions = [...listed].map((digit, i) => {
    const id = digit.repeat(64)
    return { txId: id, batchId: id, index: 0, order: '', receipt: '', digest: stateAfter(i + 1).digest }
  })
  return { name: 'set', isWhole: unlisted === '', before: stateAfter(0), transactions, now: stateAfter(listed.length) }
}

const differing = (...histories: HistoryResponse[]) =>
  compareMachines(histories.map((history, signer) => ({ node: { signer }, history }))).differing.length

test('ids that cancel out, or two halves with the same XOR, are no divergence', () => {
  assert.is(differing(historyOf('', '1238'), historyOf('', '1238')), 0)
  assert.is(differing(historyOf('', '1238'), historyOf('123', '8')), 0)
  assert.is(differing(historyOf('', '12478'), historyOf('', '47128')), 0)
})

test('a divergence is found beside such ids', () => {
  assert.is(differing(historyOf('', '12478'), historyOf('', '47128', 'other')), 2)
})

test.run()
