/**
 * Runs one attack strategy on a cluster of real processes. Submits partly conflicting transactions
 * through honest and Byzantine signers, first without other faults, then while honest signers are
 * killed, paused and slowed. Measures latency, and counts the opportunities that each Byzantine
 * signer had to attack.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Id, utf8 } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import { clusterStatus } from '../../../src/lib/cluster/status/collect-status.js'
import type { Transaction } from '../../../src/lib/core/model/transaction.js'
import type { TemporaryCluster } from '../chaos/temporary-cluster.js'
import { FaultDetector } from './detection.js'
import { type AttackOpportunity, MEASURED_STRATEGIES, NO_ATTACK } from './strategies.js'

/**
 * The Byzantine signers for one cluster size, and the honest signers that faults are injected into.
 * Together they never exceed the number of signers that may be down.
 */
export interface Size {
  /** Signers per process. Byzantine signers never share a process with honest signers. */
  pack: number
  liars: readonly number[]
  killed: number
  paused: number
  slowed: readonly [number, number]
}

/** The measured clusters, by their size. */
export const SIZES: Readonly<Record<string, Size>> = {
  7: { pack: 1, liars: [3], killed: 0, paused: 1, slowed: [2, 4] },
  31: { pack: 3, liars: [27, 28, 29], killed: 0, paused: 3, slowed: [6, 12] },
}

/** The results of one attack strategy. */
export interface Row {
  n: number
  lie: string
  executed: number
  p50: number
  p95: number
  /** The kinds of evidence and the reasons for suspicion reported against Byzantine signers. */
  evidence: string[]
  suspicion: string[]
  /**
   * Seconds from the first transaction until every Byzantine signer was proved faulty or, if none
   * was, until one was suspected. Null if neither happened.
   */
  namedAfter: number | null
  /**
   * Seconds until honest signers held evidence against every Byzantine signer, whether or not it
   * had been queried. Null if evidence against one is missing.
   */
  heldAfter: number | null
  /** The number of Byzantine signers that were proved faulty, and their total number. */
  named: number
  liars: number
  /**
   * How many opportunities to attack each Byzantine signer had, if the strategy needs its own
   * batch. `count` is null if the signer did not respond. The whole field is null if every batch is
   * an opportunity.
   */
  turns: { liar: number; count: number | null }[] | null
  /** Whether the honest signers agreed on order and state, and whether evidence accused one. */
  agree: boolean
  slandered: boolean
}

const TIMEOUT_MS = 60_000
/** The minimum number of latency samples. A run takes up to three times as long to get them. */
const MIN_SAMPLES = 12
const PAUSE_MS = 2000
const SLOW_MS = 300

export class AttackRun {
  readonly #n: number
  readonly #strategy: string
  readonly #size: Size
  readonly #cluster: TemporaryCluster
  readonly #honest: number[]
  readonly #turn: AttackOpportunity | undefined
  /** Ids of the transactions submitted to each Byzantine signer, by signer index. */
  readonly #submittedToByzantine = new Map<number, Id[]>()
  readonly #latencies: number[] = []
  #isMeasured = true

  /** Throws if `SIZES` has no entry for `n`. */
  constructor(n: number, lie: string, cluster: TemporaryCluster) {
    const size = SIZES[n]
    if (!size) throw new Error(`-n ${n} is not one of ${Object.keys(SIZES).join(', ')}`)
    this.#n = n
    this.#strategy = lie
    this.#turn = MEASURED_STRATEGIES[lie]?.turn
    this.#size = lie === NO_ATTACK ? { ...size, liars: [] } : size
    this.#cluster = cluster
    this.#honest = Array.from({ length: n }, (_, i) => i).filter((i) => !size.liars.includes(i))
  }

