/**
 * Caches the signed statements observed about recent batches (protocol/evidence.md). The cache
 * limits the number of batches, the total size and the age of its entries.
 * `equivocation-detector.ts` searches the cache for contradictions. Evidence of a contradiction is
 * stored outside the cache, so eviction never loses evidence.
 */
import { includesAll, overlaps, unionOf } from '../../../base/bitmap.js'
import { equalBytes, type Id } from '../../../base/bytes.js'
import type { SignedStatement } from '../../model/evidence-gossip-messages.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { orderName, type Statement } from './statement-parsing.js'

/**
 * One observed copy of a statement: `part` carries its signatures, `from` is the sender, and
 * `signers` are the signers of the statement. The signatures are verified only when the statement
 * is contradicted, and the result is cached here.
 */
export interface Observation {
  from: number
  signers: Uint8Array
  part: SignedStatement
  isValid?: boolean
}

/** A statement and all observed copies of it. */
interface ObservedStatement {
  statement: Statement
  held: Observation[]
}

/** The statements observed about one batch. */
export interface BatchObservations {
  /**
   * The observed statements, keyed by `Statement.name`, a string that identifies a statement's
   * content.
   */
  statements: Map<string, ObservedStatement>
  /** The time at which the first statement about the batch was observed. */
  readonly since: number
  /** The estimated memory used by these statements, in bytes. */
  bytes: number
}

/**
 * Two cache limits: the number of copies kept of one statement, and the number of distinct
 * statements of one type (such as votes) kept for one batch.
 */
const MAX_OBSERVATIONS_PER_STATEMENT = 16
const MAX_STATEMENTS_PER_TYPE = 256
/**
 * Statements can refer to batches that this signer has never received, and a Byzantine signer may
 * have invented such batches. If a full cache has entries for more than this many unreceived
 * batches, those entries are evicted first.
 */
const MAX_UNKNOWN_BATCHES = 64
/**
 * Estimated fixed memory overhead, in bytes, of one cached statement and of the cache entry for one
 * batch.
 */
const STATEMENT_BYTES = 300
const BATCH_BYTES = 400
/**
 * The estimated memory used by one batch id, and by one key with its log height, in a statement.
 */
const ID_BYTES = 100
const HEIGHT_BYTES = 150

export class ObservationCache {
  readonly #batches = new Map<Id, BatchObservations>()
  /** The cached batches that have not arrived at this signer. */
  readonly #unknownBatches = new Set<Id>()
  /**
   * For each signed statement, the cache entry whose size includes its variable-size content (batch
   * ids and log heights). If that entry has been evicted, the content must be counted again.
   */
  readonly #countedIn = new WeakMap<SignedStatement, BatchObservations>()
  #bytes = 0

  /** `now` returns the time of the event being processed. */
  constructor(private readonly now: () => number) {}

  /** Returns the statements observed about a batch, if they are still cached. */
  get(batchId: Id): BatchObservations | undefined {
    return this.#batches.get(batchId)
  }

  /**
   * Returns a batch's cache entry, creating it if needed. Creating it may evict the oldest batches.
   */
  getOrCreate(batchId: Id): BatchObservations {
    const known = this.#batches.get(batchId)
    if (known) return known
    const observed: BatchObservations = { statements: new Map(), since: this.now(), bytes: BATCH_BYTES }
    this.#batches.set(batchId, observed)
    this.#bytes += BATCH_BYTES
    this.#unknownBatches.add(batchId)
    this.#evictToLimits()
    return observed
  }

  /** Whether the cache holds this ORDER with the same signature, and has not found it invalid. */
  hasOrder({ batchId, ballot, order }: Extract<SignedStatement, { type: 'order' }>): boolean {
    const copies = this.get(batchId)?.statements.get(orderName(ballot, order.valueDigest))?.held ?? []
    return copies.some(
      ({ part, isValid }) =>
        isValid !== false &&
        part.type === 'order' &&
        part.order.proofDigest === order.proofDigest &&
        equalBytes(part.order.signature, order.signature),
    )
  }

