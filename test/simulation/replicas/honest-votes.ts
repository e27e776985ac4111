/** Checks that the votes of honest signers are no evidence, even for somebody who has all of them. */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import type { KnownBatch } from '../../../src/lib/protocol/core/journal/batch-state.js'
import { verifyEvidence } from '../../../src/lib/protocol/model/evidence.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { findCombinedEvidence, type OwnedRecord } from '../../../src/lib/simulator/find-provable-misbehaviour.js'
import { FAKE } from './host.js'

export class HonestVotes {
  readonly #epochs = new Map<number, { manifest: Manifest; records: Map<Id, OwnedRecord> }>()

  /** Keeps a signer's votes on these batches, also if it rolls back later. */
  add(manifest: Manifest, publicKey: Uint8Array, batches: Iterable<Pick<KnownBatch, 'batch' | 'vote'>>): void {
    const { records } = getOrAdd(this.#epochs, manifest.epoch, () => ({
      manifest,
      records: new Map<Id, OwnedRecord>(),
    }))
    const signer = signerIndexOf(manifest, publicKey)
    for (const { batch, vote } of batches) {
      if (!vote || batch.epoch !== manifest.epoch) continue
      getOrAdd(records, batch.id, (): OwnedRecord => ({ signer, record: { type: 'batch', batch } }))
      records.set(`${signer} ${vote.signature}`, { signer, record: { type: 'vote', batchId: batch.id, ...vote } })
    }
  }

  /** Throws if the votes prove a signer faulty. A root signer answers for its batches itself. */
  check(): void {
    for (const { manifest, records } of this.#epochs.values()) {
      const all = [...records.values()]
      const voters = all.flatMap(({ signer, record }) => (record.type === 'vote' ? signer : []))
      for (const evidence of findCombinedEvidence(FAKE, manifest, all)) {
        const verdict = verifyEvidence(FAKE, manifest, evidence)
        if (verdict.type === 'guilty' && verdict.signers.some((signer) => voters.includes(signer)))
          throw new Error(`the votes of an honest signer are evidence against it: ${verdict.text}`)
      }
    }
  }
}
