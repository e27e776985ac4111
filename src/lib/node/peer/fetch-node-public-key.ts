/**
 * Finds out which link key the node at an address claims. The addresses file lists no link keys,
 * but a dialler has to name one. The result proves nothing: the link handshake proves that the node
 * holds the key, and only a verified manifest says whose key it is.
 */
import { isIP } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import { type Id, toHex } from '../../base/bytes.js'
import { call } from '../../client/connections/http-call.js'
import { readManifest } from '../../protocol/model/manifest.js'
import { hostOf } from '../../system/address-validation.js'
import { firstConnection } from '../../system/tls/first-connection.js'
import { AddressFinder } from '../../system/tls/known-addresses.js'
import { provedKey, tlsOptionsFor } from '../../system/tls/link-agent.js'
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
  const [host, port] = [hostOf(url), Number(url.port || 443)]
  const options = {
    ...tlsOptionsFor(linkSecretKey),
    port,
    // Proxies route by the server name, which must not be an IP address or end in a dot.
    ...(isIP(host) === 0 && { servername: host.replace(/\.$/, '') }),
  }
  return new Promise((resolve, reject) => {
    // A lookup cannot be aborted, and the caller must not wait for it.
    signal.addEventListener('abort', () => resolve(undefined), { once: true })
    const readKey = (socket: TLSSocket): void => {
      signal.addEventListener('abort', () => socket.destroy(), { once: true })
      socket.on('error', reject)
      socket.on('close', () => resolve(undefined))
      socket.once('secureConnect', () => {
        resolve(provedKey(socket))
        socket.destroy()
      })
    }
    new AddressFinder(host, port)
      .find()
      .then((addresses) => firstConnection(addresses, (address) => connect({ ...options, host: address }), signal))
      .then(readKey, reject)
  })
}
