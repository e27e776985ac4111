/**
 * Decides whether a later epoch has begun, from the chains of reconfigurations that nodes report
 * (protocol/epochs.md, *Finding the current signers*). A valid chain shows only that its steps were
 * approved, not that they were ordered, so enough signers of the resulting epoch must report it.
 */
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Crypto } from '../../bls/backend.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { MessageOf } from '../../core/model/message.js'
import { transactionId } from '../../core/model/transaction.js'
import { ReconfigurationChain } from './chain-verification.js'

export class EpochWitnesses {
  /** The result of each verified chain, so that equal chains are verified only once. */
  readonly #manifests = new Map<string, Manifest>()
  /** For each manifest id, the link keys of its signers that have reported it. */
  readonly #witnesses = new Map<Id, Set<Id>>()

  /** `trusted` is the node's own manifest. `ownLinkKey` is given if the node is a signer. */
  constructor(
    private readonly crypto: Crypto,
    private readonly trusted: Manifest,
    private readonly ownLinkKey?: Uint8Array,
  ) {}

  /**
   * Records the chain that the holder of `linkKey` has sent. Returns the manifest at its end once
   * enough signers of that manifest have reported it. Throws `BAD_ENCODING` if the chain is
   * invalid.
   */
  report(linkKey: Uint8Array, { changes }: Pick<MessageOf<'changes'>, 'changes'>): Manifest | undefined {
    const { crypto, trusted, ownLinkKey } = this
    const txIds = changes.map((transaction) => transactionId(trusted.clusterId, transaction))
    const manifest = getOrAdd(this.#manifests, txIds.join(), () => {
      const chain = new ReconfigurationChain(trusted)
      chain.verify(crypto, { changes })
      return chain.manifest
    })
    const isSigner = (key: Uint8Array): boolean => manifest.signers.some((signer) => equalBytes(signer.linkKey, key))
    if (manifest.epoch <= trusted.epoch || !isSigner(linkKey)) return undefined
    const witnesses = getOrAdd(this.#witnesses, manifest.manifestId, () => new Set<Id>()).add(toHex(linkKey))
    const byzantineBound = manifest.deltaMs > 0 ? manifest.syncByzantineBound : manifest.asyncByzantineBound
    const others = ownLinkKey && isSigner(ownLinkKey) ? manifest.n - 1 : manifest.n
    return witnesses.size >= Math.min(byzantineBound + 1, others) ? manifest : undefined
  }
}
