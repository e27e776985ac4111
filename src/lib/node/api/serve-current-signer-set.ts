/**
 * The response to GET /api/signer-set: how one signer sees the other nodes at this moment. Commands
 * read it before a reconfiguration, also for nodes whose APIs they cannot reach.
 */
import { toHex } from '../../base/bytes.js'
import type { Journal } from '../../core/journal/journal.js'
import { validateVersion1Limits } from '../../core/journal/legacy-reconfiguration-limits.js'
import type { LinkTransport } from '../links/transport.js'
import type { AddressBook } from '../process/config-files.js'
import { type Capability, OWN_CAPABILITIES } from '../supported-api-features.js'

/**
 * The signers of an epoch, in the order of its manifest, as one of them sees them. Signers of
 * earlier releases omit the optional fields.
 */
export interface SignerSetResponse {
  signers: {
    publicKey: string
    /** The signer's link address in the responding signer's addresses file; null if it has none. */
    address: string | null
    /**
     * Whether the signer has just responded to a ping on its link. True for the responding signer.
     */
    responds: boolean
    /** False if the responding signer knows that this signer is non-voting. */
    votes: boolean
    /** The capabilities that the signer listed when its link opened; null if there is no link. */
    capabilities?: readonly string[] | null
  }[]
  /** The connected peers that cannot follow a version 2 reconfiguration. */
  outdatedPeers?: { linkKey: string; address: string }[]
  /** The connected peers that cannot follow an upgrade or repair of the state machine. */
  peersWithoutUpgrades?: { linkKey: string; address: string }[]
  /** The connected peers that cannot run a keyed file under the newest rules. */
  peersWithOlderRules?: { linkKey: string; address: string }[]
  /** Why the history is too large for a version 1 reconfiguration; null if it is not. */
  version1Problem?: string | null
}

/** The state from which the response is built. Signers are given by their manifest index. */
export interface SignerSetSource {
  self: number
  journal: Journal
  addresses: AddressBook
  transport: Pick<LinkTransport, 'capabilitiesOf' | 'listPeers'>
  responding: readonly number[]
  nonVoting: readonly number[]
}

/** Builds the response. */
export function signerSetResponse({
  self,
  journal,
  addresses,
  transport,
  responding,
  nonVoting,
}: SignerSetSource): SignerSetResponse {
  const peersWithout = (capability: Capability) =>
    transport
      .listPeers()
      .filter(({ capabilities }) => !capabilities.includes(capability))
      .map(({ key, address }) => ({ linkKey: key, address }))
  return {
    signers: journal.manifest.signers.map(({ publicKey }, index) => ({
      publicKey: toHex(publicKey),
      address: addresses.get(toHex(publicKey)) ?? null,
      responds: index === self || responding.includes(index),
      votes: !nonVoting.includes(index),
      capabilities: index === self ? OWN_CAPABILITIES : (transport.capabilitiesOf(index) ?? null),
    })),
    outdatedPeers: peersWithout('reconfiguration-v2'),
    peersWithoutUpgrades: peersWithout('machine-upgrade'),
    peersWithOlderRules: peersWithout('keyed-rules-4'),
    version1Problem: validateVersion1Limits(journal) ?? null,
  }
}
