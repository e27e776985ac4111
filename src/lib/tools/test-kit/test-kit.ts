/** Runs an application in the real sandbox, without a cluster, on a clock that a test moves. */

import { LAYOUT_PATH, type Layout } from '../../app/machine/keys.js'
import { compareText, fromHex } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { jsonPayload } from '../../client/submitting/submit-new.js'
import { openInSharedSandbox } from '../../node/execution/keyed/shared-sandbox.js'
import type { DryRunResult, Task } from '../../node/execution/machine-runtime.js'
import { runsMigration } from '../../node/execution/versions/data-version.js'
import { migratedEntries, oldStateIn } from '../../node/execution/versions/migrate-entries.js'
import { introducesGrants, withoutGrantsKeys } from '../../node/execution/versions/migrate-grants.js'
import { PLACEHOLDER_KEY } from '../../protocol/contract/dry-run.js'
import { idOf } from '../../protocol/machines/compliance-test-harness.js'
import { grantsIn, grantsKeysOf, mayRead } from '../../protocol/machines/grants.js'
import { explainHidden, isAlwaysDefault, isListing, listedKeysOf } from '../../protocol/machines/hidden-values.js'
import type { KeyRange, StoredEntry, Timer } from '../../protocol/machines/keyed-state-machine.js'
import { NONCE_BYTES } from '../../protocol/machines/new-transaction.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'
import { hasGrants } from '../../protocol/machines/state-machine-versions.js'
import { isDependencyKey } from '../../protocol/machines/stored-values.js'
import { firingOf, TIMER_PREFIX } from '../../protocol/machines/timers.js'
import { EPOCH_KEY, normalizeKeys } from '../../protocol/model/dependency-keys.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { defaultExpiry } from '../../protocol/model/retention.js'
import { type Transaction, transactionId } from '../../protocol/model/transaction.js'
import { checkingLayout } from '../cluster/apps/check-layout.js'
import { checkingSealedRows } from '../cluster/apps/check-sealed-rows.js'
import { checkingTimers } from '../cluster/apps/check-timers.js'
import { checkDataVersion } from '../cluster/reconfiguration/check-data-version.js'
import { entriesOf } from '../cluster/state-export/initial-entries.js'
import { type OpenVersion, openVersion } from './open-machine.js'
import { PendingTimers } from './pending-timers.js'
import { scratchInMemory } from './scratch-in-memory.js'
import { type InitialValues, publicKeyOf } from './starting-state.js'

const START_MS = Date.UTC(2030, 0, 1)
const CLUSTER = { id: idOf('test kit'), retentionSeconds: 86_400 }
const NO_BATCH = '00'.repeat(32)
/** Timers that keep setting one another for the present moment would never let `advance` return. */
const MAX_ROUNDS_AT_ONE_TIME = 1000

/** How a test starts. */
export interface TestKitOptions {
  /** In a file, `!publicKey NAME` stands for the key of the test user of that name. */
  initialValues?: InitialValues | undefined
  /** The first time in Unix milliseconds; by default the start of 2030. */
  timeMs?: number | undefined
}

/** The sender and the keys of a test's transaction. */
export interface TestSubmitOptions {
  /** Any name of a user. Without one, the transaction is unsigned. */
  as?: string | undefined
  /** By default, the keys are found as with `deps: 'auto'`. */
  deps?: readonly string[] | 'auto' | undefined
}

/** Who reads in a test. */
export interface TestReadOptions {
  /** Reads with the role `user` as this user, and throws `BAD_INPUT` if a signer would refuse. */
  as?: string | undefined
}

/** The sender of a guess, and the states that it must not be able to tell apart. */
export interface TestSecretOptions {
  as?: string | undefined
  /** Two or more sets of stored values, which should lead the transaction into different branches. */
  secrets: readonly Readonly<Record<string, Json>>[]
}

/** A timer that has fired, with the receipt of its handler. */
export interface FiredTimer extends Timer {
  receipt: Receipt
}

/**
 * An application under test. If its code throws or exceeds a budget, the state changes as on a
 * node, and then the method throws `MACHINE_FAILED` with the position in the source.
 */
export class TestKit {
  #version: OpenVersion
  #timers: PendingTimers
  #timeMs: number
  #transactions = 0
  readonly #heights = new Map<string, number>()

