/** Loads the settings of a peer's API: its tokens, and the web certificate with which it serves other hosts. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { tokenIn } from '../../client/platform/cluster-file.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { checkPrivateFile, readPrivateFile, writePrivateFile } from '../../system/private-files.js'
import { isPrivateFromGenesis } from '../api/access/private-nodes.js'
import { newToken } from '../api/access/token-digests.js'
import { TokenRegistry } from '../api/access/token-registry.js'
import { type WebCertificate, webCertificate } from '../api/browser-tls-certificate.js'
import { type ListenAddress, parseListenAddress } from '../process/listen-address.js'

/** These settings mean the same as for a signer. */
export interface RemoteApiConfig {
  tokenFile?: string | undefined
  access?: string | undefined
  apiListen?: string | undefined
  webCertificate?: string | undefined
}

export interface RemoteApi {
  tokens: TokenRegistry | undefined
  listen: ListenAddress | undefined
  certificateByHost: WebCertificate | undefined
}

/**
 * Returns the peer's own token. Without a file, a peer of a private cluster keeps one in its store,
 * which must exist, and a peer of another cluster has none.
 */
export async function loadPeerToken(
  { tokenFile, store }: RemoteApiConfig & { store: string },
  genesis: Manifest,
): Promise<string | undefined> {
  if (tokenFile === undefined && !isPrivateFromGenesis(genesis)) return undefined
  const file = tokenFile ?? join(store, 'token')
  if (tokenFile === undefined && !existsSync(file)) await writePrivateFile(file, `${newToken().token}\n`)
  return tokenIn(await readPrivateFile(file))
}

/** Returns undefined for an API on loopback. Throws `NOT_FOUND` or `BAD_INPUT`. */
export async function loadRemoteApi(
  url: URL,
  { tokenFile, access, apiListen, webCertificate: certificate }: RemoteApiConfig,
  warn: (message: string) => void,
): Promise<RemoteApi | undefined> {
  if (url.protocol !== 'https:') {
    if ([access, apiListen, certificate].every((value) => value === undefined)) return undefined
    throw new MusigError(
      'BAD_INPUT',
      `the API at ${url.origin} serves only this host; --access, --api-listen and --web-certificate need --api https://HOST:PORT`,
    )
  }
  if (tokenFile === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `other hosts can reach the API at ${url.origin}, so it needs a token; give --token-file FILE, or a loopback address such as http://127.0.0.1:7100`,
    )
  if (certificate !== undefined) await checkPrivateFile(certificate)
  return {
    tokens: access === undefined ? undefined : new TokenRegistry(access, warn),
    listen: apiListen === undefined ? undefined : parseListenAddress(apiListen, url, '--api-listen'),
    certificateByHost: certificate === undefined ? undefined : webCertificate(certificate, warn),
  }
}
