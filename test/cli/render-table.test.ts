/** Long tables, such as the report of an import whose rows have all failed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { renderTable } from '../../src/lib/cli/render-table.js'
import { countSteps } from '../count-steps.js'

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

test.run()
