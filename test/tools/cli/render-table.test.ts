/** Long tables, such as the report of an import whose rows have all failed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NARROW, TRANSACTION_COLUMNS, transactionCells } from '../../../src/lib/inspect/report/format-transaction.js'
import { renderTable } from '../../../src/lib/tools/cli/render-table.js'
import { countSteps } from '../../count-steps.js'

const render = (length: number) =>
  renderTable(
    ['n', 'outcome'],
    Array.from({ length }, (_, i) => [i, 'failed']),
    { plain: true },
  )

test('the work grows linearly with the rows, and all rows share their column widths', () => {
  const [few, many] = [countSteps(() => render(100)), countSteps(() => render(400))]
  assert.ok(many < 6 * few, `${few} and ${many} steps`)
  const lines = render(101).split('\n')
  assert.equal([lines.length, lines[1], lines.at(-1)], [102, '  0  failed', '100  failed'])
})

test('a narrow table cuts and then drops the receipt, and keeps the score and whole titles', () => {
  const row = ['ab12cd34', 'acct:alice 3, acct:bob 1', 'slow', '74 %', '1a 1b 2 3a 3b', 120, 'x'.repeat(44)]
  const titlesAt = (width: number) => {
    const lines = renderTable(TRANSACTION_COLUMNS, [row], { ...NARROW, plain: false, width }).split('\n')
    assert.ok(lines.every((line) => line.length <= width))
    return lines[0]?.split(/ +/)
  }
  assert.equal(titlesAt(80), ['transaction', 'position', 'path', 'score', 'ms', 'outcome'])
  assert.equal(titlesAt(44), ['transaction', 'position', 'path', 'score', 'ms'])
  const cut = renderTable(['a longer title'], [['x'.repeat(30)]], { plain: false, width: 14, cut: ['a longer title'] })
  assert.match(cut, /^a longer title\n/)
})

test('a result for which there is no room is called done, and a failure is not', () => {
  const decided = { batchId: null, index: 0, status: 'executed', path: 'fast', ballot: 0, score: 1, votes: 4 } as const
  const position = { 'acct:carol': 3, 'acct:charlie': 3 }
  const rows = [
    { ok: true, result: { balances: { carol: 95, charlie: 105 } } } as const,
    { ok: false, reason: 'no money' } as const,
  ].map((receipt) =>
    transactionCells({ ...decided, txId: 'ab'.repeat(32), position, receipt, latencyMs: 31, phases: {} }),
  )
  const at = (width: number, plain = false) => renderTable(TRANSACTION_COLUMNS, rows, { ...NARROW, plain, width })
  assert.match(at(72), / done\n.* failed:/)
  for (const table of [at(120), at(72, true)]) assert.match(table, '{"balances":{"carol":95,"charlie":105}}')
})

test.run()
