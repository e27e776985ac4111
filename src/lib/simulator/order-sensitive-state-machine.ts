/**
 * The simulator's state machine. Each transaction hashes its id together with the current values of
 * its keys, and stores the result under those keys. Different execution orders therefore give
 * different digests. Execution ignores payloads.
 */
import { fromUtf8, toHex, utf8 } from '../base/bytes.js'
import { digestOf } from '../base/hash.js'
import type { Position, Receipt, StateMachine } from '../protocol/machines/state-machine.js'
import type { Transaction } from '../protocol/model/transaction.js'

/** The payload that marks a transaction as invalid, so that signers reject it. */
export const INVALID_PAYLOAD = utf8('invalid')

const INITIAL_STATE = new Uint8Array(32)

/** A state machine whose digest reveals the order: the XOR of H(key, value) over all keys. */
export class MixingMachine implements StateMachine {
  readonly #states = new Map<string, Uint8Array>()
  readonly #digest = new Uint8Array(32)

  check(transaction: Transaction): string | undefined {
    return checkTransaction(transaction)
  }

  apply(transaction: Transaction, position: Position): Receipt {
    const before = transaction.deps.map((key) => this.#states.get(key) ?? INITIAL_STATE)
    const mixed = digestOf(utf8(position.txId), ...before)
    for (const key of transaction.deps) {
      this.#toggle(key)
      this.#states.set(key, mixed)
      this.#toggle(key)
    }
    return { ok: true, result: transaction.deps.length }
  }

  query(path: string): unknown {
    const state = this.#states.get(path)
    return state && toHex(state)
  }

  digest(): Uint8Array {
    return this.#digest.slice()
  }

  snapshot(): Uint8Array {
    return utf8(JSON.stringify([...this.#states].map(([key, state]) => [key, [...state]])))
  }

  restore(snapshot: Uint8Array): void {
    const text = fromUtf8(snapshot) ?? ''
    for (const key of this.#states.keys()) this.#toggle(key)
    this.#states.clear()
    for (const [key, state] of JSON.parse(text) as [string, number[]][]) {
      this.#states.set(key, Uint8Array.from(state))
      this.#toggle(key)
    }
  }

  /** XORs a key's contribution into the digest, which either adds or removes that contribution. */
  #toggle(key: string): void {
    const state = this.#states.get(key)
    if (!state) return
    const part = digestOf(utf8(key), state)
    for (let i = 0; i < 32; i++) this.#digest[i] = (this.#digest[i] ?? 0) ^ (part[i] ?? 0)
  }
}

/** The state machine's validity check. Returns the reason if the transaction is invalid. */
export function checkTransaction(transaction: Transaction): string | undefined {
  const { payload } = transaction
  const isInvalid = payload.length === INVALID_PAYLOAD.length && payload.every((byte, i) => byte === INVALID_PAYLOAD[i])
  return isInvalid ? 'planned to be invalid' : undefined
}
