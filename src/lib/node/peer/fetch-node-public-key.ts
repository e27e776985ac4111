/**
 * Finds out which link key the node at an address claims. The addresses file lists no link keys,
 * but a dialler has to name one. The result proves nothing: the link handshake proves that the node
 * holds the key, and only a verified manifest says whose key it is.
 */
import { isIP } from 'node:net'
import { connect } from 'node:tls'
import { type Id, toHex } from '../../base/bytes.js'
import { call } from '../../client/connections/http-call.js'
import { readManifest } from '../../core/model/manifest.js'
import { provedKey, tlsOptionsFor } from '../../crypto/link-agent.js'
import { hostOf } from '../../system/address-validation.js'
import { LINK_TIMING } from '../links/transport-options.js'

/**
 * Returns the link key that the signer with this public key claims at `url`. `linkSecretKey` is the
 * caller's key for TLS. Throws if the node cannot be reached or its response is malformed.
 */
export async function claimedLinkKey(
  url: URL,
  publicKey: Id,
  linkSecretKey: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  if (url.protocol === 'wss:') return certificateKey(url, linkSecretKey, signal)
  // Without TLS, the links share their loopback port with the API.
  const request = { url: new URL('/api/manifest', url), timeoutMs: LINK_TIMING.handshakeMs, signal }
  const { signers } = readManifest(await call({ ...request, method: 'GET', agent: false }))
  return signers.find((signer) => toHex(signer.publicKey) === publicKey)?.linkKey
}

function certificateKey(url: URL, linkSecretKey: Uint8Array, signal: AbortSignal): Promise<Uint8Array | undefined> {
  const host = hostOf(url)
  return new Promise((resolve, reject) => {
    const socket = connect({
      ...tlsOptionsFor(linkSecretKey),
      host,
      port: Number(url.port || 443),
      // Proxies route by the server name, which must not be an IP address or end in a dot.
      ...(isIP(host) === 0 && { servername: host.replace(/\.$/, '') }),
    })
    signal.addEventListener('abort', () => socket.destroy(), { once: true })
    socket.on('error', reject)
    socket.on('close', () => resolve(undefined))
    socket.once('secureConnect', () => {
      resolve(provedKey(socket))
      socket.destroy()
    })
  })
}
