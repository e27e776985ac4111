/**
 * The signature interfaces: `Bls` for statements that many signers sign together
 * (protocol/encoding.md, *Keys, manifest, clusterId*), and `Ed25519` for statements signed by a
 * single link key or client key. Both are synchronous and are injected into the core. They never
 * throw on untrusted bytes: malformed input gives `false` or `undefined`.
 */

/**
 * A message and the public keys that signed it. An aggregate signature is verified against a list
 * of these.
 */
export interface SignedBy {
  /** The signed bytes; in the protocol always a statement's digest of 32 bytes. */
  message: Uint8Array
  /** Compressed public keys (48 bytes), at least one. */
  publicKeys: readonly Uint8Array[]
}

/**
 * BLS12-381 with public keys in G1 and signatures in G2, ciphersuite
 * `BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_` (draft-irtf-cfrg-bls-signature-05). Aggregates are
 * sound only among keys whose proofs of possession were checked.
 */
export interface Bls {
  readonly name: 'noble' | 'blst' | 'fake'
  /**
   * Derives the public key (48 bytes) from a secret key (32 bytes, 0 < key < r). Throws `BAD_INPUT`
   * for any other secret key.
   */
  publicKey(secretKey: Uint8Array): Uint8Array
  /** Returns a signature of 96 bytes. Throws `BAD_INPUT` for an invalid secret key. */
  sign(secretKey: Uint8Array, message: Uint8Array): Uint8Array
  /**
   * Whether these 48 bytes are a canonical point of the right subgroup, other than infinity.
   * Accepted keys are cached by array identity, so the caller must not mutate the array.
   */
  isPublicKey(bytes: Uint8Array): boolean
  /** Whether these are 96 bytes of a canonical point of the right subgroup, not infinity. */
  isSignature(bytes: Uint8Array): boolean
  /**
   * The sum of signatures. Undefined if there are none, if one is malformed, outside the subgroup
   * or infinity, or if the sum is infinity.
   */
  aggregate(signatures: readonly Uint8Array[]): Uint8Array | undefined
  /**
   * Verifies an aggregate signature, with one pairing per part plus one. Returns false if there are
   * no parts, a part has no keys, two parts have equal messages, or a key or the signature is
   * invalid.
   */
  verify(parts: readonly SignedBy[], signature: Uint8Array): boolean
  /**
   * Batch verification of independent aggregates, each over one message, with random 64-bit
   * coefficients. Returns true only if every item is valid, or if there are none.
   */
  verifyAll(items: readonly (SignedBy & { signature: Uint8Array })[]): boolean
}

/**
 * Ed25519 (RFC 8032) with strict decoding, without public keys and R of small order, and with the
 * equation without cofactor, so that every implementation gives the same verdict on the same bytes.
 */
export interface Ed25519 {
  /** The public key (32 bytes) of a secret seed (32 bytes). */
  publicKey(secretKey: Uint8Array): Uint8Array
  /** Returns an Ed25519 signature of 64 bytes. */
  sign(secretKey: Uint8Array, message: Uint8Array): Uint8Array
  /** `isOfClient` marks the signature of a transaction, which a signer usually sees only once. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array, isOfClient?: boolean): boolean
}

/** The two signature schemes that the consensus core needs. */
export interface Crypto {
  bls: Bls
  ed25519: Ed25519
}
