/**
 * What was observed about the latest batches (protocol/evidence.md): every statement with the parts
 * that contain it. Owns the limits of that memory, by batches, bytes and age. Parts that prove
 * something leave it as evidence, which nothing can displace. `witness.ts` finds the
 * contradictions.
 */
import { includesAll, overlaps, unionOf } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { LIMITS } from '../model/limits.js'
import type { SignedPart } from '../model/signed-parts.js'
import type { Statement } from './statements.js'

/**
 * A part that contains a statement. `from`: who sent the part; `signers`: who signed the statement.
 * Signatures are verified when something contradicts it, and `isSound` is the result.
 */
export interface Held {
  from: number
  signers: Uint8Array
  part: SignedPart
  isSound?: boolean
}

/** A statement, and the parts that contain it. */
interface HeldStatement {
  statement: Statement
  held: Held[]
}

/** What was observed about one batch. */
export interface Observed {
  /** By the names of the statements. */
  statements: Map<string, HeldStatement>
  /** When the first of it was observed. */
  readonly since: number
  /** About how many bytes of memory all of it takes. */
  bytes: number
}

/** Parts kept for one statement, and different statements of one type kept for one batch. */
const HELD_PER_STATEMENT = 16
const STATEMENTS_OF_A_TYPE = 256
/**
 * Batches that have not arrived, and may not exist. Beyond this many the oldest of them are
 * forgotten before any other.
 */
const STRANGE = 64
/** About how many bytes a statement takes without its lists, and a batch without statements. */
const STATEMENT_BYTES = 300
const BATCH_BYTES = 400
/** About how many bytes an id in a list takes, and a height. */
const ID_BYTES = 100
const HEIGHT_BYTES = 150

export class ObservedBatches {
  readonly #batches = new Map<Id, Observed>()
  /** Batches that have not arrived. */
  readonly #strange = new Set<Id>()
  /** Parts whose lists are counted in `#bytes` already. */
  readonly #counted = new WeakSet<object>()
  #bytes = 0

  /** `now`: the time of the present event. */
  constructor(private readonly now: () => number) {}

  /** What was observed about a batch, if it is remembered. */
  get(batchId: Id): Observed | undefined {
    return this.#batches.get(batchId)
  }

  /**
   * The same, created if there is none. Then the oldest batches are forgotten if the limits are
   * reached.
   */
  of(batchId: Id): Observed {
    const known = this.#batches.get(batchId)
    if (known) return known
    const observed: Observed = { statements: new Map(), since: this.now(), bytes: BATCH_BYTES }
    this.#batches.set(batchId, observed)
    this.#bytes += BATCH_BYTES
    this.#strange.add(batchId)
    this.#makeRoom()
    return observed
  }

  /** Remembers a part with one of its statements. Returns whether it was taken in. */
  keep(batchId: Id, statement: Statement, held: Held): boolean {
    const observed = this.#batches.get(batchId)
    if (!observed || !isKept(observed, statement, held)) return false
    // A part may contain several statements, and is in memory once.
    const bytes = STATEMENT_BYTES + (this.#counted.has(held.part) ? 0 : listsIn(held.part))
    this.#counted.add(held.part)
    observed.bytes += bytes
    this.#bytes += bytes
    this.#makeRoom()
    return true
  }

  /** A batch has arrived. */
  arrived(batchId: Id): void {
    this.#strange.delete(batchId)
  }

  #makeRoom(): void {
    const now = this.now()
    for (;;) {
      const [oldest] = this.#batches
      if (!oldest) return
      const isOld = now - oldest[1].since > LIMITS.witnessedMs
      if (!isOld && this.#batches.size <= LIMITS.witnessedBatches && this.#bytes <= LIMITS.witnessedBytes) return
      const [strange = oldest[0]] = this.#strange.size > STRANGE && !isOld ? this.#strange : []
      this.#forget(strange)
    }
  }

  #forget(batchId: Id): void {
    this.#bytes -= this.#batches.get(batchId)?.bytes ?? 0
    this.#batches.delete(batchId)
    this.#strange.delete(batchId)
  }
}

/** Puts a part under its statement. False if there is no room, or the part is unsound. */
function isKept({ statements }: Observed, statement: Statement, held: Held): boolean {
  if (held.isSound === false) return false
  const known = statements.get(statement.name)
  if (known) {
    known.held = known.held.filter(({ isSound }) => isSound !== false)
    if (known.held.length >= HELD_PER_STATEMENT) return false
    known.held.push(held)
    return true
  }
  const alike = [...statements.values()].filter((other) => other.statement.type === statement.type)
  if (alike.length >= STATEMENTS_OF_A_TYPE) return false
  statements.set(statement.name, { statement, held: [held] })
  return true
}

/** Whether all signers of a statement are known to have signed it. */
export function isCovered({ statements }: Observed, { name, signers }: Statement): boolean {
  const none: Uint8Array = new Uint8Array(signers.length)
  const all = statements.get(name)?.held.reduce((sum, held) => unionOf(sum, held.signers), none)
  return all !== undefined && includesAll(all, signers)
}

/**
 * For each statement of this signer one part. If it made several of one type only sound parts, for
 * a false one could be there to displace the true one.
 */
export function* heldUnder(
  { statements }: Observed,
  signer: Uint8Array,
  isSound: (held: Held) => boolean,
): Generator<Held> {
  for (const type of ['vote', 'accept', 'promise', 'order']) {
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

/** About how many bytes a part's lists take: ids and heights of views, and blockers. */
function listsIn(part: SignedPart): number {
  const views = part.type === 'votes' ? part.votes.entries.map(({ view }) => view) : []
  const promises = part.type === 'promises' ? part.promises.statements : []
  return (
    views.reduce((sum, { pending, heights }) => sum + ID_BYTES * pending.length + HEIGHT_BYTES * heights.size, 0) +
    promises.reduce((sum, { blockers }) => sum + ID_BYTES * blockers.length, 0)
  )
}
