/**
 * Crypto for signers that share a process: each signature is verified only once for all of them.
 * That is safe, because a verdict depends on the bytes alone.
 */
import { type Id, together, toHex, utf8 } from '../base/bytes.js'
import { sha256Id } from '../base/hash.js'
import type { Crypto, SignedBy } from './backend.js'

/** The number of remembered verdicts, enough for everything that is under way at a time. */
const KEPT = 16_384

/**
 * Takes verdicts that were found elsewhere, on aggregates and on signatures of single link or
 * client keys.
 */
export interface Verdicts {
  verified(parts: readonly SignedBy[], signature: Uint8Array, holds: boolean): void
  ownVerified(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array, holds: boolean): void
  /** Whether the verdict on a signature of a link or client key is known. */
  isOwnKnown(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean
}

/** Answers each question once and remembers the latest answers. */
class Answers {
  readonly #answers = new Map<Id, boolean>()
  /** One iterator for good: a new one would first pass the places of all deleted answers. */
  readonly #oldest = this.#answers.keys()

  to(question: Uint8Array, answer: () => boolean): boolean {
    const id = sha256Id(question)
    const known = this.#answers.get(id)
    if (known !== undefined) return known
    const found = answer()
    if (this.#answers.size >= KEPT) this.#answers.delete(this.#oldest.next().value as Id)
    this.#answers.set(id, found)
    return found
  }

  has(question: Uint8Array): boolean {
    return this.#answers.has(sha256Id(question))
  }
}

/** The same crypto, which verifies each signature only once. */
export function sharedCrypto<C extends Crypto>(crypto: C): C & Verdicts {
  const { bls, ed25519 } = crypto
  const [aggregates, owns] = [new Answers(), new Answers()]
  const aggregate = (parts: readonly SignedBy[], signature: Uint8Array) =>
    utf8(
      `${parts.map(({ message, publicKeys }) => [message, ...publicKeys].map(toHex).join()).join(' ')} ${toHex(signature)}`,
    )
  // With fixed lengths of key and signature the concatenation is unambiguous. Other lengths are
  // always wrong and not remembered.
  const own = (publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array, answer: () => boolean) =>
    publicKey.length === 32 && signature.length === 64
      ? owns.to(together(publicKey, [message, signature]), answer)
      : answer()
  return {
    ...crypto,
    verified: (parts, signature, holds) => void aggregates.to(aggregate(parts, signature), () => holds),
    ownVerified: (publicKey, message, signature, holds) => void own(publicKey, message, signature, () => holds),
    isOwnKnown: (publicKey, message, signature) => owns.has(together(publicKey, [message, signature])),
    bls: {
      ...bls,
      verify: (parts, signature) => aggregates.to(aggregate(parts, signature), () => bls.verify(parts, signature)),
    },
    ed25519: {
      ...ed25519,
      sign(secretKey, message) {
        const signature = ed25519.sign(secretKey, message)
        own(ed25519.publicKey(secretKey), message, signature, () => true)
        return signature
      },
      verify: (publicKey, message, signature) =>
        own(publicKey, message, signature, () => ed25519.verify(publicKey, message, signature)),
    },
  }
}
