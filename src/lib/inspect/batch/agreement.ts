/** Puts a batch's ordering score into words. */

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
  return rest > 0 && path === 'fast' ? `${agreement}, and ${rest} ${rest === 1 ? 'was' : 'were'} not needed` : agreement
}
