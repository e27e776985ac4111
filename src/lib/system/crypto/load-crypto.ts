/**
 * Selects the cryptography backend of a process: native if it can be loaded, otherwise pure
 * JavaScript. Never selects the simulator's fake signatures.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { noble } from '../../base/bls/noble-backend.js'
import { MusigError } from '../../base/errors.js'
import { blst, blstLoadError } from './blst-backend.js'
import { nodeEd25519 } from './ed25519.js'

/**
 * The cryptography backend of a process. `fallbackReason` explains why it is not the native one.
 */
export interface LoadedCrypto extends Crypto {
  fallbackReason?: string
}

/**
 * Loads `blst`, or `noble` with a `fallbackReason` if the native module cannot be loaded. `choice`
 * forces one backend. Throws `NOT_FOUND` if `blst` is forced and cannot be loaded.
 */
export function loadCrypto(choice?: 'blst' | 'noble'): LoadedCrypto {
  if (choice === 'noble') return { bls: noble, ed25519: nodeEd25519 }
  const loadError = blstLoadError()
  if (!loadError) return { bls: blst, ed25519: nodeEd25519 }
  if (choice === 'blst')
    throw new MusigError('NOT_FOUND', `${loadError}; use --bls noble for the slower JavaScript implementation`)
  return {
    bls: noble,
    ed25519: nodeEd25519,
    fallbackReason: `${loadError}; using noble, which is about 30 times slower`,
  }
}
