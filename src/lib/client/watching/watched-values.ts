/** The latest value of each key of a watch, whichever node has sent it (WATCH-4). */
import { parseExactly } from '../../base/json-depth.js'
import type { ProvedValue } from '../../protocol/contract/watch.js'
import type { Proof } from '../../protocol/results/proof.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { Session } from '../connections/session.js'
import { valueFact } from '../reading/request-key.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'
import { isBefore } from '../verifying/seen-heights.js'
import { LatestCalls } from './latest-calls.js'
import type { WatchSubject } from './watch.js'
import type { WatchUpdate } from './watch-connection.js'

/** How long a node may take to show the reconfigurations that its proof needs, in milliseconds. */
const VERIFY_MS = 2_000

/** A value that `Client.watch` delivers. */
export interface WatchedValue<T = unknown> {
  key: string
  /** The stored value, or undefined if the key has none. */
  value: T | undefined
  /** The stored JSON text that the proof covers, or null. */
  text: string | null
  /** The epoch in which the key had this value. It never decreases within a watch. */
  epoch: number
  /** The height of the key's log at this value. It never decreases within a watch. */
  height: number
  proof: Proof
  /** Whether the client has verified the proof. It is false only if the client does not verify. */
  verified: boolean
}

export class WatchedValues implements WatchSubject {
  readonly parameter = 'key'
  readonly #latest = new Map<string, WatchedValue>()
  /** The nodes that have the latest value of each key. A read at one of them needs no barrier. */
  readonly #senders = new Map<string, Set<Endpoint>>()
  readonly #calls = new LatestCalls()
  #isDelivering = false

  constructor(
    private readonly verifier: ResultVerifier | undefined,
    private readonly session: Session,
    private readonly onValue: (value: WatchedValue) => void,
  ) {}

  get latest(): WatchedValue[] {
    return [...this.#latest.values()]
  }

  /**
   * Takes a value if it is newer than the latest one of its key. Throws if its proof is invalid.
   */
  async accept(sender: Endpoint, proved: WatchUpdate): Promise<void> {
    if (!proved.proof) return
    if (this.#isNewer(proved)) await this.#take(sender, proved)
    const latest = this.#latest.get(proved.key)
    if (latest && !isBefore(proved, latest)) this.#senders.get(proved.key)?.add(sender)
  }

  async #take(sender: Endpoint, proved: ProvedValue): Promise<void> {
    const { key, text } = proved
    await this.verifier?.verify(sender, [valueFact(proved)], proved.proof, VERIFY_MS)
    // Another node may have sent a later value in the meantime.
    if (!this.#isNewer(proved)) return
    const hasChanged = this.#latest.get(key)?.text !== text
    const value = text === null ? undefined : parseExactly(text)
    this.#latest.set(key, { ...proved, value, verified: this.verifier !== undefined })
    if (!hasChanged) return
    const replaced = this.#senders.get(key)
    this.#senders.set(key, new Set([sender]))
    this.#deliver(key, replaced)
  }

  /** Delivers the latest values of these keys, and from now on every change. */
  start(keys: readonly string[]): void {
    this.#isDelivering = true
    for (const key of keys) this.#deliver(key)
  }

  stop(): void {
    this.#isDelivering = false
  }

  #isNewer(value: ProvedValue): boolean {
    const latest = this.#latest.get(value.key)
    return !latest || (isBefore(latest, value) && !isBefore(value, latest))
  }

  #deliver(key: string, replaced?: Set<Endpoint>): void {
    const [value, senders] = [this.#latest.get(key), this.#senders.get(key)]
    if (!value || !senders || !this.#isDelivering) return
    // Later reads of this client must include the value (READ-10, CLIENT-13).
    this.verifier?.heights.record(key, value)
    this.session.recordWatched(senders, replaced)
    // An exception in the user's callback must not count as a failure of the node.
    queueMicrotask(() => this.#calls.run(key, () => this.#isDelivering && this.onValue({ ...value })))
  }
}
