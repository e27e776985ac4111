/**
 * The harness of the state machine compliance tests. It creates and closes state machines, turns
 * the author's samples into transactions with positions, and compares values. `compliance.ts` has
 * the tests.
 */
import { toHex, utf8 } from '../../base/bytes.js'
import { SeededRandom } from '../../base/prng.js'
import { normalizeKeys } from '../model/dependency-keys.js'
import type { Transaction } from '../model/transaction.js'
import { readReceipt } from './receipt-validation.js'
import type { Position, Receipt, StateMachine } from './state-machine.js'

/** A sample transaction, as the author of a state machine writes it for the compliance tests. */
export interface Sample {
  /** Dependency keys, in any order. */
  deps: readonly string[]
  /** The payload. A string or bytes are used as they are; any other value is encoded as JSON. */
  payload: unknown
  /**
   * The client's Ed25519 public key (32 bytes), or null for an unsigned transaction. By default all
   * samples have the same client.
   */
  client?: Uint8Array | null
}

const FIRST_TIME_MS = Date.UTC(2025, 0, 1)

/** The state machine that `complies` tests, and how it declares the tests. */
export interface Suite {
  /**
   * Declares a test: `test` of `node:test`, of uvu, or of another runner that waits for promises.
   */
  test: (name: string, run: () => Promise<void>) => unknown
  /** The prefix of each test's name. */
  name: string
  /**
   * Creates a new, empty state machine, as `inMemory` and `openMachine` do. If it has a `close`
   * method, the harness calls it at the end of the test.
   */
  make: () => StateMachine | Promise<StateMachine>
  /**
   * Makes a transaction that is usually valid and shares keys with others. All its random choices
   * must come from `random`.
   */
  sample: (random: SeededRandom) => Sample
  /** Throws if the machine is in an impossible state. Called after every transaction. */
  invariant?: (machine: StateMachine) => void
}

/**
 * Returns the public key of test client `i`, for samples that need several clients. No secret key
 * is needed, because signers verify signatures before a state machine sees a transaction.
 */
export function clientKey(i: number): Uint8Array {
  return new Uint8Array(32).fill(i + 1)
}

/** Builds a transaction from a sample. */
export function transactionOf({ deps, payload, client = clientKey(0) }: Sample): Transaction {
  const bytes =
    payload instanceof Uint8Array ? payload : utf8(typeof payload === 'string' ? payload : JSON.stringify(payload))
  return {
    deps: normalizeKeys(deps),
    payload: bytes,
    client,
    nonce: Uint8Array.of(1),
    expiry: null,
    signature: client && new Uint8Array(64),
  }
}

/**
 * Returns the time of the `i`-th transaction of a test, in Unix milliseconds. Times never go
 * backwards, two transactions may share one, and a run covers seconds as well as hours.
 */
export function timeOfStep(i: number): number {
  return FIRST_TIME_MS + 997 * Math.floor(i / 2) + 3_600_000 * Math.floor(i / 40)
}

/**
 * Builds a position for a single transaction, at `height` in the log of each of its keys, and at
 * `timeMs` in Unix milliseconds.
 */
export function positionOf({ deps }: Transaction, height = 1, timeMs = timeOfStep(height)): Position {
  return {
    batchId: idOf('batch'),
    index: 0,
    heights: new Map(deps.map((key) => [key, height])),
    txId: idOf('transaction'),
    timeMs,
  }
}

/** A transaction and its position in the order. */
export interface Step {
  transaction: Transaction
  position: Position
}

/** Creates the state machines and transactions of one compliance test. */
export class ComplianceHarness {
  readonly #suite: Suite
  readonly #made: StateMachine[] = []

  constructor(suite: Suite) {
    this.#suite = suite
  }

  async machine(): Promise<StateMachine> {
    const machine = await this.#suite.make()
    this.#made.push(machine)
    return machine
  }

  random(seed: string): SeededRandom {
    return new SeededRandom(`${this.#suite.name}/${seed}`)
  }

  sample(random: SeededRandom): Transaction {
    return transactionOf(this.#suite.sample(random))
  }

  /**
   * Generates transactions with positions, keeping only those that pass `check`, because a state
   * machine never receives others. Throws if too few samples pass.
   */
  async steps(count: number, seed: string): Promise<Step[]> {
    const [random, machine] = [this.random(seed), await this.machine()]
    const all = Array.from({ length: count }, () => this.sample(random))
    const valid = all.filter((transaction) => machine.check(transaction) === undefined)
    ensure(
      valid.length * 4 >= count,
      `check rejects ${count - valid.length} of ${count} samples as invalid; make sample() return mostly valid transactions`,
    )
    const heights = new Map<string, number>()
    return valid.map((transaction, i) => {
      for (const key of transaction.deps) heights.set(key, (heights.get(key) ?? 0) + 1)
      const [batchId, txId] = [`${seed}/batch`, `${seed}/transaction`].map((what) => idOf(`${what}/${i}`)) as [
        string,
        string,
      ]
      return {
        transaction,
        position: {
          batchId,
          index: 0,
          heights: new Map(transaction.deps.map((key) => [key, heights.get(key) ?? 0])),
          txId,
          timeMs: timeOfStep(i),
        },
      }
    })
  }

  /** Executes a transaction, and checks the receipt and the suite's invariant. */
  apply(machine: StateMachine, { transaction, position }: Step): Receipt {
    const given = machine.apply(transaction, position)
    const receipt = readReceipt(given)
    ensure(
      isEqual(receipt, given),
      `the receipt of ${textOf(transaction)} is not plain JSON: only ${jsonOf(receipt)} survives serialization`,
    )
    this.#suite.invariant?.(machine)
    return receipt
  }

  close(): void {
    for (const machine of this.#made) (machine as { close?: () => void }).close?.()
  }
}

/** Returns a state machine's digest in hex. Throws if the digest does not have 32 bytes. */
export function digestOf(machine: StateMachine): string {
  const digest = machine.digest()
  ensure(digest instanceof Uint8Array && digest.length === 32, 'the digest is not a Uint8Array of 32 bytes')
  return toHex(digest)
}

/** Derives a deterministic id from a label. */
export function idOf(what: string): string {
  return toHex(new SeededRandom(what).bytes(32))
}

/** Whether two values are deeply equal; the order of keys does not matter. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return Object.is(a, b)
  if (Object.getPrototypeOf(a) !== Object.getPrototypeOf(b) || Array.isArray(a) !== Array.isArray(b)) return false
  const [keysOfA, keysOfB] = [Object.keys(a), Object.keys(b)]
  return (
    keysOfA.length === keysOfB.length &&
    keysOfA.every((key) => Object.hasOwn(b, key) && isEqual(Reflect.get(a, key), Reflect.get(b, key)))
  )
}

export function jsonOf(value: unknown): string {
  const text = JSON.stringify(value) ?? 'undefined'
  return text.length <= 300 ? text : `${text.slice(0, 300)}…`
}

/** Describes a transaction briefly for an error message. */
export function textOf({ deps, payload }: Transaction): string {
  const text = String.fromCharCode(...payload.slice(0, 200)).replace(/[^\x20-\x7e]/g, '·')
  return `“${text}${payload.length > 200 ? '…' : ''}” on ${deps.join(', ') || 'no key'}`
}

export function ensure(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(message)
}
