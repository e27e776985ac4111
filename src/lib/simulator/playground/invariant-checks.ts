/**
 * Runs the simulator's invariant checks on the current state of a run, and groups the results under
 * plain names for the play page.
 */

import type { History, Violation } from '../history-of-simulated-run.js'
import { findViolations } from '../invariant-checkers.js'
import type { Session } from './interactive-session.js'

/**
 * A group of invariants. `broken` describes the violations, and is empty if all invariants hold.
 */
export interface Check {
  readonly name: string
  readonly broken: readonly string[]
}

const GROUPS: readonly { name: string; ids: readonly Violation['id'][] }[] = [
  { name: 'Honest signers agree on the order', ids: ['A1', 'A2', 'O1', 'O2', 'R1', 'E1'] },
  { name: 'Decisions are never lost', ids: ['D1', 'D2', 'I1'] },
  { name: 'No honest signer is accused', ids: ['K2'] },
]

/**
 * Checks a run in progress. Liveness (L1) is not checked, because it can be judged only after the
 * run has ended.
 */
export function checksOf({ watcher, bug }: Session, history: History): Check[] {
  const violations = findViolations({ ...history, isProgressRequired: false, accusations: watcher.accusations })
  return [
    ...GROUPS.map(({ name, ids }) => ({
      name,
      broken: violations.filter(({ id }) => ids.includes(id)).map(({ text }) => watcher.names.replaceIds(text)),
    })),
    ...(bug === undefined ? [] : [{ name: 'No signer throws an error', broken: [bug] }]),
  ]
}
