/** A `SmallCluster` with shares, state machines and clients that each keep one write in flight. */
import type { Id } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { OrderedBatch } from '../../../src/lib/protocol/core/ordered-batch.js'
import { MAX_DEBT_MS } from '../../../src/lib/protocol/core/shares/hold-up-debts.js'
import { RootShares, type RootUsage } from '../../../src/lib/protocol/core/shares/root-shares.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { deploymentTiming } from '../../../src/lib/tools/cluster/default-timeouts.js'
import { SmallCluster, type SmallClusterOptions } from './small-cluster.js'

export const BUSY_KEYS = Array.from({ length: 8 }, (_, i) => `k${i}`)
const SLICE_MS = 5

export interface LoadedClusterOptions {
  n?: number
  hopMs?: number
  /** The number of signers, from the last one down, that run without shares. */
  attackers?: number
  hasShares?: boolean
  /** The value of `manifest create --distance`, which sets the timeouts and delays nothing. */
  distanceMs?: number
  cache?: SmallClusterOptions['cache']
}

/** A state machine that applies one transaction at a time, in the order of the log. */
class SerialMachine {
  isHalted = false
  /** How many batches it has committed, and the next transaction of the following one. */
  #batches = 0
  #next = 0
  #busyUntil = 0

  constructor(
    private readonly shares: RootShares | undefined,
    private readonly onReceipt: (txId: Id) => void,
  ) {}

  /** A transaction takes as many milliseconds as its payload has bytes. */
  runUntil(now: number, log: readonly OrderedBatch[]): void {
    for (let open = log[this.#batches]; open && !this.isHalted; open = log[this.#batches]) {
      const { batch, skipped } = open
      for (; this.#next < batch.txIds.length; this.#next++) {
        if (skipped.has(this.#next)) continue
        const costMs = present(batch.transactions[this.#next], 'a transaction').payload.length
        if (this.#busyUntil + costMs > now) return
        this.#busyUntil += costMs
        this.shares?.onApplied(batch.id, costMs, now)
        this.onReceipt(present(batch.txIds[this.#next], 'an id'))
      }
      this.shares?.onCommitted(batch.id)
      this.#batches++
      this.#next = 0
    }
    this.#busyUntil = now
  }
}

export class LoadedCluster {
  readonly cluster: SmallCluster
  readonly machines: SerialMachine[]
  readonly honest: number[]
  readonly attackers: number[]
  readonly hopMs: number
  /** Functions that run after each slice of time. */
  readonly scripts = new Set<() => void>()
  /** How many writes the clients of each root signer have finished. */
  readonly finishedAt: number[]
  readonly #shares: (RootShares | undefined)[]
  readonly #writes = new Map<Id, { receipts: number; onDone: () => void }>()
  readonly #random = new SeededRandom('clients')
  #finished = 0

  constructor({ n = 4, hopMs = 20, attackers = 0, hasShares = true, distanceMs, cache }: LoadedClusterOptions = {}) {
    const all = [...Array(n).keys()]
    this.hopMs = hopMs
    this.finishedAt = all.map(() => 0)
    this.honest = all.slice(0, n - attackers)
    this.attackers = all.slice(n - attackers)
    this.#shares = all.map((signer) => (hasShares && this.honest.includes(signer) ? new RootShares() : undefined))
    this.machines = this.honest.map((signer) => new SerialMachine(this.#shares[signer], (id) => this.#onReceipt(id)))
    const settings = { n, tolerance: '1/3', timeBoundMs: 10_000, fanout: n, priority: 'epoch' } as const
    const timing = distanceMs === undefined ? {} : deploymentTiming(distanceMs)
    this.cluster = new SmallCluster({ ...settings, timing, cache, rootShares: this.#shares, delay: () => hopMs })
  }

  transaction(keys: readonly string[], costMs = 0): Transaction {
    return this.cluster.transaction(keys, 'x'.repeat(costMs))
  }

  /** Calls `onDone` once a majority of the signers have a receipt. */
  write(root: number, transactions: readonly Transaction[], onDone: () => void): void {
    for (const transaction of transactions)
      this.#writes.set(transactionId(this.cluster.manifest.clusterId, transaction), { receipts: 0, onDone })
    this.cluster.submitAll(root, transactions)
  }

  /** Starts clients of one root signer. Returns a function that stops them. */
  addClients(root: number, count: number, costMs = 0): () => void {
    /** When each idle client's next write arrives: a result and a request each take one hop. */
    const dueAt = Array.from({ length: count }, () => this.cluster.now)
    const submit = () => {
      const due = dueAt.splice(0, dueAt.filter((at) => at <= this.cluster.now).length)
      const transactions = due.map(() => this.transaction([this.#busyKey()], costMs))
      if (transactions.length === 0) return
      this.write(root, transactions, () => {
        dueAt.push(this.cluster.now + 2 * this.hopMs)
        this.#finished++
        this.finishedAt[root] = (this.finishedAt[root] ?? 0) + 1
      })
    }
    this.scripts.add(submit)
    return () => void this.scripts.delete(submit)
  }

  /** Lets time pass, and returns how many writes the clients have finished in each second. */
  run(ms: number): number {
    const { cluster } = this
    const before = this.#finished
    for (let left = ms; left > 0; left -= SLICE_MS) {
      cluster.run(SLICE_MS)
      for (const [signer, machine] of this.machines.entries())
        machine.runUntil(cluster.now, cluster.executed[signer] ?? [])
      cluster.forget()
      for (const script of this.scripts) script()
    }
    return (1000 * (this.#finished - before)) / ms
  }

  usageOf(root: number, at: number): RootUsage {
    const { journal } = present(this.cluster.signers[at], 'a signer')
    return present(this.#shares[at], 'the shares').usageOf(journal, root, this.cluster.now)
  }

  /** Returns the root signers that any honest signer holds back, however briefly. */
  heldBack(): number[] {
    const observers = this.honest.filter((signer) => this.cluster.signers[signer])
    const isHeld = ({ heldBackFor, debtMs = 0 }: RootUsage) => Boolean(heldBackFor) || debtMs > MAX_DEBT_MS
    return [...this.#shares.keys()].filter((root) => observers.some((at) => isHeld(this.usageOf(root, at))))
  }

  #busyKey(): string {
    return present(BUSY_KEYS[this.#random.upTo(BUSY_KEYS.length - 1)], 'a key')
  }

  #onReceipt(txId: Id): void {
    const write = this.#writes.get(txId)
    if (write && ++write.receipts > this.cluster.manifest.n / 2 && this.#writes.delete(txId)) write.onDone()
  }
}
