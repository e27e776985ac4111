/**
 * The state that one transaction of a user's keyed state machine sees. It collects the writes
 * instead of making them, and remembers a broken rule even if the application catches the error.
 */
import { shorten, utf8Length } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { parseExactly } from '../../base/json-depth.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { KeyedResult, KeyedState, StoredValue } from './keyed-state-machine.js'
import {
  exceedsBytes,
  isStorableKey,
  LONE_SURROGATE,
  MAX_VALUE_BYTES,
  MAX_WRITTEN_BYTES,
  toStoredText,
} from './stored-values.js'

/** The reason of a transaction that has used an invalid key, under the rules before `quickjs3`. */
export const USES_INVALID_KEY = 'the transaction uses an invalid key, which is not among its dependency keys'

/** Under `quickjs3` these texts are in receipts, so they must never change. */
function explainInvalidKey(key: unknown): string {
  if (typeof key !== 'string') return 'the transaction uses a key that is not a string; convert it to one'
  if (key === '') return `the transaction uses an empty key; give it 1 to ${LIMITS.keyBytes} bytes`
  // JSON escapes half of a surrogate pair, which a receipt cannot contain.
  const uses = `the transaction uses the key “${JSON.stringify(shorten(key, 40)).slice(1, -1)}”`
  if (LONE_SURROGATE.test(key)) return `${uses}, which has half of a surrogate pair; do not cut a character in two`
  if (!exceedsBytes(key, LIMITS.keyBytes)) return `${uses}, which is not in Unicode NFC; normalize it`
  return `${uses} of ${utf8Length(key)} bytes, but a key has at most ${LIMITS.keyBytes} bytes; shorten it, or hash its long parts`
}

/** Makes the explanation of an invalid key the reason in the receipt, as `quickjs3` requires. */
export function withKeyProblemAsReason(result: KeyedResult): KeyedResult {
  const { keyProblem: reason, writes } = result
  return reason === undefined ? result : { receipt: { ok: false, reason }, writes }
}

export interface ReadValue {
  (key: string): StoredValue
  /** Only in a search for keys: learns of each use of a key, and may allow an undeclared one. */
  allows?(key: string): boolean
  /** Learns of each write, even if the transaction then fails. */
  onWrite?(key: string): void
}

/** The reasons in this class are in receipts, so they must never change. */
export class IsolatedState {
  readonly writes = new Map<string, StoredValue>()
  /** The application's access. Its functions also work when they are destructured. */
  readonly access: KeyedState = {
    get: (key) => this.#get(key),
    set: (key, value) => this.#set(key, value),
    delete: (key) => this.#set(key, null),
  }
  /** The valid key that the transaction used without declaring it, if that is why it must fail. */
  undeclaredKey: string | undefined
  /** What is wrong with an invalid key that the transaction used, if that is why it must fail. */
  keyProblem: string | undefined
  #violation: string | undefined

  constructor(
    private readonly keys: readonly string[],
    private readonly read: ReadValue,
    private readonly callsToJson: boolean,
  ) {}

  /** Returns the reason why the transaction must fail, or undefined if it kept the rules. */
  violation(): string | undefined {
    if (this.#violation !== undefined || this.writes.size * MAX_VALUE_BYTES <= MAX_WRITTEN_BYTES) return this.#violation
    let bytes = 0
    for (const text of this.writes.values()) bytes += utf8Length(text ?? '')
    return bytes > MAX_WRITTEN_BYTES ? `the transaction would write more than ${MAX_WRITTEN_BYTES} bytes` : undefined
  }

  #get(key: string): Json | undefined {
    this.#requireDeclared(key)
    const text = this.writes.has(key) ? this.writes.get(key) : this.read(key)
    return text === undefined ? undefined : parseExactly(text)
  }

  #set(key: string, value: Json): void {
    this.#requireDeclared(key)
    this.read.onWrite?.(key)
    const text = toStoredText(value, this.callsToJson)
    if (exceedsBytes(text, MAX_VALUE_BYTES))
      this.#fail(`the value of “${key}” would have more than ${MAX_VALUE_BYTES} bytes`)
    this.writes.set(key, text === 'null' ? undefined : text)
  }

  #requireDeclared(key: unknown): void {
    if (this.read.allows && this.#violation === undefined && isStorableKey(key) && this.read.allows(key)) return
    if (typeof key === 'string' && this.keys.includes(key)) return
    if (!isStorableKey(key)) {
      if (this.#violation === undefined) this.keyProblem = explainInvalidKey(key)
      this.#fail(USES_INVALID_KEY)
    }
    if (this.#violation === undefined) this.undeclaredKey = key
    this.#fail(
      `the transaction uses the key “${shorten(key, LIMITS.keyBytes)}”, which is not among its dependency keys`,
    )
  }

  #fail(reason: string): never {
    this.#violation ??= reason
    throw new Error(reason)
  }
}
