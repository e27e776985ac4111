/** Describes how many signers of a cluster may be down, and how many may be Byzantine. */

/** The fault bounds that follow from a manifest. `deltaMs` is 0 if the synchrony guard is off. */
interface Bounds {
  readonly n: number
  readonly crashBound: number
  readonly asyncByzantineBound: number
  readonly syncByzantineBound: number
  readonly deltaMs: number
}

/**
 * Describes the fault bounds in one line, such as `1 of 5 signers may be down; 2 may be Byzantine
 * while messages take under 50 ms, otherwise none`.
 */
export function boundsText({ n, crashBound, asyncByzantineBound, syncByzantineBound, deltaMs }: Bounds): string {
  const down =
    crashBound > 0
      ? `${crashBound} of ${n} signers may be down`
      : n === 1
        ? 'The only signer must run'
        : `All ${n} signers must run`
  const always = asyncByzantineBound || 'none'
  if (deltaMs === 0 || syncByzantineBound === asyncByzantineBound) return `${down}; ${always} may be Byzantine`
  return `${down}; ${syncByzantineBound} may be Byzantine while messages take under ${deltaMs} ms, otherwise ${always}`
}
