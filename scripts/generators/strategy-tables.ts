/**
 * Writes the tables of attack strategies and forgeries in docs/simulator.md from their catalogs.
 *
 *   node --import tsx scripts/generators/strategy-tables.ts
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { present } from '../../src/lib/base/errors.js'
import { ATTACK_DESCRIPTIONS, ATTACK_NAMES } from '../../src/lib/protocol/attacks/attack-catalog.js'
import { FORGERY_DESCRIPTIONS, FORGERY_NAMES } from '../../src/lib/protocol/attacks/forgery-catalog.js'

/** Whether each strategy leaves evidence. */
const PROVABLE: Readonly<Record<string, string>> = {
  silent: 'no',
  withhold: 'no',
  equivocate: 'yes',
  flip: 'yes',
  invent: 'if two of its votes contradict each other',
  boast: 'if it signs two different votes on one batch',
  'bad-share': 'no',
  'lie-subtree': 'no',
  'two-faced-initiator': 'yes',
  'half-proposal': 'no',
  'two-faced-root': 'if the sets of votes lead to different proposals',
  censor: 'no',
  'withheld-certificate': 'no',
  'certificate-to-one': 'no',
  'unjustified-order': 'yes, once it proposes an order',
  'false-blockers': 'no',
  'hidden-accepts': 'if it signs an accept and a later promise for the same batch',
  'pre-empt': 'no',
  replay: 'no, because the messages are authentic',
  'mislead-peers': 'no',
  'replay-any': 'no',
  flood: 'if a signer receives two of its batches with one sequence number',
  'obstruct-closing': 'if it copies a reconfiguration under a sequence number that it uses again',
  'false-time': 'if it proposes a verdict that does not follow from the votes',
  'false-reports': 'if a signer receives two of its reports with one number',
  'unfair-root': 'no',
  'censor-client': 'no',
  'front-run': 'no',
  twin: 'if the two instances sign different statements',
  collude: 'if the additional strategy is provable',
  split: 'if the attackers get as far as signing contradictory statements',
}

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
    const provable = present(PROVABLE[name], `whether ${name} is provable`)
    return `| \`${name}\` | ${ATTACK_DESCRIPTIONS[name]} | ${provable} |`
  })
  const forgeries = FORGERY_NAMES.map((name) => `| \`${name}\` | ${FORGERY_DESCRIPTIONS[name]} |`)
  return replaceRows(replaceRows(page, STRATEGY_HEADER, strategies), FORGERY_HEADER, forgeries)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const path = new URL('../../docs/simulator.md', import.meta.url)
  writeFileSync(path, withStrategyTables(readFileSync(path, 'utf8')))
}
