/** Client keys whose secret stays elsewhere, such as in WebCrypto or a hardware module. */
import { MusigError, reasonOf } from '../base/errors.js'
import { platform } from './platform/node.js'

/**
 * An Ed25519 key that signs on request. The `Client` takes it wherever it takes a `secretKey`.
 *
 * @example
 * const secretKey = { publicKey, sign: (message) => crypto.subtle.sign('Ed25519', privateKey, message) }
 */
export interface SigningKey {
  /** The 32 bytes of the public key. */
  publicKey: Uint8Array
  /** Returns the plain Ed25519 signature of a message, without hashing it first. */
  sign(message: Uint8Array & { buffer: ArrayBuffer }): Promise<Uint8Array | ArrayBuffer> | Uint8Array
}

export function isSigningKey(key: unknown): key is SigningKey {
  const { publicKey, sign } = Object(key) as Partial<SigningKey>
  return publicKey instanceof Uint8Array && publicKey.length === 32 && typeof sign === 'function'
}

/** Checks a callback's signature, so that a wrong key fails here and not with an unknown outcome. */
export async function signWith(key: Uint8Array | SigningKey, message: Uint8Array): Promise<Uint8Array> {
  if (!isSigningKey(key)) return platform.ed25519.sign(key, message)
  try {
    const signature = new Uint8Array(await key.sign(Uint8Array.from(message)))
    if (platform.ed25519.verify(key.publicKey, message, signature)) return signature
    throw new Error('the signature does not match its publicKey')
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `the client key has not signed: ${reasonOf(cause)}`, { cause })
  }
}
