/**
 * Simulates a cluster with one faulty signer, either with closed-loop clients and one conflicting
 * batch a second from that signer, or with lone transactions. `faulty-signer.ts` publishes the
 * results.
 */
import { SeededRandom } from '../../src/lib/base/prng.js'
import { ATTACK_NAMES } from '../../src/lib/protocol/attacks/attack-catalog.js'
import type { Effect } from '../../src/lib/protocol/core/events-and-effects.js'
import { RootShares } from '../../src/lib/protocol/core/shares/root-shares.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { chooseByzantineSigners } from '../../src/lib/simulator/choose-byzantine-signers.js'
import type { Fault } from '../../src/lib/simulator/fault-planning.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { type Run, startRun } from '../../src/lib/simulator/set-up-simulation.js'
import { START_UNIX_SECONDS } from '../../src/lib/simulator/simulated-cluster.js'
import type { SimulatedSigner } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { timingFor } from '../../src/lib/tools/cluster/default-timeouts.js'
import { newClusterScenario } from './new-cluster-scenario.js'

/** Every attack strategy, and three faults that are none. */
export const FAULTS: readonly string[] = ['crash', 'slow-links', 'abandon', ...ATTACK_NAMES]

/** `fault` is one of `FAULTS`, or `none`. */
export interface Experiment extends Pick<Scenario, 'n' | 'tolerance' | 'seed' | 'order'> {
  fault: string
}

const CLIENTS = 8
const KEYS = 16
const FAULT_AT_MS = 100
const LOAD_FROM_MS = 500
const LONE_TRANSACTIONS = 18
const LONE_LIMIT_MS = 600_000

/** Returns the clients' transactions per second of virtual time. */
export function measureThroughput({ seconds, ...experiment }: Experiment & { seconds: number }): number {
  const { n, fault } = experiment
  const endMs = LOAD_FROM_MS + 1000 * seconds
  const { run, faulty } = startWithFault(experiment, endMs, (host, effect) => clients.onEffect(host, effect))
  const clients: Clients = new Clients(run, (faulty + 3) % n)
  const { timeline } = run.world
  timeline.at(LOAD_FROM_MS, () => clients.refill())
  const rival = fault === 'crash' ? (faulty + 1) % n : faulty
  for (let at = LOAD_FROM_MS + 300; at < endMs; at += 1000) timeline.at(at, () => clients.submit(rival, 1))
  while ((timeline.nextAt ?? Number.POSITIVE_INFINITY) <= endMs) timeline.step()
  return clients.executed / seconds
}

/**
 * Submits transactions one after another, each to the next honest signer. Returns the longest time
 * in milliseconds until that signer has executed its transaction, or Infinity if it never does.
 */
export function measureSlowestLoneMs(experiment: Experiment): number {
  const { run, faulty } = startWithFault(experiment, LONE_LIMIT_MS, (host, effect) => {
    if (host === entry && effect.type === 'execute' && !effect.executed.value.untimely)
      for (const txId of effect.executed.batch.txIds) inFlight.delete(txId)
  })
  const [clients, inFlight, { timeline }] = [new Clients(run, faulty), new Set<string>(), run.world]
  let [entry, slowestMs] = [faulty, 0]
  timeline.at(LOAD_FROM_MS, () => {})
  while (timeline.now < LOAD_FROM_MS) timeline.step()
  for (let i = 0; i < LONE_TRANSACTIONS; i++) {
    entry = (faulty + 1 + (i % (experiment.n - 1))) % experiment.n
    const submittedAt = timeline.now
    for (const transaction of clients.submit(entry, 1)) inFlight.add(transactionId(run.manifest.clusterId, transaction))
    while (inFlight.size > 0) {
      if ((timeline.nextAt ?? Number.POSITIVE_INFINITY) > LONE_LIMIT_MS) return Number.POSITIVE_INFINITY
      timeline.step()
    }
    slowestMs = Math.max(slowestMs, timeline.now - submittedAt)
  }
  return slowestMs
}

