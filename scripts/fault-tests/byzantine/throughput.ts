/**
 * Measures the throughput cost of equivocating signers. Runs closed-loop transfers on an honest
 * cluster, on a cluster with Byzantine signers, and on that cluster after `cluster evict` has
 * removed them. The runs alternate, so that varying machine load affects all of them equally.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Client } from '../../../src/lib/client/client.js'
import { TemporaryCluster } from '../chaos/temporary-cluster.js'
import { figuresOf, Transfers } from '../chaos/transfers.js'
import { SIZES, type Size } from './attack-run.js'
import { FaultDetector } from './detection.js'

/** The numbers of clients and of entry signers, chosen so that several transfers share a batch. */
const [CLIENTS, ENTRIES] = [16, 2]
/** The number of accounts, and the share of transfers that contend for two of them. */
const [ACCOUNTS, CONFLICTS] = [256, 0.05]
const TIMEOUT_MS = 60_000
/** The warm-up time before each measurement. */
const WARM_MS = 5000
/** How long to wait for evidence against all Byzantine signers. */
const DETECTION_TIMEOUT_MS = 60_000
const POLL_MS = 500
/** The maximum number of attempts to evict a signer. */
const MAX_EVICTION_ATTEMPTS = 3

/** Throughput in transactions per second. */
export interface Throughput {
  honest: number
  /** Throughput while the Byzantine signers are in the signer set. */
  lying: number
  /** Throughput after the Byzantine signers have been evicted. */
  evicted: number
}

interface ThroughputOptions {
  n: number
  seconds: number
  turns: number
  told: (line: string) => void
  /** Called with each new cluster, so that the caller can stop it early. */
  runs: (cluster: TemporaryCluster) => void
  broken: AbortSignal
}

type Figures = ReturnType<typeof figuresOf>

/**
 * Returns the mean throughput over all rounds. Throws if the honest cluster executes nothing, or if
 * a Byzantine signer is not proved faulty.
 */
export async function throughput(options: ThroughputOptions): Promise<Throughput> {
  const { n, turns, told, broken } = options
  const size = SIZES[n]
  if (!size) throw new Error(`-n ${n} is not one of ${Object.keys(SIZES).join(', ')}`)
  const sums: Throughput = { honest: 0, lying: 0, evicted: 0 }
  const count = (
    turn: number,
    kind: keyof Throughput,
    who: string,
    { perSecond, executed, refused, unknown }: Figures,
  ) => {
    sums[kind] += perSecond / turns
    told(
      `round ${turn + 1}, ${who}: ${perSecond} transactions per second; ${executed} executed, ${refused} rejected, ${unknown} without a response`,
    )
  }
  for (let turn = 0; turn < turns && !broken.aborted; turn++) {
    const honest = async () => count(turn, 'honest', `all ${n} honest`, await new Loop(options, size).honest())
    const lying = async () => {
      const { before, after } = await new Loop(options, size).lying()
      const many = size.liars.length
      count(turn, 'lying', `${many} of ${n} equivocate`, before)
      told(`round ${turn + 1}: evidence accused exactly the Byzantine signers, and they were evicted`)
      count(turn, 'evicted', `${n - many} left`, after)
    }
    for (const run of turn % 2 === 0 ? [honest, lying] : [lying, honest]) if (!broken.aborted) await run()
  }
  if (sums.honest === 0) throw new Error('the honest cluster executed nothing: the machine is too busy for this')
  return sums
}

/** A temporary cluster with closed-loop clients. */
class Loop {
  readonly #options: ThroughputOptions
  readonly #size: Size
  readonly #cluster = new TemporaryCluster()
  #runs = 0

  constructor(options: ThroughputOptions, size: Size) {
    this.#options = options
    this.#size = size
    options.runs(this.#cluster)
  }

  honest(): Promise<Figures> {
    return this.#with([], (client) => this.#measured(client))
  }

  /**
   * Measures with Byzantine signers, then evicts them as an operator would after reading `inspect
   * faults`, and measures again.
   */
  async lying() {
    const { liars } = this.#size
    const { home, cluster } = this.#cluster
    return this.#with(['--byzantine', `${liars.map((liar) => `${liar}:equivocate`).join()}`], async (client) => {
      const detector = new FaultDetector(client, { home, cluster }, { n: this.#options.n, peers: 0, liars })
      const before = await this.#measured(client)
      await this.#waitForEvidence(client, detector)
      for (const liar of liars) await this.#evict(liar)
      return { before, after: await this.#measured(client) }
    })
  }

  /**
   * Waits for evidence against all Byzantine signers. Transfers continue meanwhile, because a
   * signer can only equivocate when it votes. Throws if evidence is missing or accuses an honest
   * signer.
   */
  async #waitForEvidence(client: Client, detector: FaultDetector): Promise<void> {
    const { liars } = this.#size
    const transfers = this.#transfers(client)
    await transfers.open()
    let isOver = false
    const running = transfers.run(CLIENTS, 0, () => isOver || this.#options.broken.aborted)
    for (
      const end = performance.now() + DETECTION_TIMEOUT_MS;
      !detector.isDone && performance.now() < end;
      await sleep(POLL_MS)
    )
      await detector.poll()
    isOver = true
    await running
    const { named, slandered } = detector.seen
    if (slandered || !detector.isDone)
      throw new Error(
        `evidence accuses ${named} of ${liars.length} Byzantine signers${slandered ? ', and an honest signer' : ''}`,
      )
  }

  /**
   * Evicts a signer, with retries. On a busy machine the command may time out even though the
   * reconfiguration succeeds.
   */
  async #evict(liar: number): Promise<void> {
    const isOut = () => (this.#cluster.folder.read().signers[liar]?.evictedIn ?? null) !== null
    for (let attempt = 1; !isOut(); attempt++) {
      await this.#cluster.evict(liar).catch((error: unknown) => {
        if (!isOut() && (attempt === MAX_EVICTION_ATTEMPTS || this.#options.broken.aborted)) throw error
      })
    }
  }

  async #with<T>(flags: readonly string[], work: (client: Client) => Promise<T>): Promise<T> {
    const { n } = this.#options
    try {
      await this.#cluster.up(['-n', String(n), '--machine', 'ledger', '--pack', String(this.#size.pack), ...flags])
      const client = new Client({ clusterFile: this.#cluster.folder.file })
      try {
        return await work(client)
      } finally {
        client.close()
      }
    } finally {
      await this.#cluster.end(false)
    }
  }

  /** Warms the cluster up, then measures it for the configured number of seconds. */
  async #measured(client: Client): Promise<Figures> {
    const { broken, seconds } = this.#options
    const transfers = this.#transfers(client)
    const until = async (ms: number) => {
      const end = performance.now() + ms
      await transfers.run(CLIENTS, 0, () => broken.aborted || performance.now() > end)
    }
    await transfers.open()
    await until(WARM_MS)
    const begun = performance.now()
    await until(seconds * 1000)
    return figuresOf(transfers.seen, begun)
  }

  #transfers(client: Client): Transfers {
    const { clusterId } = this.#cluster.folder.manifest(this.#cluster.folder.read())
    const prefix = `run-${this.#runs++}-`
    return new Transfers({
      // Submits only to signers below the first Byzantine index, which are all honest.
      ...{
        client,
        clusterId,
        n: Math.min(ENTRIES, ...this.#size.liars),
        prefix,
        accounts: ACCOUNTS,
        conflicts: CONFLICTS,
        doubles: 0,
      },
      ...{ timeoutMs: TIMEOUT_MS, random: new SeededRandom(prefix), signal: this.#options.broken },
    })
  }
}
