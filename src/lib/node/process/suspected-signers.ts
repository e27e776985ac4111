/**
 * A bounded list of suspicions: misbehaviour of other signers that this node has observed but
 * cannot prove. Each reason is listed once per signer, with a count and timestamps.
 */

import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Suspicion } from '../../protocol/contract/status.js'
import { episodesAfter } from '../../protocol/diagnostics/ageing.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { signerIndexOf } from '../../protocol/model/reconfiguration.js'

/** One observation of suspicious behaviour. */
export type SuspectObservation = Required<Pick<Suspicion, 'signer' | 'kind' | 'code' | 'reason'>> & {
  batchId: Id | null
}

/** The maximum number of suspicions that are listed. */
const MAX_SUSPICIONS = 1000
/** The maximum number of batch ids that are listed for one suspicion. */
const MAX_BATCH_IDS = 4

interface Entry extends Omit<SuspectObservation, 'batchId'> {
  count: number
  episodes: number
  /** The first and the latest observation by the wall clock, and the latest by the monotonic clock. */
  since: number
  last: number
  seenAt: number
  batchIds: Id[]
}

export class Suspicions {
  readonly #entries = new Map<string, Entry>()

  constructor(private readonly now: () => number = () => performance.now()) {}

  /** Records an observation. Returns true if it added a new suspicion to a list that had room for it. */
  add({ signer, kind, code, reason, batchId }: SuspectObservation): boolean {
    const name = `${signer} ${reason}`
    const [last, seenAt] = [Date.now(), this.now()]
    const known = this.#entries.get(name)
    const isFull = this.#entries.size >= MAX_SUSPICIONS
    if (!known && isFull) this.#makeRoom()
    const entry = known ?? {
      signer,
      kind,
      code,
      reason,
      count: 0,
      episodes: 1,
      since: last,
      last,
      seenAt,
      batchIds: [],
    }
    entry.count++
    entry.episodes = episodesAfter(entry.episodes, seenAt - entry.seenAt)
    entry.last = last
    entry.seenAt = seenAt
    if (batchId !== null && !entry.batchIds.includes(batchId))
      entry.batchIds = [...entry.batchIds, batchId].slice(-MAX_BATCH_IDS)
    if (!known) this.#entries.set(name, entry)
    return !known && !isFull
  }

  /**
   * Forgets the stalest suspicion about the signer that has the most. One signer can cause any number
   * of reasons, and would otherwise keep all later suspicions about others out of the list.
   */
  #makeRoom(): void {
    const bySigner = new Map<number, [string, Entry][]>()
    for (const named of this.#entries) getOrAdd(bySigner, named[1].signer, () => []).push(named)
    const most = [...bySigner.values()].reduce((a, b) => (b.length > a.length ? b : a))
    const [stalest] = most.reduce((a, b) => (b[1].seenAt < a[1].seenAt ? b : a))
    this.#entries.delete(stalest)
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
    return [...this.#entries.values()].map(({ since, last, seenAt, batchIds, ...rest }) => ({
      ...rest,
      since: new Date(since).toISOString(),
      last: new Date(last).toISOString(),
      ageMs: Math.round(this.now() - seenAt),
      batchIds: [...batchIds],
    }))
  }
}
