/** Peer links under a temporary key, which a node can open beside the links under its own key. */
import { randomBytes } from 'node:crypto'
import { PeerTransport, type PeerTransportOptions } from '../links/connections-from-peer-to-signers.js'

const LINK_KEY_BYTES = 32

/** `linkSecretKey` is the node's own key, which endorses the temporary one. */
export function temporaryLinks(options: PeerTransportOptions): PeerTransport {
  const linkSecretKey = new Uint8Array(randomBytes(LINK_KEY_BYTES))
  return new PeerTransport({ ...options, linkSecretKey, ownerSecretKey: options.linkSecretKey })
}