function startWithFault(
  { fault, ...cluster }: Experiment,
  endMs: number,
  onEffect: (host: number, effect: Effect) => void,
): { run: Run; faulty: number } {
  const honest: Scenario = { ...newClusterScenario(cluster.n, cluster.tolerance), delay: '5-15', ...cluster }
  const [faulty = 0] = chooseByzantineSigners({ ...honest, liars: 1 }).byzantineSigners
  const lie = ATTACK_NAMES.find((name) => name === fault)
  // As on real signers, shares apply with the tolerance 1/3 and without fair order.
  const hasShares = cluster.tolerance === '1/3' && cluster.order !== 'fair'
  const shares = Array.from({ length: cluster.n }, (_, signer) =>
    hasShares && (signer !== faulty || fault === 'none' || fault === 'slow-links') ? new RootShares() : undefined,
  )
  const run = startRun(lie ? { ...honest, liars: 1, lie } : honest, {
    timing: timingFor(cluster.n),
    faults: outagesOf(fault, faulty, cluster.n, endMs),
    countBytes: false,
    make: (options) => new Signer({ ...options, rootShares: shares[options.self] }),
    viewer: {
      sent() {},
      onEffect(host, effect) {
        if (effect.type === 'execute') shares[host]?.onCommitted(effect.executed.batch.id)
        onEffect(host, effect)
      },
    },
    wrap: (signer, index) => (fault === 'abandon' && index === faulty ? ignoreVotes(signer, index) : signer),
  })
  return { run, faulty }
}

function outagesOf(fault: string, signer: number, n: number, untilMs: number): Fault[] {
  if (fault === 'crash') return [{ type: 'crash', signer, atRelease: null, atMs: FAULT_AT_MS, backAfterMs: null }]
  if (fault !== 'slow-links') return []
  // A round trip stays just below the hop timeout.
  const extraMs = 0.45 * timingFor(n).hopTimeoutMs
  const others = [...Array(n).keys()].filter((other) => other !== signer)
  return others.map((b) => ({ type: 'slow', a: signer, b, atMs: FAULT_AT_MS, untilMs, extraMs }))
}

/** Makes a signer ignore the votes on its own batches. */
function ignoreVotes(signer: SimulatedSigner, self: number): SimulatedSigner {
  const step = signer.step.bind(signer)
  signer.step = (event) => {
    const message = event.type === 'message' ? event.message : undefined
    const hasVotes = message?.type === 'vote' || message?.type === 'shares'
    const isIgnored = hasVotes && signer.journal?.get(message.batchId)?.batch.initiator === self
    return step(isIgnored ? { type: 'tick', now: event.now } : event)
  }
  return signer
}

/** Clients that each keep one transaction in flight at the signer `entry`. */
class Clients {
  executed = 0
  readonly #inFlight = new Set<string>()
  readonly #random: SeededRandom

  constructor(
    private readonly run: Run,
    private readonly entry: number,
  ) {
    this.#random = new SeededRandom(`load/${run.scenario.seed}`)
  }

  refill(): void {
    for (const transaction of this.submit(this.entry, CLIENTS - this.#inFlight.size))
      this.#inFlight.add(transactionId(this.run.manifest.clusterId, transaction))
  }

  /** Submits new transactions to a signer, or to all signers if the cluster has fair order. */
  submit(signer: number, count: number): Transaction[] {
    const { hosts, timeline } = this.run.world
    const transactions = Array.from({ length: count }, () => this.#nextTransaction())
    const requests = transactions.map((transaction) => ({ requestId: 0, transaction }))
    const [time, isSentToAll] = [START_UNIX_SECONDS + timeline.now / 1000, this.run.scenario.order === 'fair']
    for (const host of isSentToAll ? hosts : [hosts[signer]])
      host?.deliver({ type: 'submit', requests, time, isSentToAll })
    return transactions
  }

  #nextTransaction(): Transaction {
    const deps = [`k:${this.#random.upTo(KEYS - 1)}`]
    const [payload, nonce] = [this.#random.bytes(24), this.#random.bytes(16)]
    return { deps, payload, nonce, client: null, expiry: null, signature: null }
  }

  onEffect(host: number, effect: Effect): void {
    if (host !== this.entry || effect.type !== 'execute' || effect.executed.value.untimely) return
    for (const txId of effect.executed.batch.txIds) {
      if (!this.#inFlight.delete(txId)) continue
      this.executed++
      if (this.#inFlight.size === CLIENTS - 1) this.run.world.timeline.after(0, () => this.refill())
    }
  }
}
