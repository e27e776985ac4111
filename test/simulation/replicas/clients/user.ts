/** Makes random calls with one client, and checks what they return against the history. */
import assert from 'node:assert/strict'
import { equalBytes, type Id } from '../../../../src/lib/base/bytes.js'
import { MusigError } from '../../../../src/lib/base/errors.js'
import type { ClientResult } from '../../../../src/lib/client/verifying/verify-results.js'
import type { WatchedValue } from '../../../../src/lib/client/watching/watched-values.js'
import { unsignedTransaction } from '../../../../src/lib/protocol/machines/new-transaction.js'
import { clockMarginSeconds, maxLifetimeSeconds } from '../../../../src/lib/protocol/model/retention.js'
import { signTransaction, type Transaction, transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import type { Dice } from '../../dice.js'
import { INDIRECT } from '../application.js'
import type { Cluster } from '../cluster.js'
import { FAKE } from '../host.js'
import { type CheckedClient, OVERRUN_MS } from './checked-client.js'
import { CheckedWatch } from './checked-watch.js'

/** The lists of these keys only grow, so the length of a list shows its age. */
const KEYS = ['hot', 'hot', 'hot', 'other']
const TIMEOUTS_MS = [30, 400, 2_000, 2_000, 10_000]
const MAX_ATTEMPTS = 3
const MAX_PAUSE_MS = 5_000

type List = { ids: string[] } | undefined

export class User {
  /** These checks need the final history: a result can be certified before its batch is committed. */
  readonly lastChecks: (() => void)[] = []
  /** The longest list of each key that the client has shown. */
  readonly #seen = new Map<string, number>()
  readonly #uncertain: Transaction[] = []
  readonly #secretKey: Uint8Array
  /**
   * A plain user has ample timeouts, and only submits and reads. Failovers, watches and fresh reads
   * all bring a session up to date, so a user that mixes them hides the faults of sessions.
   */
  readonly #isPlain: boolean

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    readonly client: CheckedClient,
  ) {
    this.#secretKey = dice.bytes(32)
    this.#isPlain = dice.chance(0.5)
  }

  act(mayWrite: boolean): Promise<unknown> {
    const { dice } = this
    const [timeoutMs, key] = [this.#isPlain ? Math.max(...TIMEOUTS_MS) : dice.pick(TIMEOUTS_MS), dice.pick(KEYS)]
    if (mayWrite && dice.chance(0.5)) {
      if (dice.chance(0.25)) return this.submitIndirect(timeoutMs)
      const repeated = dice.chance(0.3) ? this.#uncertain.splice(0, 1) : []
      if (repeated.length > 0) return this.#submit(repeated, timeoutMs, true)
      const transactions = Array.from({ length: dice.pick([1, 1, 1, 3]) }, () => this.#newTransaction(key))
      return this.#submit(transactions, timeoutMs, false)
    }
    if (this.#isPlain) return this.read(key, timeoutMs)
    if (dice.chance(0.1)) return this.watch([...new Set([key, dice.pick(KEYS)])], timeoutMs, dice.pick([300, 5_000]))
    if (dice.chance(0.1)) return this.#glance(key, timeoutMs)
    if (dice.chance(0.1)) return Promise.all(KEYS.slice(1).map((one) => this.read(one, dice.pick(TIMEOUTS_MS))))
    return dice.chance(0.15) ? this.#lookUp(timeoutMs) : this.read(key, timeoutMs)
  }

  write(key: string, timeoutMs: number): Promise<void> {
    return this.#submit([this.#newTransaction(key)], timeoutMs, false)
  }

  /** Opens a list or a watched query for a moment. */
  async #glance(key: string, timeoutMs: number): Promise<void> {
    const { cluster, dice } = this
    const watch = new CheckedWatch(cluster, this.client, this.lastChecks, dice.pick(['list', 'list', 'query']), key)
    if (await watch.start(timeoutMs)) cluster.spawn(cluster.sleep(dice.pick([300, 5_000])).then(() => watch.stop()))
  }

  /** Some transactions expire too soon or too late, or have a wrong or a needless signature. */
  #newTransaction(key: string): Transaction {
    const [{ manifest }, { dice }] = [this.cluster, this]
    const seconds = manifest.retentionSeconds ?? 0
    const expiresIn = dice.pick([0, 30, 30, undefined, maxLifetimeSeconds(seconds) + clockMarginSeconds(seconds) + 3])
    const deps = dice.chance(0.05) ? [] : [key]
    const plain = unsignedTransaction(manifest, { deps, payload: Uint8Array.of(1), expiresIn })
    const valid = dice.chance(0.5) ? plain : signTransaction(FAKE.ed25519, manifest.clusterId, this.#secretKey, plain)
    return dice.chance(0.15) ? { ...valid, signature: dice.bytes(64) } : valid
  }

  async #submit(transactions: Transaction[], timeoutMs: number, again: boolean): Promise<void> {
    const [{ history, genesis }, { dice }] = [this.cluster, this]
    const to = dice.pick([undefined, undefined, 'any', 0] as const)
    const options = { timeoutMs, again, to, wait: dice.chance(0.1) ? 'none' : 'executed' } as const
    const idOf = (transaction: Transaction) => transactionId(genesis.clusterId, transaction)
    const what = `submit ${transactions.map((one) => idOf(one).slice(0, 8))}`
    const outcomes = await this.client.call(what, timeoutMs, (client) =>
      transactions.length > 1
        ? client.submitAll(transactions, options)
        : Promise.all(transactions.map((one) => client.submit(one, options))),
    )
    for (const [i, transaction] of transactions.entries()) {
      const [txId, outcome] = [idOf(transaction), outcomes instanceof MusigError ? outcomes : outcomes[i]]
      assert.ok(outcome)
      if (!(outcome instanceof MusigError)) this.#onResult(txId, outcome, options.wait === 'executed')
      else if (!outcome.definite) this.#uncertain.push(transaction)
      else
        this.lastChecks.push(() =>
          this.#expect(
            !history.effective.has(txId),
            `${txId} took effect after the definite error “${outcome.message}”`,
          ),
        )
    }
  }

  /** Submits with `deps: 'auto'`. Each write to `hot` changes which keys the transaction needs. */
  async submitIndirect(timeoutMs: number): Promise<boolean> {
    const { history, genesis, traits } = this.cluster
    const [payload, secretKey] = [Uint8Array.of(INDIRECT, ...this.dice.bytes(8)), this.#secretKey]
    // The timeout applies to the manifest, and to the three steps of each attempt.
    const limitMs = timeoutMs + MAX_ATTEMPTS * (3 * (timeoutMs + OVERRUN_MS) + MAX_PAUSE_MS)
    const outcome = await this.client.call('submit with a key search', limitMs, (client) =>
      client.submitNew({ deps: 'auto', payload, secretKey, maxAttempts: MAX_ATTEMPTS }, { timeoutMs }),
    )
    const isError = outcome instanceof MusigError
    const most = (isError ? outcome.definite : outcome.receipt?.ok === false) ? 0 : 1
    const sender = FAKE.ed25519.publicKey(secretKey)
    const isAttempt = (one: Transaction) =>
      one.client && equalBytes(one.client, sender) && equalBytes(one.payload, payload)
    this.lastChecks.push(() => {
      const { length } = [...history.effective.values()].filter(isAttempt)
      this.#expect(length <= most, `${length} attempts took effect, but the outcome of the call allows ${most}`)
    })
    if (isError) return false
    if (outcome.attempts > 1) traits['a second attempt to find keys'] = true
    this.#onResult(transactionId(genesis.clusterId, outcome.transaction), outcome, true)
    return outcome.receipt?.ok === true
  }

  async #lookUp(timeoutMs: number): Promise<void> {
    const [{ history, genesis }, { dice }] = [this.cluster, this]
    const uncertain = this.#uncertain.map((one) => transactionId(genesis.clusterId, one))
    const txId = dice.pick([...uncertain, ...[...history.results.keys()].slice(-3), '0'.repeat(64)])
    const method = dice.pick(['show', 'wait'] as const)
    const outcome = await this.client.call(`${method} ${txId}`, timeoutMs, (client) =>
      client[method](txId, { timeoutMs }),
    )
    if (outcome instanceof MusigError) this.#expect(!outcome.definite, `a lookup of ${txId} has a definite error`)
    else this.#onResult(txId, outcome, method === 'wait' && outcome.status !== 'rejected')
  }

  #onResult(txId: Id, result: ClientResult, mustBeFinal: boolean): void {
    const { history } = this.cluster
    const isFinal = this.client.habits.verify ? result.verified : result.status === 'executed'
    this.#expect(isFinal || !mustBeFinal, `the result of ${txId} is not final`)
    const { receipt, position } = result
    if (!isFinal || !receipt) return
    if (Object.keys(position).length > 0) this.lastChecks.push(() => history.checkPossiblyPrunedResult(txId, result))
    if (!receipt.ok) return
    this.lastChecks.push(() => this.#expect(history.effective.has(txId), `${txId} has a receipt, but no effect`))
    for (const key of Object.keys(position)) this.#see(key, history.listOf(key).indexOf(txId.slice(0, 8)) + 1)
  }

  /** Reads a key, or the range that holds only this key. */
  async read(key: string, timeoutMs: number): Promise<boolean> {
    const [{ history }, { dice }] = [this.cluster, this]
    const [isRange, fresh, verifyAge] = [dice.chance(0.4), !this.#isPlain && dice.chance(0.15), dice.chance(0.05)]
    const path = isRange ? `${key}*` : key
    const least = Math.max(this.#seen.get(key) ?? 0, fresh ? history.listOf(key).length : 0)
    const what = `read ${path}${fresh ? ' fresh' : ''}`
    const outcome = await this.client.call(what, timeoutMs, (client) =>
      client.read(path, { timeoutMs, fresh, verifyAge }),
    )
    if (outcome instanceof MusigError && outcome.code !== 'NOT_FOUND') return false
    const value = outcome instanceof MusigError ? undefined : outcome.value
    const entries = isRange
      ? (value as { entries: { key: string; value: List }[] }).entries
      : [{ key, value: value as List }]
    const ids = entries.find((entry) => entry.key === key)?.value?.ids ?? []
    this.cluster.log(this.client.habits, `${what}: ${ids.length} of ${history.listOf(key).length} writes`)
    this.#see(key, ids.length)
    this.lastChecks.push(() => {
      assert.deepEqual(ids, history.listOf(key).slice(0, ids.length), `“${what}” returned a false value`)
      // Tokens rely on sequence numbers (protocol/exceptions.md, *Reads and subscriptions*).
      const isExcused = history.hasRepeatedSequence && !fresh
      this.#expect(ids.length >= least || isExcused, `“${what}” went back from ${least} writes to ${ids.length}`)
    })
    return true
  }

  /** Starts a watch. Returns a function that tells whether it has delivered the latest values. */
  async watch(keys: string[], timeoutMs: number, forMs?: number): Promise<(() => boolean) | undefined> {
    const { history, totals } = this.cluster
    const latest = new Map<string, WatchedValue<List>>()
    const committed = new Map(keys.map((key) => [key, history.heightOf(key)]))
    const onValue = (value: WatchedValue<List>) => {
      const { key, epoch, height } = value
      const before = latest.get(key) ?? value
      this.cluster.log(this.client.habits, `watches ${key} at height ${height} of epoch ${epoch}`)
      this.#expect(!this.client.isClosed, 'a watch has delivered a value after close')
      this.#expect(epoch >= before.epoch && height >= before.height, `the watch of ${key} went back`)
      this.#expect(height >= Number(committed.get(key)), `the watch of ${key} began with an old value`)
      latest.set(key, value)
      this.#see(key, value.value?.ids.length ?? 0)
      this.lastChecks.push(() => history.checkValue(value))
      totals['watched values']++
    }
    const warning = ({ message }: Error) => this.cluster.log(this.client.habits, message)
    const stop = await this.client.call(`watch ${keys}`, timeoutMs, (client) =>
      client.watch(keys, onValue, { timeoutMs, warning }),
    )
    if (stop instanceof MusigError) return undefined
    if (forMs !== undefined)
      this.cluster.spawn(
        this.cluster.sleep(forMs).then(() => this.client.call(`unwatch ${keys}`, 0, async () => stop())),
      )
    return () => keys.every((key) => (latest.get(key)?.value?.ids.length ?? 0) === history.listOf(key).length)
  }

  #see(key: string, length: number): void {
    this.#seen.set(key, Math.max(length, this.#seen.get(key) ?? 0))
  }

  #expect(holds: boolean, problem: string): void {
    if (!holds) this.cluster.fail(new Error(`${this.client.habits.name}: ${problem}`))
  }
}
