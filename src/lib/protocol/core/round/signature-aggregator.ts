/**
 * Aggregates the votes or accepts for one batch on their way up the tree of signers
 * (protocol/ballot-0.md, *Ballot 0*). It tracks the collected signature shares, the signers that
 * have not responded, and the shares already sent to each requester. Shares are stored as received,
 * so that they can be resent separately if their aggregate is invalid or counts a signer twice.
 */
import { type Bitmap, countBits, emptyBitmap, includesAll, overlaps, unionOf } from '../../../base/bitmap.js'
import type { Bls } from '../../../base/bls/backend.js'
import { type MultiSignature, mergeMultiSignatures, signersOf } from '../../../base/bls/multi-signature.js'

/** A multi-signature as received from one signer, possibly covering that signer's whole subtree. */
export interface SignatureShare {
  from: number
  signers: Bitmap
  signature: MultiSignature
}

export class SignatureAggregator {
  shares: readonly SignatureShare[] = []
  /** The signers covered by the collected shares. */
  gathered: Bitmap
  /** The signers that were sent a request and have not responded. */
  readonly awaiting = new Set<number>()
  /** Root signer only: whether a share was invalid, so that later ones are verified on arrival. */
  hasInvalidShare = false
  /** Root signer only: the invalid aggregates whose parts have not arrived, by their senders. */
  readonly invalidAggregates = new Map<number, SignatureShare>()
  /** Root signer only: whether the aggregate of the shares is being verified. */
  isVerifying = false
  /** Root signer only: the signers that were asked for the parts of a dropped share. */
  readonly askedForParts = new Set<number>()
  /** Root signer only: whether the missing signers were asked directly, or are about to be. */
  asksDirectly = false
  /** The requested signers that have not responded, each with the time at which it is slow. */
  readonly dueAt = new Map<number, number>()
  /** In a deep tree, the time from which the wait for each requested signer is not measured yet. */
  readonly unmeasuredSince = new Map<number, number>()
  /** Whether the phase takes so long that the awaited signers are asked whether they run. */
  isLate = false
  /** The signers that have not responded to that question, each with the time at which it left. */
  readonly askedAt = new Map<number, number>()
  /**
   * The signers above this signer in the aggregation tree that have requested signature shares.
   * Each entry records which shares the requester has already been sent.
   */
  readonly #requesters = new Map<number, { sent: Bitmap; hasResponded: boolean }>()
  /**
   * Whether this signer has sent its first response up the aggregation tree. After that, further
   * signature shares are forwarded as soon as they arrive.
   */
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

  /**
   * Registers a signer higher up in the aggregation tree that has requested signature shares. If
   * the same signer asks again, all shares are resent.
   */
  addRequester(signer: number): void {
    this.#requesters.set(signer, { sent: emptyBitmap(this.n), hasResponded: false })
  }

  /**
   * Adds a signature share. Returns `overlap` if the share covers both new signers and signers that
   * a stored share already covers, so that the two shares cannot be aggregated. The caller must
   * then ask the sender for the separate signatures in the new share.
   */
  add(from: number, signature: MultiSignature): 'added' | 'known' | 'overlap' {
    const signers = signersOf(signature)
    if (includesAll(this.gathered, signers)) return 'known'
    let kept = this.shares
    if (overlaps(this.gathered, signers)) {
      const inside = this.shares.filter((share) => includesAll(signers, share.signers))
      kept = this.shares.filter((share) => !includesAll(signers, share.signers))
      const sent = [...this.#requesters.values()].some((requester) => overlaps(requester.sent, signers))
      if (inside.length === 0 || sent || kept.some((share) => overlaps(share.signers, signers))) return 'overlap'
    }
    this.#keep([...kept, { from, signers, signature }])
    return 'added'
  }

  #keep(shares: readonly SignatureShare[]): void {
    this.shares = shares
    this.gathered = shares.reduce((all, share) => unionOf(all, share.signers), emptyBitmap(this.n))
  }

  /** Removes an invalid share. */
  drop(bad: SignatureShare): void {
    this.#keep(this.shares.filter((share) => share !== bad))
  }

  /**
   * Aggregates the shares into one multi-signature. Returns undefined if there are no shares or one
   * of them is malformed.
   */
  merged(shares = this.shares): MultiSignature | undefined {
    const signatures = shares.map(({ signature }) => signature)
    return mergeMultiSignatures(this.bls, signatures)
  }

  /** Returns the requesters that have had no response, and marks them as answered. */
  takeUnanswered(): number[] {
    const unanswered = [...this.#requesters].filter(([, known]) => !known.hasResponded)
    for (const [, known] of unanswered) known.hasResponded = true
    return unanswered.map(([requester]) => requester)
  }

  /**
   * Yields a response for each requester: the aggregate of the signature shares that the requester
   * has not been sent yet. If a malformed share prevents their aggregation, each share is a response
   * of its own (RELAY-15). `first` is true for the first response to a requester.
   */
  *takeResponses(): Generator<{ requester: number; signature: MultiSignature | undefined; first: boolean }> {
    for (const [requester, known] of this.#requesters) {
      const unsent = this.shares.filter((share) => !overlaps(share.signers, known.sent))
      const merged = this.merged(unsent)
      for (const signature of merged || unsent.length === 0 ? [merged] : unsent.map((share) => share.signature)) {
        const first = !known.hasResponded
        if (signature) known.sent = unionOf(known.sent, signersOf(signature))
        known.hasResponded = true
        yield { requester, signature, first }
      }
    }
  }
}