  /** Runs the attack for `seconds` without other faults, then with faults in honest signers. */
  async row(seconds: number): Promise<Row> {
    const { liars, pack } = this.#size
    const [first = 0] = liars
    const byzantineFlags =
      liars.length === 0
        ? []
        : ['--byzantine', `${liars.length === 1 ? first : `${first}-${liars.at(-1)}`}:${this.#strategy}`]
    const peers = this.#strategy === 'mislead-peers' || this.#strategy === 'collude' ? 1 : 0
    const more = ['--pack', String(pack), '--peers', String(peers), ...byzantineFlags]
    await this.#cluster.up(['-n', String(this.#n), '--machine', 'documents', '--seed', 'liars', ...more])
    const client = new Client({ clusterFile: this.#cluster.folder.file })
    try {
      return await this.#observe(client, seconds, peers)
    } finally {
      client.close()
    }
  }

  async #observe(client: Client, seconds: number, peers: number): Promise<Row> {
    const over = new AbortController()
    const { home, cluster } = this.#cluster
    const detector = new FaultDetector(client, { home, cluster }, { n: this.#n, peers, liars: this.#size.liars })
    const watching = detector.watch(over.signal)
    const loading = this.#load(client, over.signal)
    try {
      const end = performance.now() + seconds * 1000
      const latest = end + 2 * seconds * 1000
      while (performance.now() < end || (this.#latencies.length < MIN_SAMPLES && performance.now() < latest))
        await sleep(100)
      this.#isMeasured = false
      await this.#injectFaults()
    } finally {
      // Stops the polling and the load even after an error, or they would run indefinitely.
      over.abort()
    }
    await loading
    const agree = await this.#agree()
    const { evidence, suspicion, namedAfter, heldAfter, named, slandered } = await watching
    const turns = this.#turn ? await this.#countOpportunities(client, this.#turn) : null
    const sorted = this.#latencies.sort((a, b) => a - b)
    const at = (share: number) => Math.round(sorted[Math.floor(share * (sorted.length - 1))] ?? Number.NaN)
    const seen = {
      evidence: [...evidence],
      suspicion: [...suspicion],
      namedAfter,
      heldAfter,
      named,
      liars: this.#size.liars.length,
      turns,
    }
    return {
      n: this.#n,
      lie: this.#strategy,
      executed: sorted.length,
      p50: at(0.5),
      p95: at(0.95),
      ...seen,
      agree,
      slandered,
    }
  }

  /**
   * Submits rounds of three transactions through honest signers, two of them on the same key. In
   * every fourth round one Byzantine signer also receives a transaction, which need not complete.
   * If the strategy needs its own batches, every Byzantine signer receives one in every round.
   */
  async #load(client: Client, over: AbortSignal): Promise<void> {
    const put = (id: string, to: number) => ({
      deps: [`doc:${id}`],
      payload: utf8(JSON.stringify({ op: 'put', id, document: { to } })),
      ...{ client: null, nonce: randomBytes(16), expiry: null, signature: null },
    })
    for (let i = 0; !over.aborted; i++) {
      const to = (k: number) => this.#honest[(3 * i + k) % this.#honest.length] ?? 0
      const { liars } = this.#size
      const isMeasured = this.#isMeasured
      // With the synchrony guard, a reversed vote is evidence only on a new key (EVID-5).
      const shared = `shared-${i}`
      const submit = async (id: string, signer: number) => {
        const result = await client
          .submit(put(id, signer), { to: signer, timeoutMs: TIMEOUT_MS })
          .catch(() => undefined)
        if (isMeasured && result?.status === 'executed' && result.latencyMs !== null)
          this.#latencies.push(result.latencyMs)
      }
      for (const liar of liars)
        if (this.#turn || (i % 4 === 0 && liar === liars[(i / 4) % liars.length]))
          this.#submitToByzantine(client, liar, put(this.#turn === 'batch' ? `of-${liar}` : shared, liar))
      await Promise.all([submit(`own-${i}`, to(0)), submit(shared, to(1)), submit(shared, to(2))])
    }
  }

  #submitToByzantine(client: Client, liar: number, transaction: Transaction): void {
    const given = this.#submittedToByzantine.get(liar) ?? []
    this.#submittedToByzantine.set(liar, given)
    const keep = ({ txId }: { txId: Id }) => given.push(txId)
    client.submit(transaction, { to: liar, wait: 'none' }).then(keep, () => undefined)
  }

  /**
   * Counts the batches that each Byzantine signer proposed or, for `order`, coordinated in phase 3.
   * The signer itself is queried, because no strategy falsifies these responses.
   */
  async #countOpportunities(
    client: Client,
    turn: AttackOpportunity,
  ): Promise<{ liar: number; count: number | null }[]> {
    return Promise.all(
      this.#size.liars.map(async (liar) => {
        const batchIds = new Set<Id>()
        try {
          for (const txId of this.#submittedToByzantine.get(liar) ?? []) {
            const { batchId } = await client.show(txId, { from: liar })
            if (batchId !== null) batchIds.add(batchId)
          }
          let count = 0
          for (const batchId of batchIds) if (turn === 'batch' || (await hasOrdered(client, liar, batchId))) count++
          return { liar, count }
        } catch {
          return { liar, count: null }
        }
      }),
    )
  }

  /** Slows a link, kills and restarts one process of honest signers, and pauses another. */
  async #injectFaults(): Promise<void> {
    const cluster = this.#cluster
    const { killed, paused, slowed } = this.#size
    const [from, to] = slowed
    await cluster.link({ from, to, delayMs: SLOW_MS, oneWay: false })
    await cluster.kill(killed)
    await cluster.restart(killed)
    await cluster.pause(paused, true)
    await sleep(PAUSE_MS)
    await cluster.pause(paused, false)
    await cluster.heal()
  }

  /** Waits for the honest signers to reach the same order and state. Returns false on timeout. */
  async #agree(): Promise<boolean> {
    for (const end = performance.now() + TIMEOUT_MS; performance.now() < end; await sleep(250)) {
      const { signers } = await clusterStatus(this.#cluster.folder)
      const states = this.#honest.map((i) =>
        [signers[i]?.executed ?? 'none', signers[i]?.orderDigest, signers[i]?.machineDigest].join('/'),
      )
      if (new Set(states).size === 1 && !states[0]?.startsWith('none')) return true
    }
    return false
  }
}

/** Whether a signer ordered this batch in its first ballot. */
async function hasOrdered(client: Client, signer: number, batchId: Id): Promise<boolean> {
  const { moments } = await client.timeline(batchId, { from: signer })
  return (
    moments?.some(({ what, ballot, signer: from }) => what === 'ordered' && ballot === 0 && from === undefined) ?? false
  )
}
