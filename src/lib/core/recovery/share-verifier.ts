/**
 * Verifies single TIMEOUT, PROMISE and ACCEPT signatures for a coordinator (protocol/recovery.md,
 * *Verifying signatures*). The coordinator verifies the sum of such shares, and needs this file
 * only after a sum has failed. No share is verified twice, and a signer can make a sum fail only
 * once, because its later shares are verified when they arrive.
 */
import { type Id, toHex } from '../../base/bytes.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Describes the shares of one kind for one batch. */
export interface ShareKind<T> {
  batchId: Id
  /** The reason for which the signer of an invalid share is suspected. */
  suspicion: string
  /** Returns each signature of a share, with the digest that it must sign. */
  signaturesOf(share: T): { message: Uint8Array; signature: Uint8Array }[]
}

export class ShareVerifier {
  /** The signers that have sent an invalid share. */
  readonly #distrusted = new Set<number>()
  /** The shares that were found valid, each with its signer and the digests that it signs. */
  readonly #verified = new WeakMap<object, string>()

  constructor(private readonly ctx: SignerContext) {}

  /** Whether a share that has just arrived may be kept. */
  mayKeep<T extends object>(signer: number, share: T, kind: ShareKind<T>): boolean {
    return !this.#distrusted.has(signer) || this.#verify(signer, share, kind)
  }

  /** Removes the invalid shares from a map by signer. Returns true if there were any. */
  dropInvalid<T extends object>(shares: Map<number, T>, kind: ShareKind<T>): boolean {
    const before = shares.size
    for (const [signer, share] of shares) if (!this.#verify(signer, share, kind)) shares.delete(signer)
    return shares.size < before
  }

  #verify<T extends object>(signer: number, share: T, kind: ShareKind<T>): boolean {
    const { crypto, manifest } = this.ctx
    const publicKeys = [manifest.signers[signer]?.publicKey ?? new Uint8Array()]
    const items = kind.signaturesOf(share).map((signed) => ({ ...signed, publicKeys }))
    const claim = [signer, ...items.map(({ message }) => toHex(message))].join()
    if (this.#verified.get(share) === claim) return true
    if (crypto.bls.verifyAll(items)) {
      this.#verified.set(share, claim)
      return true
    }
    this.#distrusted.add(signer)
    this.ctx.suspect(signer, kind.suspicion, kind.batchId)
    return false
  }
}
