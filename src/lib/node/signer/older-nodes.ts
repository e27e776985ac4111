/** What a signer must observe while it is linked to nodes of an earlier release. */

import type { Capability } from '../../contract/capabilities.js'
import type { Transaction } from '../../core/model/transaction.js'
import type { LinkTransport } from '../links/transport.js'

type Links = Pick<LinkTransport, 'connected' | 'capabilitiesOf' | 'listPeers'>

/** Whether a linked signer or peer lacks a capability. */
export function isLinkedToNodeWithout(capability: Capability, links: Links): boolean {
  return [
    ...links.connected().map((signer) => links.capabilitiesOf(signer)),
    ...links.listPeers().map(({ capabilities }) => capabilities),
  ].some((capabilities) => capabilities?.includes(capability) === false)
}

/**
 * Returns why a client's valid transaction cannot be accepted yet, or undefined. Earlier releases
 * decode only keys that are in the NFC of their Node, which is taken to be like this signer's.
 */
export function validateKeysForOlderNodes({ deps }: Pick<Transaction, 'deps'>, links: Links): string | undefined {
  const key = deps.find((one) => one.normalize('NFC') !== one)
  if (key === undefined || !isLinkedToNodeWithout('unicode-15-keys', links)) return undefined
  return `a linked node of an earlier release could not decode the key “${key}”; upgrade all signers and peers first`
}
