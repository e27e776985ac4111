/** The library's function for verifying a history. */
import { MusigError } from '../../base/errors.js'
import {
  checkProofs,
  copyManifest,
  type Manifest,
  manifestToJson,
  readManifest,
} from '../../protocol/model/manifest.js'
import { loadCrypto } from '../../system/crypto/load-crypto.js'
import type { HistoryOptions, HistoryVerdict } from './history-verdict.js'

/**
 * Verifies the files of a history sink against the genesis manifest, and executes every transaction
 * again, without a network. Only a trusted `head` shows that no epoch was dropped from the end, or
 * rewritten with retired keys.
 *
 * A false or damaged history gives an invalid verdict. The call rejects with `BAD_INPUT`,
 * `NOT_FOUND` or `ALREADY_EXISTS` if an argument is unusable, and with `BUSY` or `STORE_FAILED` if
 * the work folder is.
 *
 * @example
 * const verdict = await verifyHistory(manifest, ['history'], { head, key: 'lot:vase' })
 */
export async function verifyHistory(
  genesis: Manifest,
  folders: string | readonly string[],
  options: HistoryOptions = {},
): Promise<HistoryVerdict> {
  const { crypto = loadCrypto() } = options
  if (typeof genesis?.clusterId !== 'string')
    throw new MusigError('BAD_INPUT', 'the first argument is not a manifest; pass the result of loadManifest')
  const manifest = checkProofs(readManifest(manifestToJson(copyManifest(genesis))), crypto.bls)
  // A program that only uses the client must not load a whole node.
  const { auditHistory } = await import('./history-audit.js')
  return auditHistory(manifest, [folders].flat(), { ...options, crypto })
}
