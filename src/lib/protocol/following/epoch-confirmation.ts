/**
 * Decides whether a later epoch has begun, from the chains of reconfigurations that nodes report
 * (protocol/epochs.md, *Finding the current signers*). A valid chain shows only that its steps were
 * approved, not that they were ordered, so enough signers of the resulting epoch must report it.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Manifest } from '../model/manifest.js'
import type { MessageOf } from '../model/message.js'
import { transactionId } from '../model/transaction.js'
import { countWitnesses, witnessesNeeded } from '../model/witnesses.js'
import { ReconfigurationChain } from './chain-verification.js'

/** Whether a signer of the manifest has this link key, and this public key if one is given. */
function isSignerOf({ signers }: Manifest, linkKey: Uint8Array, publicKey?: Id): boolean {
  const signer = signers.find((one) => equalBytes(one.linkKey, linkKey))
  return signer !== undefined && (publicKey === undefined || toHex(signer.publicKey) === publicKey)
}

export class EpochWitnesses {
  /** The verified chains, so that equal chains are verified only once. */
  readonly #chains = new Map<string, ReconfigurationChain>()
  /** For each manifest and its removal epochs, the link keys of the signers that reported them. */
  readonly #witnesses = new Map<string, Uint8Array[]>()
  /** For each manifest id, a chain that has enough witnesses. */
  readonly #confirmed = new Map<Id, ReconfigurationChain>()
  /** For each epoch, the link keys of the nodes that report this node's eviction in it. */
  readonly #evictionWitnesses = new Map<number, Uint8Array[]>()

  /** `trusted` is the node's own manifest. `ownLinkKey` is given if the node is a signer. */
  constructor(
    private readonly crypto: Crypto,
    private readonly trusted: Manifest,
    private readonly ownLinkKey?: Uint8Array,
  ) {}

  /**
   * Records the chain that the holder of `linkKey` has sent. Returns the manifest at its end once
   * enough signers of that manifest have reported it. Throws `BAD_ENCODING` if the chain is
   * invalid. With `publicKey`, the response counts only if both keys belong to the same signer.
   */
  report(
    linkKey: Uint8Array,
    { changes }: Pick<MessageOf<'changes'>, 'changes'>,
    publicKey?: Id,
  ): Manifest | undefined {
    const { crypto, trusted, ownLinkKey } = this
    const txIds = changes.map((transaction) => transactionId(trusted.clusterId, transaction))
    const verified = getOrAdd(this.#chains, txIds.join(), () => {
      const chain = new ReconfigurationChain(trusted)
      chain.verify(crypto, { changes })
      return chain
    })
    const { manifest } = verified
    if (manifest.epoch <= trusted.epoch || !isSignerOf(manifest, linkKey, publicKey)) return undefined
    // Under retention, neither the approvals nor the manifest fix the epoch of an earlier removal.
    const witnesses = getOrAdd(this.#witnesses, [manifest.manifestId, ...verified.removalEpochs].join(), () => [])
    if (!witnesses.some((key) => equalBytes(key, linkKey))) witnesses.push(linkKey)
    const isMember = ownLinkKey !== undefined && isSignerOf(manifest, ownLinkKey)
    const others = manifest.n - Number(isMember)
    if (!verified.includesHonestSigner(witnesses, isMember) && witnesses.length < others) return undefined
    this.#confirmed.set(manifest.manifestId, verified)
    return manifest
  }

  /**
   * Records that the holder of `linkKey` refuses this node because it was evicted in an epoch.
   * Returns whether enough signers of the node's own manifest have said so. `publicKey` is as in
   * `report`.
   */
  reportEviction(linkKey: Uint8Array, epoch: number, publicKey?: Id): boolean {
    if (!isSignerOf(this.trusted, linkKey, publicKey)) return false
    const witnesses = getOrAdd(this.#evictionWitnesses, epoch, () => [])
    witnesses.push(linkKey)
    return (
      epoch > this.trusted.epoch && countWitnesses(this.trusted, witnesses) >= witnessesNeeded(this.trusted, [], true)
    )
  }

  /** Returns the epoch in which a signer was evicted on the way to a manifest that `report` gave. */
  evictionOf(publicKey: Uint8Array, { manifestId }: Manifest): number | undefined {
    return this.#confirmed.get(manifestId)?.evictionOf(publicKey)
  }
}
