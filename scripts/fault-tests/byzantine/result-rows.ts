/** Formats the results of attacks as table rows, and checks each row for violated guarantees. */
import { ATTACK_DESCRIPTIONS, ATTACK_NAMES, type AttackName } from '../../../src/lib/byzantine/attack-catalog.js'
import type { Row } from './attack-run.js'
import { MEASURED_STRATEGIES, NO_ATTACK } from './strategies.js'

/** The heading of the table. */
export const HEADING =
  '| Strategy | What the Byzantine signer does | Provable | Detected | Proved faulty | Time to detection | Latency p50 | Latency p95 |\n|---|---|---|---|---|---|---|---|'

/** Adds a plain explanation to a suspicion that only names a protocol phase. */
function explain(reason: string): string {
  if (reason === 'late in 1b') return 'late vote (`late in 1b`)'
  if (reason === 'late in 3a') return 'late accept (`late in 3a`)'
  return reason
}

/** Formats one result as a Markdown table row. */
export function formatRow(row: Row): string {
  const { lie, p50, p95, evidence, suspicion, namedAfter, named, liars, turns, heldAfter } = row
  const does = ATTACK_NAMES.includes(lie as AttackName) ? ATTACK_DESCRIPTIONS[lie as AttackName] : '–'
  const { provable = '' } = MEASURED_STRATEGIES[lie] ?? {}
  const seen =
    [
      ...evidence.map((kind) => `evidence: ${kind}`),
      ...suspicion.slice(0, 2).map((reason) => `suspicion: ${explain(reason)}`),
    ].join('; ') || '–'
  // Rows saved by an older version of this script have no `heldAfter`.
  const held = typeof heldAfter === 'number' ? ` (signers had the evidence after ${heldAfter.toFixed(1)} s)` : ''
  const after = namedAfter === null ? '–' : `${namedAfter.toFixed(1)} s${held}`
  const hadTurns = turns
    ? `; batches that each attacker could use: ${turns.map(({ count }) => (count === 0 ? 'none' : (count ?? '?'))).join(', ')}`
    : ''
  const count = liars === 0 ? '–' : `${named} of ${liars} proved faulty${hadTurns}`
  return `| ${lie === NO_ATTACK ? 'no attack' : `\`${lie}\``} | ${does} | ${provable} | ${seen} | ${count} | ${after} | ${p50} ms | ${p95} ms |`
}

/** Describes each expectation that a result violates. Returns an empty list if there is none. */
export function findViolations({ lie, agree, slandered, named, liars, namedAfter, turns }: Row): string[] {
  const { always } = MEASURED_STRATEGIES[lie] ?? {}
  const idle = (turns ?? []).filter(({ count }) => count === 0)
  return [
    ...(agree ? [] : ['honest signers do not agree']),
    ...(slandered ? ['evidence accuses an honest signer'] : []),
    ...(always ? idle.map(({ liar }) => `Byzantine signer ${liar} had no opportunity to attack`) : []),
    ...(always && named < liars ? [`only ${named} of ${liars} Byzantine signers were proved faulty`] : []),
    ...(always && named === liars && (namedAfter ?? 0) > 10
      ? [`the last Byzantine signer was proved faulty after ${namedAfter?.toFixed(1)} s, not within 10 s`]
      : []),
  ]
}
