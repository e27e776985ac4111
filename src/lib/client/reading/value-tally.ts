/**
 * Counts the values that signers return for one read, and decides the result (READ-35).
 *
 * The order of an object's fields is part of the result, because a query may return a ranking that
 * way. If only the content were compared, the signer that answers last would choose the order. But
 * outside the sandbox, honest signers can differ in the order too, for example if a state machine
 * lists a hash table, and their reads must still end.
 */
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256OfText } from '../../base/hash.js'

/** The signers that have returned one value, in any order of its fields. */
interface Votes<Signer> {
  signers: Set<Signer>
  /** For the hash of each text of the value, the signers that have sent it in any of their replies. */
  orders: Map<string, Set<Signer>>
  /** A text that so many signers have sent that one of them is honest. */
  vouchedText?: string
}

/** The JSON text of a result, which is empty if there is no value, and the signers that returned it. */
export interface AgreedText<Signer> {
  text: string
  signers: Signer[]
}

export interface TallyRules {
  /** How many signers must return the same value. */
  needed: number
  /** How many signers may lie. */
  byzantine: number
  /** Whether honest signers in the same state return the same text, so that sorting is never right. */
  isDeterministic: boolean
}

/** Values are remembered by their hashes, because a Byzantine signer may send many large ones. */
export class ValueTally<Signer> {
  readonly #byContent = new Map<string, Votes<Signer>>()
  /** Spares sorting the fields of a text that was seen before. */
  readonly #byText = new Map<string, Votes<Signer>>()

  constructor(private readonly rules: TallyRules) {}

  /** Whether any two replies have differed. */
  get hasDisagreement(): boolean {
    return this.#byText.size > 1
  }

  /**
   * Counts a reply, and returns the result if that is now decided. `absent` is the number of signers
   * whose replies are no longer expected.
   */
  add(signer: Signer, value: unknown, absent: number): AgreedText<Signer> | undefined {
    const { needed, byzantine, isDeterministic } = this.rules
    const text = value === undefined ? '' : JSON.stringify(value)
    const sorted = () => (value === undefined ? '' : canonicalJson(value as Json))
    const order = sha256OfText(text)
    const votes = getOrAdd(this.#byText, order, () =>
      getOrAdd(this.#byContent, sha256OfText(sorted()), () => ({ signers: new Set<Signer>(), orders: new Map() })),
    )
    // Later replies count too, because a ranking can change during the read in nothing but its order.
    const senders = getOrAdd(votes.orders, order, () => new Set<Signer>()).add(signer)
    if (senders.size >= Math.min(needed, byzantine + 1)) votes.vouchedText ??= text
    const signers = [...votes.signers.add(signer)]
    if (signers.length < needed) return undefined
    if (votes.vouchedText !== undefined) return { text: votes.vouchedText, signers }
    if (isDeterministic) return undefined
    // If the query had a single order, this many signers could not deviate from it or be absent.
    const deviations = signers.length - Math.max(...[...votes.orders.values()].map(({ size }) => size))
    return deviations + absent > byzantine ? { text: sorted(), signers } : undefined
  }
}
