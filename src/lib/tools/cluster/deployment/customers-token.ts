/** Decides whether a new cluster gets tokens with the role `user`, which pages and issuers need. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { issuerKey } from '../../../app/machine/keys.js'
import { MusigError } from '../../../base/errors.js'
import { newToken } from '../../../node/api/access/token-digests.js'
import { checkNewToken, DEFAULT_PER_SECOND, type KnownToken } from '../../../node/api/access/token-file.js'
import { verifyExportFile } from '../state-export/verify-export.js'

/** The name of the archive's token for web pages and issuers. */
export const PAGE_TOKEN = 'customers'

/**
 * The token that the creator of a cluster keeps in `file`, for a deployment that runs all signers. Any
 * other deployment drops its entry, and gives its operator a token of its own for the same origins.
 */
export interface CustomersToken {
  token: string
  entry: KnownToken
  file: string
}

/**
 * Returns a token if the cluster has pages or starts with an issuer. A company's server cannot seal
 * without one, even if no page exists. If `folder` already has such a token, this throws `BAD_INPUT`
 * for pages, and otherwise warns and returns none, because the user has made that token by hand.
 */
export async function newCustomersToken(
  folder: string,
  origins: readonly string[] | undefined,
  genesisFile: string | undefined,
  warn: (line: string) => void,
): Promise<CustomersToken | undefined> {
  if (!origins && !(genesisFile !== undefined && (await listsIssuer(genesisFile)))) return undefined
  const file = resolve(folder, `${PAGE_TOKEN}.token`)
  if (!existsSync(file)) return { ...newPageToken(origins), file }
  if (origins) throw new MusigError('BAD_INPUT', `${file} already exists; remove it, or give another folder with --out`)
  warn(
    `${file} already exists, so the archive has no tokens for the issuers’ servers; add them later with musig access add --role user, or create the cluster in another folder with --out`,
  )
  return undefined
}

/** Throws `BAD_INPUT` or `BAD_ENCODING` for an invalid origin. */
function newPageToken(origins: readonly string[] | undefined): Omit<CustomersToken, 'file'> {
  const { token, sha256 } = newToken()
  const rights = { role: 'user', perSecond: DEFAULT_PER_SECOND, ...(origins && { origins: [...origins] }) } as const
  const entry: KnownToken = { name: PAGE_TOKEN, sha256, ...rights }
  checkNewToken(entry)
  return { token, entry }
}

async function listsIssuer(genesisFile: string): Promise<boolean> {
  const prefix = issuerKey('')
  let hasIssuer = false
  await verifyExportFile(genesisFile, undefined, undefined, (entries) => {
    hasIssuer ||= entries.some(([key]) => key.startsWith(prefix))
  })
  return hasIssuer
}