  /**
   * Loads the file that `--machine` would get. Throws `BAD_INPUT`, `NOT_FOUND` or `MACHINE_FAILED`.
   */
  static async open(file: string, { initialValues, timeMs = START_MS }: TestKitOptions = {}): Promise<TestKit> {
    checkMilliseconds(timeMs, 'timeMs')
    return new TestKit(await openVersion(file, initialValues), timeMs)
  }

  private constructor(version: OpenVersion, timeMs: number) {
    this.#version = version
    this.#timers = timersOf(version)
    this.#timeMs = timeMs
  }

  /** The time that transactions see. Only `advance` moves it. */
  get timeMs(): number {
    return this.#timeMs
  }

  /** The pending timers, the earliest first. */
  get timers(): Timer[] {
    return this.#timers.all
  }

  /**
   * Executes a transaction whose payload is bytes or a JSON value. One that `check` rejects fails
   * too.
   */
  submit(payload: unknown, { as, deps = 'auto' }: TestSubmitOptions = {}): Receipt {
    const unkeyed = this.#newTransaction(payload, as)
    const transaction = deps === 'auto' ? this.#withFoundKeys(unkeyed) : signed(unkeyed, clientKeys(deps))
    const reason = this.#version.machine.check(transaction)
    return reason === undefined ? this.#execute(transaction).receipt : { ok: false, reason }
  }

  /** Returns the keys that a key search shows to the sender, in the order of their use. */
  findKeys(payload: unknown, { as }: Pick<TestSubmitOptions, 'as'> = {}): string[] {
    return this.#findKeys(this.#newTransaction(payload, as), this.#timeMs)
  }

  /**
   * Throws `CHECK_FAILED` unless a transaction uses the same keys, in the same order, under each
   * secret. Its sender could otherwise test a guess for free, with a key search or by leaving out a
   * key. The state does not change.
   */
  assertSameKeys(payload: unknown, { as, secrets }: TestSecretOptions): void {
    const unkeyed = this.#newTransaction(payload, as)
    const [first = [], ...others] = secrets.map((values) =>
      this.#withValues(values, () => this.#findKeys(unkeyed, this.#timeMs)),
    )
    const index = others.findIndex((keys) => JSON.stringify(keys) !== JSON.stringify(first))
    if (index >= 0)
      throw new MusigError(
        'CHECK_FAILED',
        `the transaction uses the keys ${JSON.stringify(first)} under secrets[0], but ${JSON.stringify(others[index])} under secrets[${index + 1}]; read all of them before branching on the secret`,
      )
    if (others.length === 0 || !secrets.some((values) => first.some((key) => Object.hasOwn(values, key))))
      throw new MusigError(
        'BAD_INPUT',
        `there is nothing to compare; give two or more secrets for keys that the transaction uses, which are ${JSON.stringify(first)}`,
      )
  }

