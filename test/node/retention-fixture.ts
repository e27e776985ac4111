/** A cluster with a retention period inside the test's own process, under a light load. */
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { utf8 } from '../../src/lib/base/bytes.js'
import { Client } from '../../src/lib/client/client.js'
import { newTransaction } from '../../src/lib/inspect/public/transactions.js'
import { ManifestCache } from '../../src/lib/node/process/manifest-cache.js'
import { NodeSupervisor } from '../../src/lib/node/process/node-supervisor.js'
import { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import type { RunningSignerOptions } from '../../src/lib/node/signer/running-signer-options.js'
import { loadConfig, type SignerConfig } from '../../src/lib/node/signer/signer-config.js'
import { approve, makeReconfigurationTransaction } from '../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { until } from '../until.js'
import { type ClusterFiles, clusterFiles, TOKEN } from './cluster-fixture.js'

const crypto = loadCrypto()
const LOAD_PAUSE_MS = 400
const KEYS = 7
const MAX_ATTEMPTS = 10
const LIMIT_MS = 120_000

export class RetentionCluster {
  readonly client: Client
  /** The log lines of all signers. */
  readonly log: string[] = []
  readonly #signers = new Map<number, NodeSupervisor>()
  #load: Promise<void> | undefined
  #isLoading = false
  /** Replaces the runtime of the signers that start later. */
  openRuntime: RunningSignerOptions['openRuntime']

  private constructor(readonly files: ClusterFiles) {
    this.client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  }

  /** Creates the files of `n` signers. The caller starts them. */
  static async create(
    n: number,
    retentionSeconds: number | undefined,
    deltaMs = 0,
    timeBoundMs?: number,
  ): Promise<RetentionCluster> {
    return new RetentionCluster(
      await clusterFiles(n, 'retention', undefined, deltaMs, { retentionSeconds, timeBoundMs, machine: 'append' }),
    )
  }

  async start(index: number, settings: Partial<SignerConfig> = {}): Promise<void> {
    const config = await loadConfig(
      { ...(this.files.configs[index] as SignerConfig), ...settings },
      crypto,
      new ManifestCache(crypto),
    )
    const log = pino({ level: 'info', base: { index } }, { write: (line: string) => this.log.push(line) })
    const discovered = {}
    const failed = (error: unknown) => {
      throw error
    }
    const supervisor = new NodeSupervisor({
      start: async ({ restarts, startsOver }) =>
        RunningSigner.start({
          ...{ crypto, log, discovered, failed, version: '0.0.0-test', restart: startsOver },
          config: { ...config, acceptLostHistory: restarts === 0 && config.acceptLostHistory },
          includesProcessMetrics: () => false,
          openRuntime: this.openRuntime,
        }),
      failed,
    })
    this.#signers.set(index, supervisor)
    await supervisor.started
  }

  async stop(index: number): Promise<void> {
    await this.#signers.get(index)?.end()
  }

  /** Gives a cluster that is in its first epoch a retention period. */
  async adopt(seconds: number): Promise<void> {
    const [{ manifest, configs }, step] = [this.files, { type: 'retention', seconds } as const]
    const loaded = await Promise.all(configs.map((config) => loadConfig(config, crypto, new ManifestCache(crypto))))
    const approvals = new Map(
      loaded.map(({ self, key }) => [self, approve(crypto.bls, manifest, step, key.secretKey, 2)]),
    )
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16), 2)
    await this.client.submit(transaction as Transaction, { to: 0 })
  }

  status(index: number) {
    return this.client.status({ from: index })
  }

  /** Waits until a signer's status meets a condition. */
  async until(
    index: number,
    what: string,
    holds: (status: Awaited<ReturnType<Client['status']>>) => boolean,
  ): Promise<void> {
    const lastLines = () => this.log.filter((line) => line.includes(`"index":${index}`)).slice(-15)
    let seen = ''
    const check = async () => {
      const status = await this.status(index)
      seen = JSON.stringify([status.health, status.executed, status.pruned, status.sinks])
      return holds(status)
    }
    await until(() => `signer ${index} ${what}: ${seen}\n${lastLines().join('')}`, check, LIMIT_MS, 500)
  }

  /** Executes one transaction through a signer. It retries, because links close at each epoch. */
  async submit(to: number, key = 'key') {
    const transaction = newTransaction(this.files.manifest, { deps: [key], payload: utf8('x'), expiresIn: 60 })
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.client.submit(transaction, { to })
      } catch (error) {
        if (attempt === MAX_ATTEMPTS) throw error
        await sleep(500)
      }
    }
  }

  /** Submits transactions to signer 0 until `stopLoad` is called. */
  startLoad(): void {
    this.#isLoading = true
    this.#load = (async () => {
      for (let i = 0; this.#isLoading; await sleep(LOAD_PAUSE_MS))
        await this.submit(0, `k${i++ % KEYS}`).catch(() => {})
    })()
  }

  async stopLoad(): Promise<void> {
    this.#isLoading = false
    await this.#load
  }

  async end(): Promise<void> {
    this.#isLoading = false
    this.client.close()
    await this.#load
    for (const index of this.#signers.keys()) await this.stop(index)
    this.files.remove()
  }
}
