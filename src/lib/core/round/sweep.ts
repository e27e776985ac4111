/**
 * The answers of one phase on their way up the tree (protocol.md, *Ballot 0*): the shares that a
 * signer gathered, who is still awaited, and what was sent to whom. Shares are kept apart as they
 * came, so that they can be given out one by one when they overlap or one is bad.
 */
import { type Bitmap, countBits, emptyBitmap, includesAll, overlaps, unionOf } from '../../base/bitmap.js'
import type { Bls } from '../../bls/backend.js'
import { type MultiSignature, mergeMultiSignatures, signersOf } from '../../bls/multi-signature.js'

/** A multi-signature as it came from one signer. */
export interface SweepShare {
  from: number
  signers: Bitmap
  signature: MultiSignature
}

export class Sweep {
  shares: readonly SweepShare[] = []
  /** All signers whose shares are here. */
  gathered: Bitmap
  /** Signers that were asked and have not answered. */
  readonly awaiting = new Set<number>()
  /** The signers that asked, with the signers whose shares they were sent. */
  readonly #askers = new Map<number, { sent: Bitmap; answered: boolean }>()
  /** Whether the first answer went up; after it shares go up as they come. */
  flushed = false

  constructor(
    private readonly n: number,
    private readonly bls: Bls,
  ) {
    this.gathered = emptyBitmap(n)
  }

  get count(): number {
    return countBits(this.gathered)
  }

  /** Remembers a signer that asked. If it asks again it is sent everything again. */
  askedBy(signer: number): void {
    this.#askers.set(signer, { sent: emptyBitmap(this.n), answered: false })
  }

  /**
   * Adds a share. `overlap`: some of its signers are in other shares and some are new, so its parts
   * must be asked for.
   */
  add(from: number, signature: MultiSignature): 'added' | 'known' | 'overlap' {
    const signers = signersOf(signature)
    if (includesAll(this.gathered, signers)) return 'known'
    let kept = this.shares
    if (overlaps(this.gathered, signers)) {
      const inside = this.shares.filter((share) => includesAll(signers, share.signers))
      kept = this.shares.filter((share) => !includesAll(signers, share.signers))
      const sent = [...this.#askers.values()].some((asker) => overlaps(asker.sent, signers))
      if (inside.length === 0 || sent || kept.some((share) => overlaps(share.signers, signers))) return 'overlap'
    }
    this.#keep([...kept, { from, signers, signature }])
    return 'added'
  }

  #keep(shares: readonly SweepShare[]): void {
    this.shares = shares
    this.gathered = shares.reduce((all, share) => unionOf(all, share.signers), emptyBitmap(this.n))
  }

  /** Removes a bad share. */
  drop(bad: SweepShare): void {
    this.#keep(this.shares.filter((share) => share !== bad))
  }

  /** The shares as one multi-signature. Undefined if there are none, or one has malformed bytes. */
  merged(shares = this.shares): MultiSignature | undefined {
    const signatures = shares.map(({ signature }) => signature)
    return mergeMultiSignatures(this.bls, signatures)
  }

  /**
   * For each signer that asked, the shares that it was not sent yet, as one multi-signature.
   * `first`: it had no answer before.
   */
  *answers(): Generator<{ asker: number; signature: MultiSignature | undefined; first: boolean }> {
    for (const [asker, known] of this.#askers) {
      const signature = this.merged(this.shares.filter((share) => !overlaps(share.signers, known.sent)))
      const first = !known.answered
      if (signature) known.sent = unionOf(known.sent, signersOf(signature))
      known.answered = true
      yield { asker, signature, first }
    }
  }
}
