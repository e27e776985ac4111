/**
 * Shared by the tests of upgrades and repairs: a cluster of processes whose state machine counts
 * the transactions on each key, with the receipts that its clients have received.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import type { Client, NodeRef } from '../../../../src/lib/client/client.js'
import type { TransactionResult } from '../../../../src/lib/protocol/contract/transactions.js'
import { defaultExpiry } from '../../../../src/lib/protocol/model/retention.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { jsonOf } from '../../../commands/musig.js'
import { until } from '../../../until.js'
import { bench, clientOf } from '../reconfiguration-fixture.js'

export const COUNTERS = ['counter:0', 'counter:1', 'counter:2']
const LIMIT_MS = 120_000

export class CounterCluster {
  /** The results that clients have received, with the key of each transaction. */
  readonly results: (TransactionResult & { key: string })[] = []
  #client: Client | undefined
  #load: Promise<unknown> = Promise.resolve()
  #isLoaded = false

  constructor(readonly name: string) {}

  get client(): Client {
    this.#client ??= clientOf(this.name)
    return this.#client
  }

  path(...parts: string[]): string {
    return join(bench.home, 'clusters', this.name, ...parts)
  }

  /** The flags with which an operator reaches only one signer. */
  apiOf(signer: number): string[] {
    const { signers } = JSON.parse(readFileSync(this.path('cluster.json'), 'utf8')) as { signers: { url: string }[] }
    return ['--api', signers[signer]?.url ?? '', '--token-file', this.path('token')]
  }

  /** Runs a command that must succeed, and returns its JSON result and its warnings. */
  async musig<T = Record<string, unknown>>(...args: string[]): Promise<T & { stderr: string }> {
    const words = [...args, '--cluster', this.name, '--json']
    // These commands only set the scene, and starting a process costs more than most of them do.
    const isRoutine = /^cluster (status|up|down|kill|restart) /.test(words.join(' '))
    const outcome = await (isRoutine ? bench.here(words) : bench.process(words, { limitMs: 2 * LIMIT_MS }))
    assert.is(outcome.code, 0, `musig ${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
    return { ...(jsonOf(outcome) as T), stderr: outcome.stderr }
  }

  refused(args: string[], exitCode: number, code: string, reason: RegExp): Promise<void> {
    return bench.refused([...args, '--cluster', this.name], exitCode, code, reason)
  }

  /** Makes the client read the cluster's nodes and ports again. No load may run. */
  reconnect(): void {
    this.#client?.close()
    this.#client = undefined
  }

  async transaction(key: string, payload = ''): Promise<Transaction> {
    const expiry = defaultExpiry(await this.client.manifest(), Math.floor(Date.now() / 1000))
    const nonce = Uint8Array.from(randomBytes(16))
    return { deps: [key], payload: utf8(payload), client: null, nonce, expiry, signature: null }
  }

  /** Submits one transaction, again and again, until it has a receipt. */
  async count(key: string, payload = ''): Promise<TransactionResult> {
    const transaction = await this.transaction(key, payload)
    let result: TransactionResult | undefined
    const isExecuted = async () => {
      result = await this.client.submit(transaction, { timeoutMs: 20_000 })
      return result.status === 'executed'
    }
    await until(`a transaction on ${key} is executed`, isExecuted, LIMIT_MS, 100)
    assert.ok(result)
    this.results.push({ ...result, key })
    return result
  }

  startLoad(): void {
    this.#isLoaded = true
    const clients = [...COUNTERS, ...COUNTERS].map(async (key) => {
      for (; this.#isLoaded; await sleep(100)) await this.count(key)
    })
    this.#load = Promise.all(clients)
    this.#load.catch(() => undefined)
  }

  async awaitResults(more: number): Promise<void> {
    const wanted = this.results.length + more
    await until(`${more} more results`, () => this.results.length >= wanted, LIMIT_MS)
  }

  async stopLoad(): Promise<void> {
    this.#isLoaded = false
    await this.#load
  }

  /** Waits until the nodes have one state, and checks that `cluster status` finds no problem. */
  async awaitOneState(nodes: readonly NodeRef[]): Promise<ClusterStatus> {
    let states: string[] = []
    let health = ''
    const agree = async () => {
      const statuses = await Promise.all(nodes.map((from) => this.client.status({ from })))
      states = statuses.map(({ executedDigest, machineDigest }) => `${executedDigest} ${machineDigest}`)
      health = statuses.map((status) => status.health).join()
      return new Set(states).size === 1 && statuses[0]?.executedDigest !== null
    }
    await until(() => `one state (${health}): ${states.join('\n')}`, agree, LIMIT_MS, 200)
    return this.musig<ClusterStatus>('cluster', 'status')
  }

  /** Checks that these nodes have every receipt that a client has received. */
  async checkReceipts(nodes: readonly NodeRef[]): Promise<void> {
    for (const from of nodes)
      for (const { txId, receipt } of this.results)
        assert.equal((await this.client.show(txId, { from })).receipt, receipt, `${txId} at ${JSON.stringify(from)}`)
  }

  async remove(): Promise<void> {
    this.#isLoaded = false
    this.reconnect()
    await bench.musig(['cluster', 'rm', '--cluster', this.name])
  }
}

/** Runs a test with a cluster of this name, and removes the cluster afterwards. */
export async function withCounters(name: string, work: (cluster: CounterCluster) => Promise<void>): Promise<void> {
  const cluster = new CounterCluster(name)
  try {
    await work(cluster)
  } finally {
    await cluster.remove()
  }
}
