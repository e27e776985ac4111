/**
 * Writes the tables of attack strategies and forgeries in docs/simulator.md from their catalogs.
 *
 *   node --import tsx scripts/generators/strategy-tables.ts
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { present } from '../../src/lib/base/errors.js'
import { ATTACK_DESCRIPTIONS, ATTACK_NAMES } from '../../src/lib/byzantine/attack-catalog.js'
import { FORGERY_DESCRIPTIONS, FORGERY_NAMES } from '../../src/lib/byzantine/forgery-catalog.js'
import { MEASURED_STRATEGIES } from '../fault-tests/byzantine/strategies.js'

const STRATEGY_HEADER = '| Strategy | What the Byzantine signer does | Provable |\n|---|---|---|\n'
const FORGERY_HEADER = '| Strategy | What the Byzantine signer does |\n|---|---|\n'

function replaceRows(page: string, header: string, rows: string[]): string {
  const start = page.indexOf(header)
  if (start < 0) throw new Error(`docs/simulator.md needs a table with this header:\n${header}`)
  return page.slice(0, start) + header + rows.join('\n') + page.slice(page.indexOf('\n\n', start))
}

/** Returns the page with the current rows in both tables. */
export function withStrategyTables(page: string): string {
  const strategies = ATTACK_NAMES.map((name) => {
    const { provable } = present(MEASURED_STRATEGIES[name], `the traits of ${name}`)
    return `| \`${name}\` | ${ATTACK_DESCRIPTIONS[name]} | ${provable} |`
  })
  const forgeries = FORGERY_NAMES.map((name) => `| \`${name}\` | ${FORGERY_DESCRIPTIONS[name]} |`)
  return replaceRows(replaceRows(page, STRATEGY_HEADER, strategies), FORGERY_HEADER, forgeries)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const path = new URL('../../docs/simulator.md', import.meta.url)
  writeFileSync(path, withStrategyTables(readFileSync(path, 'utf8')))
}