  /** Returns the stored value of a key, or undefined. */
  get<T = Json>(key: string, { as }: TestReadOptions = {}): T | undefined {
    if (as !== undefined) this.#requireGrant(as, key)
    const [entry] = this.#version.machine.entries([key])
    if (entry && as !== undefined && this.#isHidden(key)) throw new MusigError('BAD_INPUT', explainHidden(key))
    return entry && (parseExactly(entry[1]) as T)
  }

  /** Answers a path as `musig query` does, or returns undefined for “not found”. */
  query<T = Json>(path: string, { as }: TestReadOptions = {}): T | undefined {
    if (as !== undefined) this.#requireGrant(as, path)
    const answer = this.#version.machine.query(path)
    const listsValues = as !== undefined && isListing(path) && !this.#isHidden(path)
    if (listsValues && listedKeysOf(answer).some((key) => this.#isHidden(key)))
      throw new MusigError('BAD_INPUT', explainHidden(path))
    return answer as T | undefined
  }

  /** Moves the clock forward, and fires each timer that becomes due on the way, at its own time. */
  advance(delayMs: number): FiredTimer[] {
    checkMilliseconds(delayMs, 'the delay')
    const [endMs, fired] = [this.#timeMs + delayMs, [] as FiredTimer[]]
    for (let rounds = 0; ; rounds++) {
      const { first } = this.#timers
      if (!first || first.atMs > endMs) break
      if (first.atMs > this.#timeMs) [this.#timeMs, rounds] = [first.atMs, 0]
      if (rounds === MAX_ROUNDS_AT_ONE_TIME)
        throw new MusigError(
          'MACHINE_FAILED',
          `the timer “${first.name}” is due after ${rounds} rounds of firings at the same time; set it for a later time than position.timeMs`,
        )
      const before = fired.length
      for (const timer of this.#timers.due(this.#timeMs)) fired.push(...this.#fire(timer))
      // A version without `onTimer` leaves all timers pending.
      if (fired.length === before) break
    }
    this.#timeMs = endMs
    return fired
  }

  /**
   * Switches to another file as `musig machine upgrade` does. If that throws, nothing has changed.
   */
  async upgrade(file: string): Promise<void> {
    const [old, next] = [this.#version.machine, await openVersion(file)]
    try {
      const formats = { running: old.dataFormat(), next: next.machine.dataFormat() }
      checkDataVersion(formats, next.name, file)
      const migrates = next.name !== this.#version.name && runsMigration(formats.running, formats.next, next.name)
      next.machine.replaceEntries(await upgradedEntries(this.#version, next, migrates))
    } catch (error) {
      next.machine.close()
      throw error
    }
    this.#version = next
    this.#timers = timersOf(next)
    old.close()
  }

  /**
   * Releases the application. A sandboxed one does not keep the process alive even without this.
   */
  close(): void {
    this.#version.machine.close()
  }

  #requireGrant(user: string, path: string): void {
    const [{ machine, name }, publicKey] = [this.#version, publicKeyOf(user)]
    const grants = machine.entries(grantsKeysOf(publicKey)).flatMap(([, text]) => grantsIn(text))
    if (!hasGrants(name) || !mayRead(publicKey, grants, path))
      throw new MusigError('BAD_INPUT', `the application has not granted “${path}” to the user “${user}”`)
  }

  #isHidden(path: string): boolean {
    return !isAlwaysDefault(path) && !this.#version.machine.isDefaultPath(path)
  }

  #withValues<T>(values: Readonly<Record<string, Json>>, run: () => T): T {
    const { machine, name } = this.#version
    const entries = entriesOf({ file: 'secrets', json: values }, name)
    const before = new Map(entries.map(([key]) => [key, machine.entries([key])[0]?.[1]]))
    machine.write(new Map(entries))
    try {
      return run()
    } finally {
      machine.write(before)
    }
  }

  #fire(timer: Timer): FiredTimer[] {
    const { receipt, writes } = this.#execute(firingOf(timer, this.#nextNonce, null))
    return writes.length === 0 ? [] : [{ ...timer, receipt }]
  }

  #newTransaction(given: unknown, user: string | undefined): Transaction {
    const payload = given instanceof Uint8Array ? given : jsonPayload(given)
    if (payload.length > LIMITS.payloadBytes)
      throw new MusigError(
        'BAD_INPUT',
        `the payload has ${payload.length} bytes, but may have only ${LIMITS.payloadBytes}`,
      )
    const client = user === undefined ? null : fromHex(publicKeyOf(user))
    const expiry = defaultExpiry(CLUSTER, Math.floor(this.#timeMs / 1000))
    return { deps: [], payload, client, nonce: this.#nextNonce, expiry, signature: null }
  }

  /**
   * A signer searches at another time than the transaction gets, so it never finds a key that is
   * named after the millisecond. A key that changes only at a deadline is found at the client's next
   * attempt, so the kit searches on both sides of the present.
   */
  #withFoundKeys(unkeyed: Transaction): Transaction {
    const first = signed(unkeyed, this.#findKeys(unkeyed, this.#timeMs + 1).sort(compareText))
    if (this.#timeMs === 0 || this.#try(this.#taskOf(first)).undeclaredKey === undefined) return first
    return signed(unkeyed, this.#findKeys(unkeyed, this.#timeMs - 1).sort(compareText))
  }

  /** In the order of use. As at a signer, the transaction has neither a signature nor a batch yet. */
  #findKeys(unkeyed: Transaction, timeMs: number): string[] {
    for (let found: string[] = []; ; ) {
      const deps = found.length > 0 ? found.toSorted(compareText) : [PLACEHOLDER_KEY]
      const { transaction, position } = this.#taskOf({ ...unkeyed, deps })
      const { undeclaredKey } = this.#try({ transaction, position: { ...position, batchId: NO_BATCH, timeMs } })
      if (undeclaredKey === undefined) return found.length > 0 ? found : deps
      if (undeclaredKey === EPOCH_KEY || !isDependencyKey(undeclaredKey))
        throw new MusigError('BAD_INPUT', `the transaction uses the key “${undeclaredKey}”, which it cannot declare`)
      if (found.length === LIMITS.keysPerTransaction)
        throw new MusigError(
          'BAD_INPUT',
          `the transaction uses more than ${found.length} keys, such as “${undeclaredKey}”; use fewer, and derive none from position.txId, which changes with the keys`,
        )
      found = [...found, undeclaredKey]
    }
  }

  #execute(transaction: Transaction): DryRunResult {
    const task = this.#taskOf(transaction)
    const result = this.#try(task)
    this.#version.machine.write(new Map(result.writes.map(([key, value]) => [key, value ?? undefined])))
    for (const [key, value] of result.writes) this.#timers.onWrite(key, value ?? undefined)
    for (const [key, height] of task.position.heights) this.#heights.set(key, height)
    this.#transactions++
    if (!result.exception) return result
    const { message, frames } = result.exception
    throw new MusigError('MACHINE_FAILED', [`the state machine failed: ${message}`, ...frames].join(', at '))
  }

  #try(task: Task): DryRunResult {
    const { machine } = this.#version
    return machine.dryRun(task, machine.entries(task.transaction.deps))
  }

  /** Each transaction is a batch of its own. As on a cluster, its id changes with its keys. */
  #taskOf(transaction: Transaction): Task {
    const heights = new Map(transaction.deps.map((key) => [key, (this.#heights.get(key) ?? 0) + 1]))
    const ids = { batchId: idOf(`batch ${this.#transactions}`), txId: transactionId(CLUSTER.id, transaction) }
    return { transaction, position: { ...ids, index: 0, heights, timeMs: this.#timeMs } }
  }

  get #nextNonce(): Uint8Array {
    return fromHex(idOf(`nonce ${this.#transactions}`)).slice(0, NONCE_BYTES)
  }
}

function timersOf({ machine }: OpenVersion): PendingTimers {
  return new PendingTimers(machine.entries({ prefix: TIMER_PREFIX }))
}

/** Adds the keys, and for a sender a signature that differs with each transaction, but is not valid. */
function signed(unkeyed: Transaction, deps: string[]): Transaction {
  const transaction = { ...unkeyed, deps }
  const half = idOf(`signature ${transactionId(CLUSTER.id, transaction)}`)
  return { ...transaction, signature: transaction.client && fromHex(half + idOf(half)) }
}

function clientKeys(keys: readonly string[]): string[] {
  if (keys.includes(EPOCH_KEY)) throw new MusigError('BAD_INPUT', `the key “${EPOCH_KEY}” is reserved`)
  const normalized = normalizeKeys(keys)
  if (normalized.length <= LIMITS.keysPerTransaction) return normalized
  throw new MusigError(
    'BAD_INPUT',
    `a transaction may have ${LIMITS.keysPerTransaction} keys, not ${normalized.length}`,
  )
}

function checkMilliseconds(value: number, what: string): void {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new MusigError('BAD_INPUT', `${what} must be a whole number of milliseconds from 0, not ${value}`)
}

async function upgradedEntries(old: OpenVersion, next: OpenVersion, migrates: boolean): Promise<StoredEntry[]> {
  async function* entries(range?: KeyRange) {
    yield old.machine.entries(range)
  }
  for await (const _ of checkingSealedRows(next.code, entries()));
  const kept = introducesGrants(old.name, next.name) ? withoutGrantsKeys(entries()) : entries()
  const groups: (readonly StoredEntry[])[] = []
  if (migrates)
    for await (const _ of checkingTimers(next.code, entries({ prefix: TIMER_PREFIX }), openInSharedSandbox));
  const readRunningLayout = async () => old.machine.query(LAYOUT_PATH) as Layout | undefined
  for await (const group of migrates
    ? migratedEntries(next.code, oldStateIn({ entries }, old.name), scratchInMemory)
    : checkingLayout(next.code, kept, readRunningLayout, openInSharedSandbox))
    groups.push(group)
  return groups.flat()
}
