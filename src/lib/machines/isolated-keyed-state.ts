/**
 * The state that one transaction of a user's keyed state machine sees. It collects the writes
 * instead of making them, and remembers a broken rule even if the application catches the error.
 */
import { shorten, utf8Length } from '../base/bytes.js'
import type { Json } from '../base/canonical-json.js'
import { parseExactly } from '../base/json-depth.js'
import { LIMITS } from '../core/model/protocol-limits.js'
import type { KeyedState, StoredValue } from './keyed-state-machine.js'
import { exceedsBytes, isStorableKey, MAX_VALUE_BYTES, MAX_WRITTEN_BYTES, toStoredText } from './stored-values.js'

/** Whether a reason names an undeclared key. An application can return the same text. */
export function namesUndeclaredKey(reason: string): boolean {
  return /^the transaction uses the key “.*”, which is not among its dependency keys$/s.test(reason)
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
  #violation: string | undefined

  constructor(
    private readonly keys: readonly string[],
    private readonly read: (key: string) => StoredValue,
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
    const text = toStoredText(value, this.callsToJson)
    if (exceedsBytes(text, MAX_VALUE_BYTES))
      this.#fail(`the value of “${key}” would have more than ${MAX_VALUE_BYTES} bytes`)
    this.writes.set(key, text === 'null' ? undefined : text)
  }

  #requireDeclared(key: unknown): void {
    if (typeof key === 'string' && this.keys.includes(key)) return
    if (this.#violation === undefined && isStorableKey(key)) this.undeclaredKey = key
    const name = isStorableKey(key) ? `the key “${shorten(key, LIMITS.keyBytes)}”` : 'an invalid key'
    this.#fail(`the transaction uses ${name}, which is not among its dependency keys`)
  }

  #fail(reason: string): never {
    this.#violation ??= reason
    throw new Error(reason)
  }
}
