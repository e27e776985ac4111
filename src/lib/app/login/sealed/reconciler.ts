/**
 * Makes a store agree with the cluster. The queue and the listings only say which values to look at.
 * A fresh read of each value decides what happens to it, so every step can be repeated after a crash.
 */

import { inChunks } from '../../../base/collections.js'
import { reasonOf } from '../../../base/errors.js'
import { MAX_VALUES_PER_REQUEST } from '../../client/sealed/sealer.js'
import type { HoldSummary } from '../../machine/sealed/holder-queries.js'
import { isSealed, type Owner, originOf, ownerOf, type Sealed } from '../../machine/sealed/references.js'
import { ENTRIES_PER_PAGE, type HolderState } from './holder-state.js'
import { type KeptValues, probeOf } from './kept-values.js'
import { MissingValues } from './missing-values.js'
import type { Partners } from './partners.js'
import type { Pseudonyms } from './pseudonyms.js'

type Subject = Sealed | Owner

export class Reconciler {
  readonly missing = new MissingValues()
  /** The values and accounts that the store has failed to delete, with the reason. */
  readonly undeleted = new Map<Subject, string>()
  /** The stored values that had no hold at the last audit. */
  setAside = 0

  constructor(
    private readonly state: HolderState,
    private readonly kept: KeptValues,
    private readonly partners: Partners,
    readonly pseudonyms: Pseudonyms,
  ) {}

  /** Empties the queue. It asks no partner, so that none can block an erasure. */
  async followChanges(): Promise<void> {
    await this.#settleAll([...this.undeleted.keys()])
    do await this.#settleAll([...this.kept.unchecked])
    while (await this.#takeTurns())
  }

  /** Copies those values of one company's owners that are due at a time of `performance.now()`. */
  async copyMissing(origin: string, now: number): Promise<void> {
    for (const values of inChunks(this.missing.due(origin, now), MAX_VALUES_PER_REQUEST)) {
      await this.partners.copy(await this.#settle(values), (sealed) => this.missing.delete(sealed))
      for (const sealed of values) this.missing.recordAttempt(sealed)
    }
  }

  /** Compares everything, which finds what a restored backup or a crashed process has left. */
  async audit(): Promise<void> {
    const { store } = this.kept
    await this.#settleAll(await store.owners())
    let setAside = 0
    for await (const values of this.#stored(Number.POSITIVE_INFINITY))
      for (const [sealed, { type }] of await this.state.standings(values)) {
        if (type === 'released') await this.#destroy(sealed)
        if (type === 'unknown') setAside++
      }
    this.setAside = setAside
    this.missing.untracked = 0
    const ownOwners = new Set<Owner>()
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page: [string, HoldSummary][] = await this.state.holdsAfter(after)
      const held = page.filter(([, { hasRows }]) => hasRows).map(([, { sealed }]) => sealed)
      await this.#settle(await this.kept.doubtful(held))
      for (const sealed of held) if (originOf(sealed) === this.state.issuer) ownOwners.add(ownerOf(sealed))
      after = page.at(-1)?.[0]
    }
    await this.pseudonyms.audit(ownOwners)
    await store.removeAbandonedUploads()
  }

  /** Destroys the values without a hold that were stored before a time, and returns their number. */
  async purge(beforeMs: number): Promise<number> {
    let purged = 0
    for await (const values of this.#stored(beforeMs)) {
      const standings = await this.state.standings(values)
      const unknown = values.filter((sealed) => standings.get(sealed)?.type === 'unknown')
      await this.state.abandon(unknown)
      await this.#settle(unknown)
      purged += unknown.length - (await this.kept.store.heads(unknown)).size
    }
    this.setAside = Math.max(0, this.setAside - purged)
    return purged
  }

  /**
   * Handles about a page of each company's changes, so that one that floods the queue delays only its
   * own. Returns whether changes may be left.
   */
  async #takeTurns(): Promise<boolean> {
    let hasMore = false
    for (let after = ''; ; ) {
      const changes = await this.state.changesAfter(after)
      const [lastName] = changes.at(-1) ?? []
      if (lastName === undefined) return hasMore
      await this.#settleAll(changes.map(([, { subject }]) => subject))
      // A failed erasure stays in the queue, because this process may end while another goes on.
      const handled = changes.filter(([, { subject }]) => !this.undeleted.has(subject))
      await this.state.confirm(handled)
      hasMore ||= changes.length === ENTRIES_PER_PAGE && handled.length > 0
      const origin = lastName.slice(0, lastName.indexOf(':'))
      // A company has not had its turn if it only got the rest of another's page, or mostly failed erasures.
      const hasHadTurn =
        changes.every(([name]) => name.startsWith(`${origin}:`)) && 2 * handled.length >= changes.length
      // A semicolon sorts just after the colon that ends the company's name.
      after = hasHadTurn ? `${origin};` : lastName
    }
  }

  async #settleAll(subjects: readonly Subject[]): Promise<void> {
    for (const some of inChunks(subjects, MAX_VALUES_PER_REQUEST)) {
      const owners = some.filter((subject): subject is Owner => !isSealed(subject))
      for (const owner of await this.state.erasedAmong(owners)) {
        this.missing.deleteAllOf(owner)
        await this.#destroy(owner)
      }
      await this.#settle(some.filter(isSealed))
    }
  }

  /** Destroys the released values, and returns the holds of the missing ones. */
  async #settle(values: readonly Sealed[]): Promise<HoldSummary[]> {
    if (values.length === 0) return []
    // A value that is stored during this check needs another.
    const unchecked = values.filter((sealed) => this.kept.unchecked.delete(sealed))
    try {
      const standings = await this.state.standings(values)
      const heads = await this.kept.store.heads(values)
      const lacking = new Map<Sealed, HoldSummary>()
      for (const [sealed, standing] of standings) {
        if (standing.type === 'held') lacking.set(sealed, standing.hold)
        if (standing.type === 'released' && heads.has(sealed)) await this.#destroy(sealed)
        else this.undeleted.delete(sealed)
      }
      for await (const [sealed] of this.kept.intact([...lacking.keys()])) lacking.delete(sealed)
      for (const sealed of values) lacking.has(sealed) ? this.missing.add(sealed) : this.missing.delete(sealed)
      return [...lacking.values()]
    } catch (error) {
      for (const sealed of unchecked) this.kept.unchecked.add(sealed)
      throw error
    }
  }

  /** One file that cannot be deleted must not keep the others. */
  async #destroy(subject: Subject): Promise<void> {
    try {
      await (isSealed(subject) ? this.kept.delete(subject) : this.kept.store.erase(subject))
      this.undeleted.delete(subject)
    } catch (error) {
      this.undeleted.set(subject, reasonOf(error))
    }
  }

  async *#stored(beforeMs: number): AsyncIterable<Sealed[]> {
    const { store } = this.kept
    const values: Sealed[] = []
    const probe = probeOf(this.state.issuer)
    for (const owner of await store.owners())
      for (const { sealed, storedAtMs } of await store.valuesOf(owner))
        if (storedAtMs <= beforeMs && sealed !== probe && values.push(sealed) === MAX_VALUES_PER_REQUEST)
          yield values.splice(0)
    if (values.length > 0) yield values
  }
}
