/** Gives the operator of a new deployment its tokens, which its signer then puts into its list. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { equalBytes } from '../../../base/bytes.js'
import { digestOfNewToken } from '../../../node/api/access/token-digests.js'
import { DEFAULT_PER_SECOND } from '../../../node/api/access/token-file.js'
import { deriveIssuedTokens, deriveOwnTokens } from '../../../node/keys/operator-tokens.js'
import { entryId, type KnownToken, ownTokenName } from '../../../protocol/members/entries.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { writePrivateFile } from '../../../system/private-files.js'
import type { SigningAuthor } from '../members/own-list.js'
import type { ClusterInputs, LateSigner } from './cluster-inputs.js'

/** The operator's token that the signers of all operators accept. */
export const OPERATOR_TOKEN = 'operator.token'
/** The operator's own token for web pages, if the cluster has pages or issuers. */
export const CUSTOMERS_TOKEN = 'customers.token'

export interface OwnTokenContext extends Pick<ClusterInputs, 'manifest' | 'access' | 'exchangeKey'> {
  draft: string
  /** Absent if the operator gets no tokens of its own. `pages` is the archive's token for customers. */
  ownTokens?: { pages: KnownToken | undefined } | undefined
  late?: LateSigner | undefined
}

/** Writes the token files for the first signer of a deployment, and returns the entries that it must announce. */
export async function writeOwnTokens(
  { manifest, access, exchangeKey, draft, ownTokens, late }: OwnTokenContext,
  key: SigningAuthor,
  keyName: string,
): Promise<KnownToken[]> {
  if (existsSync(join(draft, OPERATOR_TOKEN))) return []
  const write = (file: string, token: string) => writePrivateFile(join(draft, file), `${token}\n`)
  // The tokens of such an archive may have been revoked in the access files, so only `access claim` signs them.
  if (exchangeKey && signerIndexOf(manifest, key.publicKey) >= 0) {
    const { operator, pages } = deriveIssuedTokens(manifest.clusterId, exchangeKey, key.linkSecretKey)
    await write(OPERATOR_TOKEN, operator)
    if (access.tokens.some(({ sha256 }) => equalBytes(sha256, digestOfNewToken(pages))))
      await write(CUSTOMERS_TOKEN, pages)
    return []
  }
  if (!ownTokens) return []
  const known = late?.manifest ?? manifest
  const signer = known.signers[signerIndexOf(known, key.publicKey)] ?? { name: keyName, publicKey: key.publicKey }
  const { operator, pages } = deriveOwnTokens(manifest.clusterId, key.linkSecretKey)
  const origins = ownTokens.pages?.origins
  const wanted = [
    { file: OPERATOR_TOKEN, token: operator, kind: 'operator', rights: { role: 'operate' } } as const,
    ...(ownTokens.pages
      ? [
          {
            file: CUSTOMERS_TOKEN,
            token: pages,
            kind: 'customers',
            rights: { role: 'user', ...(origins && { origins }) },
          } as const,
        ]
      : []),
  ]
  const entries: KnownToken[] = []
  for (const { file, token, kind, rights } of wanted) {
    const entry = {
      name: ownTokenName(kind, signer),
      sha256: digestOfNewToken(token),
      perSecond: DEFAULT_PER_SECOND,
      ...rights,
    }
    // An operator who has rotated or revoked a token must not get it again, or a namesake.
    const statements = late?.list?.statements ?? []
    const isListed = late?.list?.entries.some((one) => entryId(one) === entryId(entry))
    const isNamed = statements.some(
      ({ content }) =>
        (content.type === 'token' ? content.token : content.type === 'removal' ? content : undefined)?.name ===
        entry.name,
    )
    if (isNamed && !isListed) continue
    await write(file, token)
    entries.push(entry)
  }
  return entries
}
