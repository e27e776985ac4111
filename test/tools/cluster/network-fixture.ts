/**
 * Test fixture: a cluster of real processes with network faults injected by commands, and clients
 * that check the outcome of their transactions.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { openPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { signTransaction, type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const _WAIT_MS = 120_000
const _LOOK_MS = 100
const OWNER = new Uint8Array(32).fill(7)

export class NetworkBench extends LiveCluster {
  readonly n: number
  #client: Client | undefined
  #clusterId = ''
  #number = 0

  constructor(n: number) {
    super()
    this.n = n
  }

  get everyone(): number[] {
    return Array.from({ length: this.n }, (_, signer) => signer)
  }

  override client(): Client {
    assert.ok(this.#client, 'the cluster was not started')
    return this.#client
  }

  async start(): Promise<void> {
    await this.cluster('up', '-n', String(this.n), '--tolerance', '1/2')
    const folder = join(this.home, 'clusters', 'default')
    this.#client = new Client({
      clusterFile: join(folder, 'cluster.json'),
      token: readFileSync(join(folder, 'token'), 'utf8').trim(),
    })
    this.#clusterId = (await this.#client.manifest()).clusterId
  }

  override async end(): Promise<void> {
    this.#client?.close()
    await super.end()
  }

  /** Runs `musig cluster …`, which must succeed. */
  cluster(...args: string[]): Promise<Record<string, unknown>> {
    return this.document(['cluster', ...args])
  }

  async states(): Promise<string[]> {
    const { signers } = (await this.cluster('status')) as unknown as ClusterStatus
    return signers.map(({ state }) => state)
  }

  /**
   * A transaction that opens a unique account. All of these transactions conflict on one key, so
   * the signers must agree on their order.
   */
  transaction(): Transaction {
    const { deps, payload } = openPayload(`account-${++this.#number}`, 1)
    const bare = {
      deps: [...deps, 'shared'].sort(),
      payload,
      client: null,
      nonce: utf8(`network ${this.#number}`),
      expiry: null,
      signature: null,
    }
    return signTransaction(nodeEd25519, this.#clusterId, OWNER, bare)
  }

  submit(to: number): Promise<TransactionResult> {
    return this.client().submit(this.transaction(), { to, timeoutMs: 60_000 })
  }

  /** Submits a transaction to a signer without waiting for its execution. */
  async hand(to: number): Promise<string> {
    const given = this.transaction()
    await this.client().submit(given, { to, wait: 'none' })
    return transactionId(this.#clusterId, given)
  }

  /** Waits until signers have executed a transaction. */
  async executed(txId: string, signers: readonly number[] = this.everyone): Promise<void> {
    for (const from of signers)
      await until(
        `${txId} at signer ${from}`,
        async () => (await this.client().show(txId, { from, timeoutMs: 2000 })).status === 'executed',
      )
  }

  /** Waits until all signers have executed the same batches in the same order. */
  async agreed(): Promise<void> {
    await until('one order and one state everywhere', async () => {
      const all = await Promise.all(this.everyone.map((from) => this.client().status({ from, timeoutMs: 2000 })))
      return (
        new Set(all.map(({ executed, orderDigest, machineDigest }) => `${executed} ${orderDigest} ${machineDigest}`))
          .size === 1
      )
    })
  }

  async allReady(): Promise<void> {
    await until('all signers ready', async () => (await this.states()).every((state) => state === 'ready'))
  }
}