  /** Adds an observed copy of a statement. Returns whether it was stored. */
  keep(batchId: Id, statement: Statement, held: Observation): boolean {
    const observed = this.#batches.get(batchId)
    if (!observed || !tryAddObservation(observed, statement, held)) return false
    // Several statements may share one multi-signature object. Add the size of that object's batch
    // ids and log heights to the total only once.
    const bytes = STATEMENT_BYTES + (this.#countedIn.get(held.part) === observed ? 0 : estimateListBytes(held.part))
    this.#countedIn.set(held.part, observed)
    observed.bytes += bytes
    this.#bytes += bytes
    this.#evictToLimits()
    return true
  }

  /**
   * Notes that this signer has received the batch. The batch's cache entry is then no longer among
   * the entries for unknown batches, which are evicted first.
   */
  markArrived(batchId: Id): void {
    this.#unknownBatches.delete(batchId)
  }

  #evictToLimits(): void {
    const now = this.now()
    for (;;) {
      const [oldest] = this.#batches
      if (!oldest) return
      const isOld = now - oldest[1].since > LIMITS.witnessedMs
      if (!isOld && this.#batches.size <= LIMITS.witnessedBatches && this.#bytes <= LIMITS.witnessedBytes) return
      const [victim = oldest[0]] = this.#unknownBatches.size > MAX_UNKNOWN_BATCHES && !isOld ? this.#unknownBatches : []
      this.#evict(victim)
    }
  }

  #evict(batchId: Id): void {
    this.#bytes -= this.#batches.get(batchId)?.bytes ?? 0
    this.#batches.delete(batchId)
    this.#unknownBatches.delete(batchId)
  }
}

/**
 * Stores an observed copy of a statement. Returns false if a limit is reached or the copy is
 * invalid.
 */
function tryAddObservation({ statements }: BatchObservations, statement: Statement, held: Observation): boolean {
  if (held.isValid === false) return false
  const known = statements.get(statement.name)
  if (known) {
    known.held = known.held.filter(({ isValid: isSound }) => isSound !== false)
    if (known.held.length >= MAX_OBSERVATIONS_PER_STATEMENT) return false
    known.held.push(held)
    return true
  }
  const alike = [...statements.values()].filter((other) => other.statement.type === statement.type)
  if (alike.length >= MAX_STATEMENTS_PER_TYPE) return false
  statements.set(statement.name, { statement, held: [held] })
  return true
}

/**
 * Whether the cache already holds, for every signer of this statement, a copy of the statement with
 * that signer's signature.
 */
export function isCovered({ statements }: BatchObservations, { name, signers }: Statement): boolean {
  const none: Uint8Array = new Uint8Array(signers.length)
  const all = statements.get(name)?.held.reduce((sum, held) => unionOf(sum, held.signers), none)
  return all !== undefined && includesAll(all, signers)
}

/**
 * Yields one observed copy of each statement that the given signer signed. If the signer appears to
 * have signed several statements of one type, only copies with verified signatures are yielded, so
 * that a forgery cannot displace the genuine statement.
 */
export function* observationsSignedBy(
  { statements }: BatchObservations,
  signer: Uint8Array,
  isSound: (held: Observation) => boolean,
): Generator<Observation> {
  for (const type of ['vote', 'endorse', 'accept', 'promise', 'order']) {
    const ofType = [...statements.values()]
      .filter(({ statement }) => statement.type === type)
      .map(({ held }) => held.filter((one) => overlaps(one.signers, signer)))
    const isOne = ofType.flat().length === 1
    for (const held of ofType) {
      const shown = held.find((one) => isOne || isSound(one))
      if (shown) yield shown
    }
  }
}

/**
 * Estimates the memory used by the lists of batch ids and key heights in a signed statement, and by
 * its further entries, which stay in memory even if they are not stored as statements.
 */
function estimateListBytes(part: SignedStatement): number {
  const promises = part.type === 'promises' ? part.promises.statements : []
  const views =
    part.type === 'votes' ? part.votes.entries.map(({ view }) => view) : promises.flatMap((one) => one.restated ?? [])
  const entries = part.type === 'votes' ? views.length : promises.length
  return (
    STATEMENT_BYTES * Math.max(0, entries - 1) +
    views.reduce((sum, { pending, heights }) => sum + ID_BYTES * pending.length + HEIGHT_BYTES * heights.size, 0) +
    promises.reduce((sum, { blockers }) => sum + ID_BYTES * blockers.length, 0)
  )
}
