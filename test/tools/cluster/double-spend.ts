/**
 * Test fixture: a cluster whose last signers try to fork the order, and a double spend through one
 * of them and one honest signer. It attacks with commands only, as a user would.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { BufferedDatabase } from '../../../src/lib/node/storage/buffered-database.js'
import { valuesPath } from '../../../src/lib/node/storage/store-folder.js'
import { type Head, textIn, valuePrefix } from '../../../src/lib/node/storage/value-store-format.js'
import type { NodeStatus } from '../../../src/lib/protocol/contract/status.js'
import { coordinatorOf } from '../../../src/lib/protocol/model/signer-priority.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { jsonOf } from '../../commands/musig.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'

/**
 * Timeout for executing a transaction on a busy machine, including the Byzantine signers' delay and
 * a recovery.
 */
export const PATIENCE_MS = 240_000

/** How often `fork` repeats the double spend. */
const ATTEMPTS = 4

/** Three transactions open the accounts, and two spend the money. */
const TRANSACTIONS_PER_SPEND = 5

export class DoubleSpend extends LiveCluster {
  #n = 0
  #spent = 0
  #exports = 0
  liars: number[] = []

  /** Starts n signers, of which the last `liars` are Byzantine. */
  async begin(n: number, liars: number, deltaMs: number): Promise<void> {
    this.#n = n
    this.liars = Array.from({ length: liars }, (_, i) => n - liars + i)
    await this.good([
      'cluster',
      'up',
      '-n',
      String(n),
      '--tolerance',
      '1/2',
      '--delta',
      String(deltaMs),
      '--byzantine',
      `${this.liars[0]}-${n - 1}:split`,
    ])
  }

  /**
   * Opens an account with 100 and spends the amount twice, the second time through an honest
   * `root`. Returns the account's name; the recipients are `…-a` and `…-b`.
   */
  async spend(root = 0): Promise<string> {
    const name = `purse-${this.#spent++}`
    for (const [account, amount] of [
      [name, 100],
      [`${name}-a`, 0],
      [`${name}-b`, 0],
    ] as const)
      await this.good(['tx', 'open', account, String(amount), '--to', '0', '--timeout', String(PATIENCE_MS)])
    const { txId } = await this.tx([
      'transfer',
      name,
      `${name}-a`,
      '100',
      '--to',
      String(this.#n - 1),
      '--wait',
      'none',
    ])
    // A user could not type the second command before the Byzantine signers have shown the first
    // transfer to half of the others.
    await until('signer 0 knows of it', async () => (await this.here(['tx', 'show', txId, '--from', '0'])).code === 0)
    await this.good(['tx', 'transfer', name, `${name}-b`, '100', '--to', String(root), '--wait', 'none'])
    return name
  }

  /**
   * Spends money twice until the honest signers have executed the transfers in different orders,
   * and returns the account's name. On a busy machine, the second transfer can arrive after the
   * Byzantine signers have given up the first one.
   */
  async fork(): Promise<string> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const name = await this.spend()
      let isForked = false
      const isSettled = async () => {
        if (!(await this.hasExecutedAll())) return false
        const { signers, orders } = (await this.status()).status
        const digests = new Set(this.#honest(signers).map(({ executedDigest }) => executedDigest))
        isForked = orders.length > 0
        return digests.size === 1 && !digests.has(null)
      }
      await until('the honest signers have executed the same batches', isSettled, PATIENCE_MS, 100)
      if (isForked) return name
    }
    throw new Error(`the honest signers agree after ${ATTEMPTS} double spends`)
  }

  /** Whether every honest signer has executed both transfers of every double spend. */
  async hasExecutedAll(): Promise<boolean> {
    const hasExecuted = async ({ url }: { url: string }) => {
      const { transactions } = (await (await fetchWithToken(this.home, `${url}/api/status?brief`)).json()) as NodeStatus
      return transactions >= TRANSACTIONS_PER_SPEND * this.#spent
    }
    const honest = this.#honest((await this.status()).status.signers)
    return (await Promise.all(honest.map(hasExecuted))).every(Boolean)
  }

  /** Returns an honest signer whose batches have a Byzantine coordinator in ballot 1. */
  async rootWithByzantineSuccessor(): Promise<number> {
    const client = this.client()
    const manifest = await client.manifest().finally(() => client.close())
    return this.#honest(manifest.signers).findIndex((_, initiator) =>
      this.liars.includes(coordinatorOf(manifest, { id: '', initiator }, 1)),
    )
  }

  #honest<T>(signers: readonly T[]): T[] {
    return signers.slice(0, this.#n - this.liars.length)
  }

  /**
   * Stops the cluster, and returns for each account the balance that each honest signer has stored.
   * After a fork, a signer may find at any moment that it has diverged, and then refuses queries.
   */
  async storedBalances(...accounts: string[]): Promise<number[][]> {
    await this.good(['cluster', 'down'])
    const balances = accounts.map((): number[] => [])
    for (let signer = 0; signer < this.#n - this.liars.length; signer++) {
      const folder = join(this.home, 'clusters', 'default', 'signers', String(signer), 'store')
      const store = await BufferedDatabase.open(valuesPath(folder), {
        failed: (error) => assert.unreachable(error.message),
      })
      try {
        const prefix = valuePrefix((JSON.parse(store.head) as Head).values)
        for (const [i, account] of accounts.entries())
          balances[i]?.push(JSON.parse(textIn(store.get(`${prefix}acct:${account}`) ?? '')).balance)
      } finally {
        await store.close()
      }
    }
    return balances
  }

  /** The balance of an account at each honest signer. It requires that they have not forked. */
  async balances(account: string): Promise<unknown[]> {
    const client = this.client()
    try {
      const honest = Array.from({ length: this.#n - this.liars.length }, (_, from) => from)
      return await Promise.all(
        honest.map(async (from) => ((await client.query(`acct:${account}`, { from })) as { balance: unknown }).balance),
      )
    } finally {
      client.close()
    }
  }

  async status(): Promise<{ code: number; status: ClusterStatus }> {
    const outcome = await this.musig(['cluster', 'status', '--json'])
    return { code: outcome.code, status: jsonOf(outcome) as unknown as ClusterStatus }
  }

  /**
   * The signers accused by the proofs that honest signers hold. Each proof is verified from its
   * file with the manifest alone.
   */
  async guilty(): Promise<number[]> {
    const folder = join(this.folder, `proofs-${this.#exports++}`)
    await this.musig(['inspect', 'faults', '--export', folder])
    const manifest = join(this.home, 'clusters', 'default', 'manifest.json')
    const named = new Set<number>()
    for (const file of readdirSync(folder)) {
      const { valid, signers } = await this.document([
        'verify',
        'evidence',
        join(folder, file),
        '--manifest',
        manifest,
        '--cluster',
        'nowhere',
      ])
      assert.ok(valid, file)
      for (const signer of signers as number[]) named.add(signer)
    }
    return [...named].sort((a, b) => a - b)
  }
}
