/**
 * Counts the values that signers return for one read, and decides the result (READ-35).
 *
 * The order of an object's fields is part of the result, because a query may return a ranking that
 * way. If only the content were compared, the signer that answers last would choose the order. But
 * honest signers can differ in the order too, for example if a state machine lists a hash table,
 * and their reads must still end.
 */
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256OfText } from '../../base/hash.js'

/** The signers that have returned one value, in any order of its fields. */
interface Votes<Signer> {
  /** The hash of the first text in which each signer has sent the value. */
  orders: Map<Signer, string>
  /** A text that so many signers have sent that one of them is honest. */
  vouchedText?: string
}

/** The JSON text of a result, which is empty if there is no value, and the signers that returned it. */
export interface AgreedText<Signer> {
  text: string
  signers: Signer[]
}

/** Values are remembered by their hashes, because a Byzantine signer may send many large ones. */
export class ValueTally<Signer> {
  readonly #byContent = new Map<string, Votes<Signer>>()
  /** Spares sorting the fields of a text that was seen before. */
  readonly #byText = new Map<string, Votes<Signer>>()

  /** `needed` signers must return the same value, and at most `byzantine` signers lie. */
  constructor(private readonly limits: { needed: number; byzantine: number }) {}

  /** Whether any two replies have differed. */
  get hasDisagreement(): boolean {
    return this.#byText.size > 1
  }

  /** Counts a reply, and returns the result if that is now decided. */
  add(signer: Signer, value: unknown): AgreedText<Signer> | undefined {
    const { needed, byzantine } = this.limits
    const text = value === undefined ? '' : JSON.stringify(value)
    const sorted = () => (value === undefined ? '' : canonicalJson(value as Json))
    const order = sha256OfText(text)
    const votes = getOrAdd(this.#byText, order, () =>
      getOrAdd(this.#byContent, sha256OfText(sorted()), () => ({ orders: new Map() })),
    )
    const { orders } = votes
    if (!orders.has(signer)) orders.set(signer, order)
    const countOf = (hash: string) => [...orders.values()].filter((other) => other === hash).length
    if (countOf(order) >= Math.min(needed, byzantine + 1)) votes.vouchedText ??= text
    if (orders.size < needed) return undefined
    const signers = [...orders.keys()]
    if (votes.vouchedText !== undefined) return { text: votes.vouchedText, signers }
    // Byzantine signers alone cannot cause this many deviations, so the query has no single order.
    const deviations = orders.size - Math.max(...[...orders.values()].map(countOf))
    return deviations > byzantine ? { text: sorted(), signers } : undefined
  }
}
