/** The tokens that the signers of a new cluster accept from their first start. */
import { toHex } from '../../../base/bytes.js'
import { present } from '../../../base/errors.js'
import { digestOfNewToken, newToken } from '../../../node/api/access/token-digests.js'
import {
  ACCESS_LIMITS,
  type Access,
  checkNewToken,
  DEFAULT_PER_SECOND,
  type KnownToken,
} from '../../../node/api/access/token-file.js'
import { issueOperatorTokens, type OperatorTokens } from '../../../node/keys/operator-tokens.js'
import type { Manifest, SignerEntry } from '../../../protocol/model/manifest.js'

/** The name of the token for web pages and issuers. */
export const PAGE_TOKEN = 'customers'
const MAX_NAME_BYTES = 64

/** The name of one of the two tokens of a genesis signer's operator. */
function tokenName(kind: 'operator' | typeof PAGE_TOKEN, { name, publicKey }: SignerEntry): string {
  const wanted = `${kind}-${name}`
  return Buffer.byteLength(wanted) <= MAX_NAME_BYTES ? wanted : `${kind}-${toHex(publicKey).slice(0, 12)}`
}

/** The names of the tokens that the operator of a genesis signer may derive. */
export function operatorTokenNames(signer: SignerEntry): string[] {
  return [tokenName('operator', signer), tokenName(PAGE_TOKEN, signer)]
}

/**
 * Returns the entry of a new token with the role `user` for pages of these origins. Throws
 * `BAD_INPUT` or `BAD_ENCODING` for an invalid origin.
 */
export function newPageToken(origins: readonly string[] | undefined): { token: string; entry: KnownToken } {
  const { token, sha256 } = newToken()
  const entry: KnownToken = {
    name: PAGE_TOKEN,
    role: 'user',
    sha256,
    perSecond: DEFAULT_PER_SECOND,
    ...(origins && { origins: [...origins] }),
  }
  checkNewToken(entry)
  return { token, entry }
}

/**
 * Returns an access file with a token for each operator, and the key from which they derive them.
 * With `page`, each also gets a token like it, so that no login server needs another's secret. The
 * operators get no token of a kind if there are more of them than the file can hold.
 */
export function firstAccess(
  { clusterId, signers }: Manifest,
  page: KnownToken | undefined,
): { access: Access; exchangeKey: Uint8Array | undefined } {
  const others = page ? [page] : []
  const room = ACCESS_LIMITS.tokens - others.length
  if (signers.length > room) return { access: { tokens: others, peers: [] }, exchangeKey: undefined }
  const { exchangeKey, tokens } = issueOperatorTokens(
    clusterId,
    signers.map(({ linkKey }) => linkKey),
  )
  const entriesOf = (kind: keyof OperatorTokens, rights: Omit<KnownToken, 'name' | 'sha256'>): KnownToken[] =>
    signers.map((signer, i) => ({
      ...rights,
      name: tokenName(kind === 'pages' ? PAGE_TOKEN : kind, signer),
      sha256: digestOfNewToken(present(tokens[i], 'the tokens of an operator')[kind]),
    }))
  const operators = entriesOf('operator', { role: 'operate', perSecond: DEFAULT_PER_SECOND })
  const pages = page && 2 * signers.length <= room ? entriesOf('pages', page) : []
  return { access: { tokens: [...operators, ...others, ...pages], peers: [] }, exchangeKey }
}
