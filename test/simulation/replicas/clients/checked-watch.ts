/**
 * A live list, a row or a watched query of a simulated client. What it shows must be right and must
 * never go back. It must show each write within `STALE_MS`, unless it has warned its caller.
 */
import assert from 'node:assert/strict'
import { MusigError } from '../../../../src/lib/base/errors.js'
import type { Client } from '../../../../src/lib/client/client.js'
import { pagePathOf } from '../application.js'
import type { Cluster } from '../cluster.js'
import type { CheckedClient } from './checked-client.js'

/** The time that protocol/watches.md states in *How long a watch can be stale*. */
export const STALE_MS = 60_000
const CHECK_MS = 1_000
/** The lists of these keys only grow, so the length of a list shows its age. */
const GROWING_KEYS = ['hot', 'other', 'rare']

export type WatchKind = 'list' | 'row' | 'query'
type Values = Record<string, { ids: string[] } | undefined>

export class CheckedWatch {
  /** The warning that the watch has not taken back yet. */
  warning: string | undefined
  readonly #keys: string[]
  #shown: Values = {}
  /** For each check whose writes the watch does not show yet, the number of writes to each key. */
  #owed: { at: number; lengths: number[] }[] = []
  #stop: (() => void) | undefined
  #isStopped = false

  /** It follows the keys that begin with `prefix`. `lastChecks` run when the history is final. */
  constructor(
    private readonly cluster: Cluster,
    private readonly client: CheckedClient,
    private readonly lastChecks: (() => void)[],
    private readonly kind: WatchKind,
    private readonly prefix: string,
  ) {
    this.#keys = GROWING_KEYS.filter((key) => key.startsWith(prefix))
  }

  get name(): string {
    return `the ${this.kind} of “${this.prefix}”`
  }

  get isCurrent(): boolean {
    return this.#shows(this.#committed())
  }

  /** Resolves with whether the watch has started. */
  async start(timeoutMs: number): Promise<boolean> {
    const before = this.#committed()
    // The timeout of a watched query applies to connecting, and again to its first read.
    const limitMs = this.kind === 'query' ? 2 * timeoutMs : timeoutMs
    const stop = await this.client.call(`open ${this.name}`, limitMs, (client) => this.#open(client, timeoutMs))
    if (stop instanceof MusigError) return false
    this.#stop = stop
    this.#expect(this.client.isClosed || this.#shows(before), 'began with an old value')
    this.cluster.spawn(this.#keepChecking())
    return true
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.client.call(`close ${this.name}`, 0, async () => this.#stop?.())
  }

  #open(client: Client, timeoutMs: number): Promise<() => void> {
    const options = {
      timeoutMs,
      warning: (problem: MusigError) => this.#onWarning(problem),
      recovered: () => this.#onRecovery(),
    }
    const path = pagePathOf(this.prefix)
    const onValue = (values: unknown) => this.#onValue(values as Values)
    if (this.kind === 'list') return client.watchPage({ ...options, path, onValue, answer: Object.fromEntries })
    if (this.kind === 'query') return client.watchQuery(path, onValue, options)
    return client.watch(this.#keys, ({ key, value }) => onValue({ ...this.#shown, [key]: value }), options)
  }

  #onValue(values: Values): void {
    const { cluster } = this
    const before = this.#lengthsOf(this.#shown)
    this.#shown = values
    cluster.log(this.client.habits, `${this.name} shows ${this.#lengthsOf(values)} of ${this.#committed()} writes`)
    this.#expect(!this.#isStopped && !this.client.isClosed, 'has delivered a value after its end')
    this.#expect(this.#shows(before), `went back from ${before} writes to ${this.#lengthsOf(values)}`)
    for (const key of this.#keys) {
      const ids = values[key]?.ids ?? []
      this.lastChecks.push(() =>
        assert.deepEqual(ids, cluster.history.listOf(key).slice(0, ids.length), `${this.name} showed a false value`),
      )
    }
    cluster.totals[this.kind === 'list' ? 'pages of lists' : 'watched values']++
  }

  #onWarning({ message }: MusigError): void {
    this.cluster.log(this.client.habits, `${this.name} warns: ${message}`)
    this.cluster.traits[`a ${this.kind} that warns`] = true
    this.warning = message
  }

  #onRecovery(): void {
    this.cluster.log(this.client.habits, `${this.name} has recovered`)
    this.#expect(this.warning !== undefined, 'has recovered without a warning')
    this.warning = undefined
    this.#checkAge()
  }

  async #keepChecking(): Promise<void> {
    while (!this.#isStopped && !this.client.isClosed) {
      this.#owed.push({ at: this.cluster.time.now, lengths: this.#committed() })
      this.#checkAge()
      await this.cluster.sleep(CHECK_MS)
    }
  }

  #checkAge(): void {
    this.#owed = this.#owed.filter(({ lengths }) => !this.#shows(lengths))
    const staleMs = this.cluster.time.now - (this.#owed[0]?.at ?? Number.POSITIVE_INFINITY)
    this.#expect(staleMs <= STALE_MS || this.warning !== undefined, `is stale for ${STALE_MS} ms without a warning`)
  }

  #committed(): number[] {
    return this.#keys.map((key) => this.cluster.history.listOf(key).length)
  }

  #lengthsOf(values: Values): number[] {
    return this.#keys.map((key) => values[key]?.ids?.length ?? 0)
  }

  #shows(lengths: readonly number[]): boolean {
    return this.#lengthsOf(this.#shown).every((length, index) => length >= Number(lengths[index]))
  }

  #expect(holds: boolean, problem: string): void {
    if (!holds) this.cluster.fail(new Error(`${this.client.habits.name}: ${this.name} ${problem}`))
  }
}
