/**
 * Short digests of what a user's state machine made of the latest transactions, so that the first
 * transaction can be found that signers understood differently. Owns how these are kept and told;
 * `cluster/machine-agreement.ts` compares them.
 *
 * Transactions without a common key may be executed in different orders. So each digest of the
 * state comes with the sum of all transactions executed by then. States are compared at equal sums,
 * and receipts where the logs of the transaction's keys are equal up to it.
 */
import { fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { sha256 } from '../../base/hash.js'
import type { KeyLogs } from '../../core/ordering/key-logs.js'
import type { Receipt } from '../../machine/state-machine.js'

/** A transaction in the answer. */
export interface HistoryEntry {
  txId: Id
  batchId: Id
  index: number
  /** A digest of the logs of its keys up to its batch; empty if it has no keys. */
  order: string
  /** A digest of its receipt. */
  receipt: string
  /** The digest of the state after it; null if none was made. */
  digest: Id | null
}

/** The answer to GET /api/machine. */
export interface HistoryAnswer {
  name: string
  /** Whether `transactions` are all that were ever executed. */
  isWhole: boolean
  /**
   * At the state before the first of them: the exclusive or of the ids of all transactions executed
   * by then, and the digest if it is known.
   */
  before: { sum: Id; digest: Id | null }
  transactions: HistoryEntry[]
  /** The same for the present state. */
  now: { sum: Id; digest: Id }
}

/** Transactions that are kept. */
const KEPT = 256
/**
 * Bytes that are kept of a receipt's digest. Few are enough, for there is nothing to gain by a
 * collision.
 */
const SHORT = 8

interface Kept extends Omit<HistoryEntry, 'order'> {
  heights: ReadonlyMap<string, number>
}

export class MachineHistory {
  readonly #kept: Kept[] = []
  #dropped = false
  #before = new Uint8Array(32)
  #beforeDigest: Id | null
  readonly #sum = new Uint8Array(32)

  /** `digest`: that of the state before the first transaction. */
  constructor(digest: Id) {
    this.#beforeDigest = digest
  }

  /**
   * Takes in transactions that were executed before and are not listed. `digest`: that of the state
   * after them.
   */
  skip(txIds: Iterable<Id>, digest: Id): void {
    for (const txId of txIds) add(this.#sum, txId)
    this.#before.set(this.#sum)
    this.#kept.length = 0
    this.#dropped = true
    this.#beforeDigest = digest
  }

  /** Takes in the transaction that was executed last. */
  executed(
    place: { txId: Id; batchId: Id; index: number; heights: ReadonlyMap<string, number> },
    receipt: Receipt,
  ): void {
    add(this.#sum, place.txId)
    this.#kept.push({
      ...place,
      receipt: toHex(sha256(utf8(canonicalJson(receipt as Json))).subarray(0, SHORT)),
      digest: null,
    })
    // Several at once, for each removal moves all others.
    if (this.#kept.length < 2 * KEPT) return
    const old = this.#kept.splice(0, KEPT)
    for (const { txId } of old) add(this.#before, txId)
    this.#beforeDigest = old.at(-1)?.digest ?? null
    this.#dropped = true
  }

  /** Whether the state after the last transaction has no digest yet. */
  get isUnseen(): boolean {
    return this.#kept.at(-1)?.digest === null
  }

  /** Takes in the digest of the state after the last transaction. */
  looked(digest: Id): void {
    const last = this.#kept.at(-1)
    if (last) last.digest = digest
  }

  /**
   * The answer. `logs` must reach at least as far as what was executed; `digest`: that of the
   * present state.
   */
  answer(name: string, logs: KeyLogs, digest: Id): HistoryAnswer {
    const orders = new Map<ReadonlyMap<string, number>, string>()
    const orderOf = (heights: ReadonlyMap<string, number>) => {
      const order = orders.get(heights) ?? orderAt(logs, heights)
      orders.set(heights, order)
      return order
    }
    return {
      name,
      isWhole: !this.#dropped,
      before: { sum: toHex(this.#before), digest: this.#beforeDigest },
      transactions: this.#kept.map(({ heights, ...entry }) => ({ ...entry, order: orderOf(heights) })),
      now: { sum: toHex(this.#sum), digest },
    }
  }
}

/** A digest of the logs of these keys up to these heights. */
function orderAt(logs: KeyLogs, heights: ReadonlyMap<string, number>): string {
  const heads = [...heights].map(([key, height]) => `${key}\0${toHex(logs.headOf(key, height))}`)
  return heads.length === 0 ? '' : toHex(sha256(utf8(heads.sort().join('\0'))).subarray(0, SHORT))
}

function add(sum: Uint8Array, txId: Id): void {
  const bytes = fromHex(txId)
  for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] ?? 0) ^ (bytes[i] ?? 0)
}
