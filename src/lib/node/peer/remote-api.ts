/** Loads the settings with which a peer serves other hosts: its tokens and its web certificate. */
import { MusigError } from '../../base/errors.js'
import { tokenIn } from '../../client/connections/cluster-file.js'
import { checkPrivateFile, readPrivateFile } from '../../system/private-files.js'
import { TokenRegistry } from '../api/access/token-file.js'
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
  token: string
  tokens: TokenRegistry | undefined
  listen: ListenAddress | undefined
  certificateByHost: WebCertificate | undefined
}

/** Returns undefined for an API on loopback. Throws `NOT_FOUND` or `BAD_INPUT`. */
export async function loadRemoteApi(
  url: URL,
  { tokenFile, access, apiListen, webCertificate: certificate }: RemoteApiConfig,
  warn: (message: string) => void,
): Promise<RemoteApi | undefined> {
  if (url.protocol !== 'https:') {
    if ([tokenFile, access, apiListen, certificate].every((value) => value === undefined)) return undefined
    throw new MusigError(
      'BAD_INPUT',
      `the API at ${url.origin} serves every program on this host, and no other; --token-file, --access, --api-listen and --web-certificate need --api https://HOST:PORT`,
    )
  }
  if (tokenFile === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `other hosts can reach the API at ${url.origin}, so it needs a token; give --token-file FILE, or a loopback address such as http://127.0.0.1:7100`,
    )
  if (certificate !== undefined) await checkPrivateFile(certificate)
  return {
    token: tokenIn(await readPrivateFile(tokenFile)),
    tokens: access === undefined ? undefined : new TokenRegistry(access, warn),
    listen: apiListen === undefined ? undefined : parseListenAddress(apiListen, url, '--api-listen'),
    certificateByHost: certificate === undefined ? undefined : webCertificate(certificate, warn),
  }
}
