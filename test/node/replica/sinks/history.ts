/**
 * Executed batches without a cluster: one history, and nodes that execute it in orders of their
 * own.
 */
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { digestOf } from '../../../../src/lib/base/hash.js'
import type { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { ExecutedBatches, ExecutedLog } from '../../../../src/lib/node/execution/executed-transaction-log.js'
import { Executor } from '../../../../src/lib/node/execution/executor.js'
import type { LoadedMachine } from '../../../../src/lib/node/execution/loaded-machine.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import { KeyLogs } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import {
  type Batch,
  makeBatch,
  type Transaction,
  transactionId,
} from '../../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { executeNow } from '../../execution/execute-now.js'
import { takeBack } from '../../signer/rollback-fixture.js'

const crypto = loadCrypto()
export const CLUSTER_ID = toHex(digestOf(utf8('a cluster of the tests of sinks')))

/**
 * A state machine that accepts everything. Each receipt states the number of earlier transactions.
 */
class Counting implements LoadedMachine {
  readonly watch = new MachineMonitor('counting')
  #applied = 0
  check(): undefined {}
  apply() {
    return { ok: true as const, result: this.#applied++ }
  }
  query(): undefined {}
  close() {}
  digest() {
    return new Uint8Array(32)
  }
  snapshot() {
    return utf8(String(this.#applied))
  }
  restore(snapshot: Uint8Array) {
    this.#applied = Number(new TextDecoder().decode(snapshot))
  }
}

const LINK_KEY = digestOf(utf8('link'))
let nonces = 0

/** A transaction on these keys. */
export function transaction(deps: string[], payload: Uint8Array = utf8(JSON.stringify({ deps }))): Transaction {
  return { deps, payload, client: null, nonce: utf8(`${nonces++}`), expiry: null, signature: null }
}

/** A batch of these transactions; each has its own sequence number. */
export function batchOf(transactions: Transaction[]): Batch {
  return makeBatch(crypto.ed25519, CLUSTER_ID, LINK_KEY, {
    epoch: 0,
    initiator: 0,
    sequence: nonces++,
    time: 1_700_000_000,
    transactions,
  })
}

/** Batches of one transaction each, in an order in which a node may execute them. */
export function history(count: number, keys: number, random: SeededRandom): Batch[] {
  return Array.from({ length: count }, () => batchOf([transaction([`key:${random.upTo(keys - 1)}`])]))
}

/** Another order of a history that is the same on every key. */
export function reordered(batches: readonly Batch[], random: SeededRandom): Batch[] {
  const queues = new Map<string, Batch[]>()
  for (const batch of batches) queues.set(batch.keys.join(), [...(queues.get(batch.keys.join()) ?? []), batch])
  const order: Batch[] = []
  for (let left = [...queues.values()]; left.length > 0; left = left.filter(({ length }) => length > 0)) {
    const next = left[random.upTo(left.length - 1)]?.shift()
    if (next) order.push(next)
  }
  return order
}

/** A minimal node: an executor with a log, but no protocol that executes batches. */
export class TestNode {
  readonly logs = new KeyLogs(CLUSTER_ID)
  readonly #bodies = new Map<string, { batch: Batch; certificate: Certificate }>()
  #pruned = 0
  /**
   * Whether the node is a peer that had to resynchronize and has not derived any order again yet.
   */
  startsOver = false
  readonly executor = new Executor(new Counting(), { batches: this.#batches() })
  readonly #executed = new Set<string>()

  get log(): ExecutedLog {
    const { log } = this.executor
    if (!log) throw new Error('it keeps a log')
    return log
  }

  #batches(): ExecutedBatches {
    const [pruned, bodies, logs] = [() => this.#pruned, this.#bodies, this.logs]
    return {
      get pruned() {
        return pruned()
      },
      bodyOf: (batchId) => (this.startsOver ? undefined : bodies.get(batchId)),
      heightsOf: (batchId) => (this.startsOver ? undefined : logs.heightsOf(batchId)),
    }
  }

  execute(batches: readonly Batch[]): this {
    for (const batch of batches) {
      this.logs.append(batch.id, batch.keys)
      const heights = this.logs.heightsOf(batch.id) ?? new Map()
      const skipped = new Map<number, 'duplicate'>()
      batch.transactions.forEach((each, i) => {
        const txId = transactionId(CLUSTER_ID, each)
        if (this.#executed.has(txId)) skipped.set(i, 'duplicate')
        this.#executed.add(txId)
      })
      const value = { base: new Map<string, number>(), predecessors: [], tallies: null }
      const certificate: Certificate = {
        type: 'slow',
        epoch: 0,
        batchId: batch.id,
        ballot: 2,
        value,
        signers: Uint8Array.of(7),
        signature: new Uint8Array(96),
      }
      this.#bodies.set(batch.id, { batch, certificate })
      executeNow(this.executor, { batch, heights, certificate, value, skipped })
    }
    return this
  }

  /** Prunes this many batches from the start of the log. */
  prune(batches: number): this {
    this.#pruned = batches
    for (const batchId of this.logs.executed.slice(0, batches)) this.#bodies.delete(batchId)
    return this
  }

  /** Returns the same node after a restart from a snapshot that covers all executed batches. */
  pruned(): TestNode {
    const node = new TestNode()
    for (const batchId of this.logs.executed)
      node.logs.append(batchId, [...(this.logs.heightsOf(batchId)?.keys() ?? [])])
    takeBack(node.executor, this.executor, node.logs)
    return node.prune(node.logs.executed.length)
  }
}
