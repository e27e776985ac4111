/**
 * Checks that attackers leave the clients enough of their throughput (guarantees.md). Without
 * this, a cluster that serves one write just before each deadline would pass the sweep `staying`.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { ATTACKED_KEY } from '../attackers/stayer.js'
import { type Cluster, type Observer, type Script, spawn } from './cluster.js'

/** The part of the throughput that must remain. A test may require more of a single seed. */
export const FLOOR = { share: 0.1 }
const HEALTHY_MS = 3000
/** Only finished writes count, so a measurement of just a few would be too low by up to a fifth. */
const MIN_HEALTHY_HOPS = 66
/**
 * In a tree with two levels, the fast path and the certificate's way to a majority take six hops.
 * A much slower healthy write would lower the floor. With hops of 45 ms, this is three writes a second.
 */
const MAX_HEALTHY_HOPS = 1000 / (3 * 45)
/** The attackers' first long hold-up is forgiven, so the measurement begins after it. */
const WARM_UP_MS = 15_000
const ATTACKED_MS = 40_000
/** Less than a hop, so that the clients get no turn between two batches of an attacker. */
const PROPOSAL_CHECK_MS = 25
const STEPS: ReadonlySet<Message['type']> = new Set(['order', 'lock', 'certificate'])
/** These would show the others that a batch is decided. */
const WITHHELD: ReadonlySet<Message['type']> = new Set(['sync', 'page', 'have', 'heard', 'certified'])

/**
 * One client that keeps a write on the attacked key in flight. It waits for a verified result, which
 * needs its own signer and a majority of all. Attackers sign no results, so they can slow the client
 * down by keeping other signers behind.
 */
export class ThroughputFloor implements Observer {
  #inFlight: Id | undefined
  /** The signers that have a result of that write. */
  readonly #results = new Set<number>()
  #isAttacked = false
  #finished = 0
  #healthyPerSecond = 0

  constructor(
    private readonly cluster: Cluster,
    private readonly host: number,
    private readonly payloadBytes?: number,
  ) {
    cluster.observers.add(this)
  }

  *measureHealthy(hopMs: number): Script {
    this.#healthyPerSecond = yield* this.#measure(0, Math.max(HEALTHY_MS, MIN_HEALTHY_HOPS * hopMs))
    if (this.#healthyPerSecond >= 1000 / (MAX_HEALTHY_HOPS * hopMs)) return
    const text = `${this.#healthyPerSecond.toFixed(1)} writes a second before the attack are too few for a floor`
    this.cluster.report({ id: 'BUG', text })
  }

  *check(): Script {
    this.#isAttacked = true
    const left = (yield* this.#measure(WARM_UP_MS, ATTACKED_MS)) / this.#healthyPerSecond
    if (left >= FLOOR.share) return
    this.cluster.report({ id: 'L1', text: `the attackers leave ${(100 * left).toFixed(1)} % of the throughput` })
  }

  *#measure(warmUpMs: number, durationMs: number): Script<number> {
    this.#write()
    yield warmUpMs
    const before = this.#finished
    yield durationMs
    this.#inFlight = undefined
    return (1000 * (this.#finished - before)) / durationMs
  }

  #write(): void {
    this.#results.clear()
    this.#inFlight = this.cluster.submit(this.host, [ATTACKED_KEY], this.payloadBytes)
  }

  onExecuted(host: number, { batch, value }: ExecutedBatch): void {
    const txId = this.#inFlight
    if (value.untimely || txId === undefined || !batch.txIds.includes(txId) || this.#hasVerifiedResult) return
    if (this.#isAttacked && this.cluster.byzantine.has(host)) return
    this.#results.add(host)
    if (!this.#hasVerifiedResult) return
    this.#finished++
    this.cluster.timeline.after(0, () => this.#inFlight === txId && this.#write())
  }

  get #hasVerifiedResult(): boolean {
    return this.#results.has(this.host) && this.#results.size > this.cluster.manifest.n / 2
  }
}

/** Attackers that break no rule: they write to the attacked key, and send or relay each step late. */
export class SlowRoots implements Observer {
  constructor(
    private readonly cluster: Cluster,
    private readonly stepMs: number,
  ) {}

  *run(): Script {
    const { cluster } = this
    // The others take a batch over after three measured waits, which grow with its size (WAIT-6).
    const size = Math.ceil((LIMITS.transactionsPerBatch * this.stepMs) / (2 * cluster.manifest.timing.hopTimeoutMs))
    for (const { epoch } = cluster.manifest; cluster.manifest.epoch === epoch; yield PROPOSAL_CHECK_MS)
      for (const host of cluster.byzantine) if (!this.#hasUndecided(host)) cluster.submitOwn(host, [ATTACKED_KEY], size)
  }

  #hasUndecided(host: number): boolean {
    const journal = this.cluster.journalOf(host)
    const self = journal && this.cluster.hostsOf(journal.manifest).indexOf(host)
    return [...(journal?.undecided ?? [])].some((batchId) => journal?.get(batchId)?.batch.initiator === self)
  }

  intercept(from: number, to: number, message: Message): boolean {
    if (!STEPS.has(message.type)) return WITHHELD.has(message.type)
    spawn(this.cluster, this.#sendLate(from, to, message))
    return true
  }

  *#sendLate(from: number, to: number, message: Message): Script {
    yield this.stepMs
    this.cluster.inject(from, to, message)
  }
}
