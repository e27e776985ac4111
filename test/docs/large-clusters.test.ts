// runs in CI
/** The commands in docs/reference/large-clusters.md print the tables that the page shows. */
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { longTest } from '../long-run.js'
import { blocksOf, pageText, runShell } from './shell-examples.js'

const CLONE = fileURLToPath(new URL('../..', import.meta.url))
const MUSIG = 'musig() { node "$CLONE/bin/run.js" "$@"; }\n'
const sections = pageText('reference/large-clusters.md').split(/^#+ /m)

function checkTables(heading: string): void {
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? ''
  const [commands, tables] = [blocksOf(section, 'sh'), blocksOf(section, 'text')]
  assert.ok(tables.length > 0 && tables.length === commands.length, 'each command has its table')
  const output = runShell(MUSIG + commands.join(''), CLONE, { CLONE })
  for (const table of tables)
    assert.ok(output.includes(table), `this table is stale:\n${table}\nCopy it from:\n${output}`)
}

test('the cost of one batch', () => checkTables('The cost of one batch'))

longTest('wide-area networks', () => checkTables('Wide-area networks'))

test.run()
