/**
 * Checks the result certificates of a simulated run (invariants C1 to C3). It assumes that the
 * Byzantine signers sign anything, so it also finds certificates that nobody has assembled.
 */
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { ResultHistory, Violation } from './history-of-simulated-run.js'

/** Returns the violations of the result protocol's invariants. */
export function resultViolations(history: ResultHistory): Violation[] {
  const as = (id: Violation['id']) => (text: string) => ({ id, text })
  return [
    ...contradictions(history).map(as('C1')),
    ...history.invalidProofs.map(as('C2')),
    ...[...history.diverged].map((node) => `honest node ${node} thinks that it has diverged`).map(as('C3')),
    ...history.needlessFailures.map(as('L1')),
  ]
}

function contradictions({ shares, honestSharesNeeded, finalDigests }: ResultHistory): string[] {
  const signers = new Map<string, Set<number>>()
  const certifiable = new Map<string, Set<Id>>()
  for (const { signer, epoch, subject, digest } of shares) {
    const { size } = getOrAdd(signers, `${epoch} ${digest} ${subject}`, () => new Set()).add(signer)
    if (size >= (honestSharesNeeded.get(epoch) ?? 1)) getOrAdd(certifiable, subject, () => new Set()).add(digest)
  }
  return [...certifiable].flatMap(([subject, digests]) => {
    if (digests.size > 1) return [`${digests.size} different results can be certified for ${subject}`]
    return [...finalDigests(subject)]
      .filter(([, digest]) => !digests.has(digest))
      .map(([node]) => `node ${node} has other results than those that can be certified for ${subject}`)
  })
}
