/** The warning of a command whose result rests on the state of a node that is cut off. */

const STALE_WARNING_MS = 3_000

/** Returns undefined if the state is recent. */
export function staleStateWarning(subject: string, ageMs: number | null): string | undefined {
  const cause = 'the node that responded cannot reach enough signers'
  if (ageMs === null) return `${subject} may be out of date: ${cause}, or is too old to report the age of its state`
  return ageMs > STALE_WARNING_MS ? `${subject} may be ${Math.round(ageMs / 1000)} s old: ${cause}` : undefined
}
