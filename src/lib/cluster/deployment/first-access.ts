/** The tokens that the signers of a new cluster accept from their first start. */
import { toHex } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import type { Manifest, SignerEntry } from '../../core/model/manifest.js'
import { digestOfNewToken, newToken } from '../../node/api/token-digests.js'
import {
  ACCESS_LIMITS,
  type Access,
  checkNewToken,
  DEFAULT_PER_SECOND,
  type KnownToken,
} from '../../node/api/token-file.js'
import { issueOperatorTokens } from '../../node/keys/operator-tokens.js'

/** The name of the token for web pages. */
export const PAGE_TOKEN = 'customers'
const MAX_NAME_BYTES = 64

/** The name of the token of a genesis signer's operator. */
export function operatorTokenName({ name, publicKey }: SignerEntry): string {
  const wanted = `operator-${name}`
  return Buffer.byteLength(wanted) <= MAX_NAME_BYTES ? wanted : `operator-${toHex(publicKey).slice(0, 12)}`
}

/**
 * Returns the entry of a new token with the role `user` for pages of these origins. Throws
 * `BAD_INPUT` or `BAD_ENCODING` for an invalid origin.
 */
export function newPageToken(origins: readonly string[]): { token: string; entry: KnownToken } {
  const { token, sha256 } = newToken()
  const entry: KnownToken = {
    name: PAGE_TOKEN,
    role: 'user',
    sha256,
    perSecond: DEFAULT_PER_SECOND,
    origins: [...origins],
  }
  checkNewToken(entry)
  return { token, entry }
}

/**
 * Returns an access file with a token for each operator, and the key from which they derive them.
 * The operators get none if there are more of them than the file can hold.
 */
export function firstAccess(
  { clusterId, signers }: Manifest,
  others: readonly KnownToken[],
): { access: Access; exchangeKey: Uint8Array | undefined } {
  if (signers.length + others.length > ACCESS_LIMITS.tokens)
    return { access: { tokens: [...others], peers: [] }, exchangeKey: undefined }
  const { exchangeKey, tokens } = issueOperatorTokens(
    clusterId,
    signers.map(({ linkKey }) => linkKey),
  )
  const operators = signers.map(
    (signer, i): KnownToken => ({
      name: operatorTokenName(signer),
      role: 'operate',
      sha256: digestOfNewToken(present(tokens[i], 'the token of an operator')),
      perSecond: DEFAULT_PER_SECOND,
    }),
  )
  return { access: { tokens: [...operators, ...others], peers: [] }, exchangeKey }
}
