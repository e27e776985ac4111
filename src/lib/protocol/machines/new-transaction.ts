/** Builds an unsigned transaction from what a program supplies, with a new nonce and an expiry. */
import { MusigError } from '../../base/errors.js'
import { randomBytes } from '../../base/random-bytes.js'
import type { Manifest } from '../model/manifest.js'
import { defaultExpiry } from '../model/retention.js'
import type { Transaction } from '../model/transaction.js'
import { plainDraft } from './transaction-file-parser.js'

export const NONCE_BYTES = 16
/** The longest time until a transaction expires: 100 years. */
const MAX_EXPIRY_SECONDS = 3_155_760_000

/** Throws `BAD_INPUT` if a field has the wrong type or exceeds its limit. */
export function unsignedTransaction(
  cluster: Pick<Manifest, 'retentionSeconds'>,
  content: { deps: readonly string[]; payload: Uint8Array; expiresIn?: number | undefined },
): Transaction {
  const { expiresIn } = content
  // Catch common mistakes of callers that use plain JavaScript.
  if (!Array.isArray(content.deps) || content.deps.some((key) => typeof key !== 'string'))
    throw new MusigError('BAD_INPUT', 'deps must be an array of strings')
  if (!(content.payload instanceof Uint8Array))
    throw new MusigError(
      'BAD_INPUT',
      'the payload must be a Uint8Array; for JSON, use new TextEncoder().encode(JSON.stringify(…))',
    )
  const { deps, payload } = plainDraft(content.deps, content.payload)
  if (expiresIn !== undefined && !(expiresIn >= 0 && expiresIn <= MAX_EXPIRY_SECONDS))
    throw new MusigError('BAD_INPUT', `expiresIn is ${expiresIn}, not from 0 to ${MAX_EXPIRY_SECONDS} seconds`)
  const now = Math.floor(Date.now() / 1000)
  return {
    deps,
    payload: new Uint8Array(payload),
    client: null,
    nonce: randomBytes(NONCE_BYTES),
    expiry: expiresIn === undefined ? defaultExpiry(cluster, now) : now + Math.round(expiresIn),
    signature: null,
  }
}
