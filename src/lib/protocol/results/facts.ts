/**
 * Defines facts, the results of execution that are equal at all honest nodes, and their leaf hashes
 * (protocol/results.md, *Facts*).
 */

import type { Id } from '../../base/bytes.js'
import { canonicalJson, type Json, quoteJson } from '../../base/canonical-json.js'
import { unreachable } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import { canonicalReceipt } from '../../base/receipt-text.js'

/** States that a batch was executed. */
export interface BatchFact {
  type: 'batch'
  batchId: Id
  epoch: number
  /** The index of the batch's root signer in the manifest of `epoch`. */
  rootSigner: number
  sequence: number
  /** The number of the batch's receipt facts. */
  receipts: number
}

/**
 * States where a transaction was executed, and with which receipt. A transaction without keys may
 * be a duplicate at one node and not at another, so its fact states only that the batch contains
 * it: `position` is empty and `receipt` is null.
 */
export interface ReceiptFact {
  type: 'receipt'
  batchId: Id
  index: number
  txId: Id
  /** The height of the batch on each of the transaction's own keys. */
  position: Readonly<Record<string, number>>
  /** The receipt, as a JSON value. The order of its fields does not matter. */
  receipt: unknown
}

/**
 * A receipt fact of this node. It is hashed without a `position` object, which would cost more than
 * the hash.
 */
export class OwnReceiptFact implements ReceiptFact {
  readonly type = 'receipt'

  /** `heights` are those of the batch, and include all of the transaction's `keys`. */
  constructor(
    readonly batchId: Id,
    readonly index: number,
    readonly txId: Id,
    readonly receipt: unknown,
    private readonly keys: readonly string[],
    private readonly heights: ReadonlyMap<string, number>,
  ) {}

  get position(): Record<string, number> {
    return Object.fromEntries(this.keys.map((key) => [key, this.heights.get(key) ?? 0]))
  }

  /** The canonical JSON of `position`, which sorts keys by UTF-16 units and not by bytes. */
  get positionText(): string {
    let text = ''
    for (const key of this.keys.length > 1 ? this.keys.toSorted() : this.keys)
      text += `${text === '' ? '' : ','}${quoteJson(key)}:${this.heights.get(key) ?? 0}`
    return `{${text}}`
  }

  /** The heights in the order of the transaction's keys, each after a comma. */
  get heightsText(): string {
    let text = ''
    for (const key of this.keys) text += `,${this.heights.get(key) ?? 0}`
    return text
  }

  /** Whether another fact about the same batch has the same hash. */
  equals(other: OwnReceiptFact | undefined): boolean {
    return (
      other?.index === this.index &&
      (other.receipt === this.receipt || canonicalReceipt(other.receipt) === canonicalReceipt(this.receipt)) &&
      this.keys.every((key) => other.heights.get(key) === this.heights.get(key))
    )
  }
}

/** States the value that a key of a keyed state machine had in an epoch at a height. */
export interface ValueFact {
  type: 'value'
  epoch: number
  key: string
  height: number
  /** The hash of the value (protocol/state.md, *Hashes*), or null if the key had none. */
  valueHash: Id | null
}

/** States the same as several receipt facts of a batch (`receipt-pages.ts`). */
export interface PageFact {
  type: 'page'
  batchId: Id
  /** The rows as canonical JSON. The text is hashed as it is. */
  text: string
}

/** A result of execution that a result certificate can cover. */
export type Fact = BatchFact | ReceiptFact | PageFact | ValueFact

/** Returns the hash of a fact, which is a leaf of a fact tree. */
export function leafHash(fact: Fact): Id {
  if (fact.type === 'page') return sha256OfText(`musig/v1/fact\0["page",${quoteJson(fact.batchId)},${fact.text}]`)
  return sha256OfText(`musig/v1/fact\0${canonicalJson(fieldsOf(fact) as Json)}`)
}

/**
 * Returns the `leafHash` of each fact. Most of the time of a hash goes into its text, so this
 * reuses the text of a batch id or a receipt that the previous fact has too.
 */
export function leafHashes(facts: readonly Fact[]): Id[] {
  const [batchText, receiptText] = [reusingLastText(), reusingLastText()]
  return facts.map((fact) => {
    if (fact.type !== 'receipt') return leafHash(fact)
    const { batchId, index, txId, receipt } = fact
    const own =
      fact instanceof OwnReceiptFact
        ? `${index},"${txId}",${fact.positionText}`
        : `${canonicalJson(index)},${canonicalJson(txId)},${canonicalJson(fact.position)}`
    return sha256OfText(`musig/v1/fact\0["receipt",${batchText(batchId)},${own},${receiptText(receipt)}]`)
  })
}

function reusingLastText(): (value: unknown) => string {
  let last: { value: unknown; text: string } | undefined
  return (value) => {
    if (!last || last.value !== value) last = { value, text: canonicalReceipt(value) }
    return last.text
  }
}

function fieldsOf(fact: Exclude<Fact, PageFact>): unknown[] {
  switch (fact.type) {
    case 'batch':
      return [fact.type, fact.batchId, fact.epoch, fact.rootSigner, fact.sequence, fact.receipts]
    case 'receipt':
      return [fact.type, fact.batchId, fact.index, fact.txId, fact.position, fact.receipt]
    case 'value':
      return [fact.type, fact.epoch, fact.key, fact.height, fact.valueHash]
    default:
      return unreachable(fact)
  }
}

/** The maximum nesting depth of a fact. It leaves room for the deepest valid receipt. */
const MAX_FACT_DEPTH = 512

/**
 * Whether the hash of an untrusted fact covers exactly what its reader sees. JSON text such as
 * `1e999` or `-0` is parsed to a value that would be hashed as `null` or `0`, and half of a
 * surrogate pair in the text of a page would be hashed as U+FFFD.
 */
export function isHashedExactly(fact: Fact): boolean {
  return fact.type === 'page' ? !/\p{Surrogate}/u.test(fact.text) : isExactJson(fieldsOf(fact), MAX_FACT_DEPTH)
}

function isExactJson(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0)
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean'
  if (value === null) return true
  if (depth === 0) return false
  if (Array.isArray(value)) return value.every((item) => isExactJson(item, depth - 1))
  // `Object.values` takes more than twice as long for a position, which is a dictionary in V8.
  return Object.keys(value).every((key) => isExactJson((value as Record<string, unknown>)[key], depth - 1))
}
