/** Puts a batch's ordering score, and the thresholds that it must reach, into words. */

/** The votes on a batch: `agreeing` of the `counted` ones agree on its most disputed pair. */
export interface Agreement {
  readonly agreeing: number
  readonly counted: number
  readonly n: number
}

/**
 * Says how many of the counted votes agree. Counting stops as soon as the votes decide the batch,
 * so the other signers' votes do not count against it.
 */
export function agreementText({ agreeing, counted, n }: Agreement, path: string | null): string {
  const votes = `${counted}${counted < n ? ' counted' : ''} votes`
  const all = counted === 1 ? 'the only vote agrees' : `all ${votes} agree`
  const agreement = agreeing === counted ? all : `${agreeing} of ${votes} agree`
  const rest = n - counted
  const others = `${agreement}, and ${rest} ${rest === 1 ? 'was' : 'were'}`
  if (rest > 0 && path === 'fast') return `${others} not needed`
  return rest > 0 && path === 'slow' && agreeing === counted ? `${others} not counted` : agreement
}

/** Names the quorum, and the fast quorum if that differs. */
export function thresholdsText({
  quorum,
  fastQuorum = quorum,
}: {
  quorum: number
  fastQuorum?: number | undefined
}): string {
  return `quorum ${quorum}${fastQuorum > quorum ? `, fast quorum ${fastQuorum}` : ''}`
}

/** Names what follows the votes on the slow path. */
export function slowRoundsText({ hasLockRound }: { hasLockRound?: boolean | undefined }): string {
  return hasLockRound ? 'the lock round and phase 3' : 'phase 3'
}
