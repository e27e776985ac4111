/**
 * A bounded list of suspicions: misbehaviour of other signers that this node has observed but
 * cannot prove. Each reason is listed once per signer, with a count and timestamps.
 */

import type { Id } from '../../base/bytes.js'
import type { Suspicion } from '../../contract/status.js'
import type { Manifest } from '../../core/model/manifest.js'
import { signerIndexOf } from '../../core/model/reconfiguration.js'

/** One observation of suspicious behaviour. */
export type SuspectObservation = Required<Pick<Suspicion, 'signer' | 'kind' | 'code' | 'reason'>> & {
  batchId: Id | null
}

/** The maximum number of suspicions that are listed. */
const MAX_SUSPICIONS = 1000
/** The maximum number of batch ids that are listed for one suspicion. */
const MAX_BATCH_IDS = 4

export class Suspicions {
  readonly #entries = new Map<string, Omit<Suspicion, 'since' | 'last'> & { since: number; last: number }>()

  /** Records an observation. Returns true if it added a new suspicion to the list. */
  add({ signer, kind, code, reason, batchId }: SuspectObservation): boolean {
    const name = `${signer} ${reason}`
    const now = Date.now()
    const known = this.#entries.get(name)
    if (!known && this.#entries.size >= MAX_SUSPICIONS) return false
    const entry = known ?? { signer, kind, code, reason, count: 0, since: now, last: now, batchIds: [] }
    entry.count++
    entry.last = now
    if (batchId !== null && !entry.batchIds.includes(batchId))
      entry.batchIds = [...entry.batchIds, batchId].slice(-MAX_BATCH_IDS)
    if (!known) this.#entries.set(name, entry)
    return !known
  }

  /**
   * Maps the signer indexes to those of a new epoch, and drops suspicions about signers that have
   * left the signer set.
   */
  renumber(before: Manifest, now: Manifest): void {
    const all = [...this.#entries.values()]
    this.#entries.clear()
    for (const entry of all) {
      const suspect = before.signers[entry.signer]
      const signer = suspect ? signerIndexOf(now, suspect.publicKey) : -1
      if (signer >= 0) this.#entries.set(`${signer} ${entry.reason}`, { ...entry, signer })
    }
  }

  /** Returns all suspicions, oldest first. */
  list(): Suspicion[] {
    return [...this.#entries.values()].map(({ since, last, batchIds, ...rest }) => ({
      ...rest,
      since: new Date(since).toISOString(),
      last: new Date(last).toISOString(),
      batchIds: [...batchIds],
    }))
  }
}
