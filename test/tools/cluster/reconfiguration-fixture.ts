/**
 * Shared by the reconfiguration tests: a cluster of processes, concurrent transfers, and the checks
 * on those transfers afterwards.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { openPayload, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { signTransaction, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { Bench, endedWell, jsonOf } from '../../commands/musig.js'
import { until } from '../../until.js'

export const bench = new Bench()
const secret = new Uint8Array(32).fill(9)
export const ACCOUNTS = ['a', 'b', 'c']
/** How long a reconfiguration may delay the transactions that wait for it. */
const LIMIT_MS = 90_000
/** The number of lines of each log in the error for a cluster that does not become ready. */
const LAST_LINES = 60
let number = 0

export async function cluster<T>(...args: string[]): Promise<T> {
  const outcome = await bench.musig(['cluster', ...args, '--json'])
  assert.ok(endedWell(args, outcome), outcome.stderr + outcome.stdout)
  return jsonOf(outcome) as T
}

export function clientOf(name: string): Client {
  const folder = join(bench.home, 'clusters', name)
  return new Client({
    clusterFile: join(folder, 'cluster.json'),
    token: readFileSync(join(folder, 'token'), 'utf8').trim(),
  })
}

/** Starts a cluster and opens its accounts through the first signer. */
export async function opened(name: string, ...flags: string[]): Promise<{ client: Client; clusterId: string }> {
  await cluster('up', '--cluster', name, ...flags)
  const client = clientOf(name)
  const { clusterId } = await client.manifest()
  for (const account of ACCOUNTS)
    await client.submit(transactionOf(clusterId, openPayload(account, 1000)), { to: 0, timeoutMs: 60_000 })
  return { client, clusterId }
}

/**
 * Waits until a quorum of the signers can commit. On timeout, the error includes the status and the
 * end of the log of each signer.
 */
export async function ready(name: string): Promise<ClusterStatus> {
  let status = await cluster<ClusterStatus>('status', '--cluster', name)
  const folder = join(bench.home, 'clusters', name)
  const told = () => {
    const { signers } = JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8')) as { signers: { log: string }[] }
    const logs = [...new Set(signers.map(({ log }) => log))]
    const ends = logs.map(
      (log) => `${log}:\n${readFileSync(join(folder, log), 'utf8').split('\n').slice(-LAST_LINES).join('\n')}`,
    )
    return [`all of ${name} are ready`, JSON.stringify(status, null, 1), ...ends].join('\n')
  }
  const isReady = async () => {
    status = await cluster('status', '--cluster', name)
    return status.ready
  }
  await until(told, isReady, 60_000)
  return status
}

/**
 * Sends transfers through all signers and records the acknowledged results. `pauseMs` is each
 * client's pause between transfers.
 */
export class Load {
  readonly told: TransactionResult[] = []
  readonly #client: Client
  readonly #clusterId: string
  readonly #work: Promise<unknown>
  #isOver = false

  constructor(client: Client, clusterId: string, signers: number, pauseMs = 0) {
    this.#client = client
    this.#clusterId = clusterId
    this.#work = Promise.all(Array.from({ length: 6 }, (_, i) => this.#run(i, signers, pauseMs)))
  }

  async #run(i: number, signers: number, pauseMs: number): Promise<void> {
    for (let j = i; !this.#isOver; j++, await setTimeout(pauseMs)) {
      const draft = transferPayload(ACCOUNTS[j % 3] ?? 'a', ACCOUNTS[(j + 1) % 3] ?? 'b', 1)
      const transaction = transactionOf(this.#clusterId, draft)
      // A client that gets no response resubmits the same transaction.
      for (let result: TransactionResult | undefined; !result && !this.#isOver; ) {
        result = await this.#client.submit(transaction, { to: j % signers, timeoutMs: 20_000 }).catch(() => undefined)
        if (result?.status === 'executed') this.told.push(result)
      }
    }
  }

  async grows(by: number): Promise<void> {
    const wanted = this.told.length + by
    await until(`${by} more transfers`, () => this.told.length >= wanted, LIMIT_MS)
  }

  async end(): Promise<void> {
    this.#isOver = true
    await this.#work
  }
}

export function transactionOf(
  clusterId: string,
  { deps, payload }: { deps: string[]; payload: Uint8Array },
  expiry: number | null = null,
): Transaction {
  const nonce = utf8(`epochs ${++number}`)
  return signTransaction(nodeEd25519, clusterId, secret, {
    deps,
    payload,
    client: null,
    nonce,
    expiry,
    signature: null,
  })
}

/**
 * Checks that these signers have every acknowledged transaction with the same result. With
 * `isPruned`, signers report the heights on all keys of a pruned batch, and no heights for a batch
 * from before a garbage-collection epoch.
 */
export async function sameAt(
  client: Client,
  signers: readonly number[],
  told: readonly TransactionResult[],
  isPruned = false,
): Promise<void> {
  await until(
    'one epoch, one order, one state',
    async () => {
      const states = await Promise.all(signers.map((from) => client.status({ from })))
      return (
        new Set(states.map(({ orderDigest, machineDigest, epoch }) => `${epoch}${orderDigest}${machineDigest}`))
          .size === 1
      )
    },
    LIMIT_MS,
  )
  for (const { txId, position, receipt } of told)
    for (const from of signers) {
      const again = await client.show(txId, { from })
      const known = isPruned
        ? Object.entries(again.position).filter(([key]) => key in position)
        : Object.entries(again.position)
      const isKnown = !isPruned || known.length > 0
      assert.equal(
        [isKnown ? Object.fromEntries(known) : position, again.receipt],
        [position, receipt],
        `${txId} at signer ${from}`,
      )
    }
  const sum = (await Promise.all(ACCOUNTS.map((name) => client.query(`acct:${name}`)))) as { balance: number }[]
  assert.is(
    sum.reduce((all, { balance }) => all + balance, 0),
    3000,
  )
}
