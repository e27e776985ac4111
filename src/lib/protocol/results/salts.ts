/**
 * Keeps a user's proof from revealing the other subjects of its certificate (protocol/results.md,
 * *Proofs for users*). A proof holds the hashes of the parts that it omits, and whoever has the hash
 * of a balance can try every amount. A *salt* is the value of a random key that does not exist.
 */
import { MAX_SUBJECTS, type Subject } from '../model/result-messages.js'
import type { Audience, ResultHost } from './result-host.js'
import { type Subtree, subjectName, valueSubtree } from './subjects.js'

export const MAX_SALTED_SUBJECTS = MAX_SUBJECTS / 2

/** Whether a user would get a proof that omits subjects which it may not know. */
export function needsSalts(calls: readonly { audience: Audience }[]): boolean {
  const first = calls[0]?.audience
  if (first === 'users' || calls.some(({ audience }) => audience !== first)) return true
  return first === 'user' && calls.length > 1
}

/**
 * Puts a salt after each subject. The tree pairs neighbours, so every hash above a subject then
 * depends on its salt. `salts` has the subtrees by name. Returns undefined if the host has no salts.
 */
export function addSalts(
  host: ResultHost,
  unsalted: readonly Subject[],
): { subjects: Subject[]; salts: Map<string, Subtree> } | undefined {
  const facts = host.newSalts?.(unsalted.length)
  if (!facts) return undefined
  const subjects: Subject[] = []
  const salts = new Map<string, Subtree>()
  for (const [i, fact] of facts.entries()) {
    const { valueHash: _, ...salt } = fact
    subjects.push(unsalted[i] as Subject, salt)
    salts.set(subjectName(salt), valueSubtree(fact))
  }
  return { subjects, salts }
}
