/** A cluster with fair order whose state machine counts on each key, and a load that checks it. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { type Client, type Manifest, newTransaction, type Transaction } from '../../../src/index.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { NodeRef } from '../../../src/lib/client/client.js'
import type { SubmittedTransaction } from '../../../src/lib/client/submitting/pending-transaction.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

export const PATIENT = { timeoutMs: 90_000 }
export const KEYS = ['a', 'b', 'c']

/** The result in a receipt. */
export interface Counted {
  version: number
  count: number
  timeMs: number
}

export class FairCluster extends LiveCluster {
  readonly results: { key: string; result: SubmittedTransaction }[] = []
  connection!: Client
  manifest!: Manifest
  #callers: Promise<unknown> | undefined
  #isLoading = false

  /**
   * Writes a version of the state machine. Each value sums up its times, so nodes that disagree on
   * one time have different digests. A payload names a file for which the transaction waits.
   */
  machineFile(version: number): string {
    return this.file(
      `counters-${version}.mjs`,
      `import { existsSync } from 'node:fs'
      export const check = ({ deps }) => (deps.length === 1 ? undefined : 'give one key')
      export function apply({ deps: [key], payload }, state, { timeMs }) {
        while (payload.length > 0 && !existsSync(Buffer.from(payload).toString()))
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
        const { count = 0, sum = 0 } = state.get(key) ?? {}
        state.set(key, { count: count + 1, sum: (sum + timeMs) % 2 ** 50 })
        return { ok: true, result: { version: ${version}, count: count + 1, timeMs } }
      }`,
    )
  }

  async start(...flags: string[]): Promise<void> {
    await this.good([
      'cluster',
      'up',
      '--order',
      'fair',
      '--allow-unsandboxed',
      '--machine',
      this.machineFile(1),
      ...flags,
    ])
    this.connection = this.client()
    this.manifest = await this.connection.manifest()
  }

  get clusterFolder(): ClusterFolder {
    return new ClusterFolder(this.home, 'default')
  }

  count(key: string, waitsForFile = ''): Transaction {
    return newTransaction(this.manifest, { deps: [key], payload: utf8(waitsForFile) })
  }

  /** Starts callers that never retry, so any error of the client fails the test. */
  startLoad(): void {
    this.#isLoading = true
    const call = async (key: string) => {
      for (; this.#isLoading; await sleep(20))
        this.results.push({ key, result: await this.connection.submit(this.count(key), PATIENT) })
    }
    this.#callers = Promise.all([...KEYS, ...KEYS].map(call))
    this.#callers.catch(() => {})
  }

  async awaitResults(more = 30): Promise<void> {
    const wanted = this.results.length + more
    await Promise.race([
      this.#callers,
      until('further results', () => this.results.length >= wanted, PATIENT.timeoutMs),
    ])
  }

  /** Ends the load, and checks that no write was lost or repeated and that no time went back. */
  async checkLoad(nodes: readonly NodeRef[]): Promise<void> {
    await this.awaitResults()
    this.#isLoading = false
    await this.#callers
    for (const key of KEYS) {
      const counted = this.countedOn(key)
      assert.equal(
        counted.map(({ count }) => count),
        counted.map((_, i) => i + 1),
      )
      assert.ok(counted.every(({ timeMs }, i) => timeMs >= (counted[i - 1]?.timeMs ?? 0)))
    }
    await this.checkValues(nodes)
  }

  /** Waits until each node has the values that follow from the receipts of the load. */
  async checkValues(nodes: readonly NodeRef[]): Promise<void> {
    // A client knows only the peers that existed when it was created.
    const reader = this.client()
    try {
      for (const key of KEYS) {
        const counted = this.countedOn(key)
        const expected = {
          count: counted.length,
          sum: counted.reduce((sum, { timeMs }) => (sum + timeMs) % 2 ** 50, 0),
        }
        for (const from of nodes) {
          const read = () => reader.query(key, { from }) as Promise<typeof expected>
          await until(`${key} at ${JSON.stringify(from)}`, async () => (await read()).count >= expected.count)
          assert.equal(await read(), expected)
        }
      }
    } finally {
      reader.close()
    }
  }

  countedOn(key: string): Counted[] {
    return this.results
      .flatMap(({ key: own, result: { receipt } }) => (own === key && receipt?.ok ? [receipt.result as Counted] : []))
      .sort((a, b) => a.count - b.count)
  }

  /** Returns how many messages of some types the signers have received since they started. */
  async messages(types: string): Promise<number> {
    const pattern = new RegExp(`^musig_messages_total\\{.*type="(?:${types})".*\\} (\\d+)$`, 'gm')
    let sum = 0
    for (const { url } of this.clusterFolder.read().signers)
      for (const [, count] of (await (await fetch(`${url}/metrics`)).text()).matchAll(pattern)) sum += Number(count)
    return sum
  }

  override async end(): Promise<void> {
    this.#isLoading = false
    this.connection?.close()
    await super.end()
  }
}
