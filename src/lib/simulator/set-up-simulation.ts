/**
 * Plans and starts a simulated run, and extracts its history for the checkers. `simulate.ts` then
 * runs it to completion, while the play page advances it step by step.
 */

import type { Crypto } from '../base/bls/backend.js'
import { fake, fakeEd25519 } from '../base/bls/fake-signatures.js'
import { SeededRandom } from '../base/prng.js'
import type { FloodSize } from '../protocol/attacks/byzantine-signer.js'
import { type JournalMemory, PLAIN_MEMORY } from '../protocol/core/journal/storage-interfaces.js'
import type { Rules } from '../protocol/core/rules-that-tests-can-disable.js'
import { Signer, type SignerOptions } from '../protocol/core/signer.js'
import { Learner } from '../protocol/following/learner.js'
import type { CompactMemoryOptions } from '../protocol/indexes/indexes.js'
import { type Evidence, verifyEvidence } from '../protocol/model/evidence.js'
import { readFanout, treeFields } from '../protocol/model/fanout.js'
import { boundsOf, type Manifest, parseTolerance, type Timing } from '../protocol/model/manifest.js'
import type { ResultRules } from '../protocol/results/result-rules.js'
import { MeshSigner } from './all-to-all-comparison-protocol.js'
import { type ByzantineGroup, chooseByzantineSigners } from './choose-byzantine-signers.js'
import { longestMs, parseDelay } from './delay-distributions.js'
import { type Fault, faultsEndMs, planFaults, planLosses, planPeers } from './fault-planning.js'
import { findCombinedEvidence, recordsOf } from './find-provable-misbehaviour.js'
import type { TraceLine } from './format-event-trace.js'
import type { Accusation, History, TimeHistory } from './history-of-simulated-run.js'
import { planLoad } from './measure-throughput-and-latency.js'
import { memoizeCrypto } from './memoized-crypto.js'
import { checkTransaction } from './order-sensitive-state-machine.js'
import { hostName, shortId } from './queries-on-simulation-history.js'
import { WIDE_AREA_TIMING } from './region-latencies.js'
import {
  countNewSigners,
  countReconfigurations,
  type Scenario,
  validateScenario,
  withImpliedTimeBound,
} from './scenario.js'
import { getSigners, type Signers } from './signer-keys.js'
import { type RunObserver, START_UNIX_SECONDS, World, type WorldOptions } from './simulated-cluster.js'
import type { SimulatedSigner, StartingState } from './simulated-machine-running-a-signer.js'
import { planReconfigurations } from './simulated-reconfigurations.js'
import { planWorkload } from './workload.js'
import { planWrongClocks, unreliableClocksOf } from './wrong-clocks.js'

/** Options of a run that are not part of its scenario. */
export interface RunOptions {
  /** Whether every signer that loses records resumes within the epoch. */
  acceptsForkRisk?: boolean
  /** The crypto backend. The default is fast but insecure. */
  crypto?: Crypto
  /** Called with every event and effect. */
  trace?: (line: TraceLine) => void
  /** An observer that is notified of every message and effect. */
  viewer?: RunObserver
  /** Called with the run's history when the run has ended. */
  history?: (history: History) => void
  /** Whether to encode every message to count its bytes. Default: true. */
  countBytes?: boolean
  timing?: Partial<Timing>
  /** The manifest's `treeBytes`, which narrows the star topology for large batches. */
  treeBytes?: number | undefined
  /** Protocol rules that a test disables, to show that the checkers notice. */
  rules?: Partial<Rules & ResultRules>
  /** Wraps a signer, for example to make it Byzantine. */
  wrap?: (signer: SimulatedSigner, index: number) => SimulatedSigner
  /** The signers that `wrap` or `make` turns into Byzantine signers. */
  byzantineSigners?: ReadonlySet<number>
  /** The size of the attack `flood`. Default: a small flood. */
  floodSize?: FloodSize
  /** Faults to inject in addition to those planned from the seed. */
  faults?: readonly Fault[]
  /** The operators' steps, in place of those planned from the seed. */
  reconfigurations?: WorldOptions['reconfigurations']
  delayMs?: WorldOptions['delayMs']
  /** How long the simulation continues after all work is complete. Default: 100 ms. */
  settleMs?: number
  /** Creates a signer. Default: the core's `Signer`. */
  make?: (options: SignerOptions) => SimulatedSigner
  /**
   * Creates a journal's in-memory data structures. Default: plain maps. The choice does not affect
   * the run.
   */
  memory?: (options?: Pick<CompactMemoryOptions, 'records'>) => JournalMemory
}

/** A started run, with everything that is needed to evaluate it. */
export interface Run {
  readonly world: World
  readonly crypto: Crypto
  readonly manifest: Manifest
  readonly keys: Signers['keys']
  /**
   * The scenario, in which state losses and `RunOptions.faults` are counted as restarts, because
   * the liveness check depends on whether any signer restarts.
   */
  readonly scenario: Scenario
  readonly faults: readonly Fault[]
  readonly byzantineSigners: ReadonlySet<number>
  /** The hosts that are Byzantine, or whose clock is wrong at some time. */
  readonly unreliableClocks: ReadonlySet<number>
  /** The hosts whose clock is wrong for the whole run. */
  readonly wrongClocks: ReadonlySet<number>
  readonly group: ByzantineGroup
  /** The time at which the last planned fault ends. */
  readonly overMs: number
}

/** Plans a run and starts it. Throws `BAD_INPUT` if the scenario is invalid. */
export function startRun(settings: Scenario, options: RunOptions = {}): Run {
  const scenario = withImpliedTimeBound(settings)
  const { faults: given = [] } = options
  validateScenario(scenario, boundsOf(Math.max(1, scenario.n), parseTolerance(scenario.tolerance)))
  const crypto = memoizeCrypto(options.crypto ?? FAKE)
  const signers = signersFor(scenario, options)
  const { manifest } = signers
  const planned = scenario.load > 0 ? planLoad : planWorkload
  const plan = planned(scenario, manifest.clusterId, new SeededRandom(`workload/${scenario.seed}`))
  const roots = plan.map(({ signer }) => signer)
  const outages = planFaults(scenario, roots, new SeededRandom(`faults/${scenario.seed}`))
  const faults = [
    ...outages,
    ...planLosses(scenario, outages, new SeededRandom(`losses/${scenario.seed}`), options.acceptsForkRisk),
    ...planPeers(scenario, new SeededRandom(`peers/${scenario.seed}`)),
    ...given,
  ]
  const group = chooseByzantineSigners(scenario, options.floodSize)
  const byzantineSigners = options.byzantineSigners ?? group.byzantineSigners
  const clockErrors = planWrongClocks(scenario, new SeededRandom(`clocks/${scenario.seed}`))
  const unreliableClocks = unreliableClocksOf(clockErrors, faults, byzantineSigners)
  const world = new World({
    scenario,
    signers,
    crypto,
    plan,
    faults,
    reconfigurations:
      options.reconfigurations ??
      planReconfigurations(scenario, new SeededRandom(`changes/${scenario.seed}`), byzantineSigners),
    make: (self, counted, start) => makeSigner(scenario, options, signers, { self, crypto: counted, ...start }, group),
    memory: options.memory ?? plainMemory,
    byzantineSigners,
    clockErrors,
    unreliableClocks,
    resultRules: options.rules,
    spy: group.spy,
    countBytes: options.countBytes !== false,
    trace: options.trace,
    viewer: options.viewer,
    delayMs: options.delayMs,
  })
  const overMs = faultsEndMs(scenario, faults)
  world.timeline.at(overMs, () => world.endMessageLoss())
  const whole = { ...scenario, restarts: scenario.restarts + scenario.losses + given.length }
  const wrongClocks = new Set(clockErrors.keys())
  return {
    world,
    crypto,
    manifest,
    keys: signers.keys,
    scenario: whole,
    faults,
    byzantineSigners,
    unreliableClocks,
    wrongClocks,
    group,
    overMs,
  }
}

function signersFor(scenario: Scenario, { crypto, timing, treeBytes }: RunOptions): Signers {
  const { n, tolerance, deltaMs, topology, regions, tree, wideArea } = scenario
  const chosen = treeFields(tree, readFanout(scenario.fanout), n)
  return getSigners(crypto ?? FAKE, {
    n,
    tolerance,
    deltaMs,
    fanout: topology === 'star' ? Math.max(2, n - 1) : chosen.tree.fanout,
    treeBytes: treeBytes ?? chosen.treeBytes,
    flatTreeSigners: chosen.flatTreeSigners,
    regions: regions > 1 ? Array.from({ length: regions }, (_, i) => `region-${i}`) : [],
    tree,
    timing: { ...(wideArea ? WIDE_AREA_TIMING : {}), ...timing },
    spare: countNewSigners(scenario),
    retentionSeconds: scenario.retentionSeconds,
    timeBoundMs: scenario.timeBoundMs,
    order: scenario.order,
    priority: scenario.priority,
  })
}

const FAKE: Crypto = { bls: fake, ed25519: fakeEd25519 }
const plainMemory = (): JournalMemory => PLAIN_MEMORY

function makeSigner(
  scenario: Scenario,
  options: RunOptions,
  { manifest, keys }: Signers,
  { self, crypto, records, hasLostRecords, isFirstStore, arrivals }: { self: number; crypto: Crypto } & StartingState,
  group: ByzantineGroup,
): SimulatedSigner {
  const makeMemory = options.memory ?? plainMemory
  const memory = makeMemory({ records })
  if (self >= keys.length)
    return new Learner({ manifest, crypto, confirm: scenario.confirm, rules: options.rules ?? {}, memory })
  const { bls, link } = keys[self] as { bls: Uint8Array; link: Uint8Array }
  const signerOptions: SignerOptions = {
    self: self < manifest.n ? self : -1,
    manifest,
    crypto,
    blsSecretKey: bls,
    linkSecretKey: link,
    check: checkTransaction,
    hasLostRecords,
    isFirstStore,
    arrivals,
    rules: options.rules ?? {},
    // A Byzantine signer does not read batches back from disk, because its records may not match
    // its state, and because it may run several signer instances.
    ...(group.byzantineSigners.has(self)
      ? { memory: makeMemory() }
      : { memory, hasSigningThread: hasSigningThread(scenario) }),
  }
  const make =
    options.make ?? ((one: SignerOptions) => (scenario.topology === 'mesh' ? new MeshSigner(one) : new Signer(one)))
  const signer = make(signerOptions)
  const wrapped =
    signer instanceof Signer && group.byzantineSigners.has(self) ? group.wrap(signer, signerOptions) : signer
  return options.wrap?.(wrapped, self) ?? wrapped
}

function hasSigningThread({ signing, topology }: Scenario): boolean {
  return longestMs(parseDelay(signing)) > 0 && topology !== 'mesh'
}

/**
 * Returns the number of honest signers that progress requires: a quorum, and, with the synchrony
 * guard, enough signers for log verification after a restart.
 */
function signersNeededForProgress(
  { n, quorum, syncByzantineBound, deltaMs }: Manifest,
  { restarts }: Scenario,
): number {
  return deltaMs > 0 && restarts > 0 ? Math.max(quorum, Math.min(syncByzantineBound + 2, n)) : quorum
}

/**
 * Whether progress is possible while `up` honest signers run. A signer that lost its records needs
 * a quorum of the others (LOSS-33), or all of them (LOSS-8). If signers prune, so does an added one.
 */
export function areEnoughForProgress(up: number, manifest: Manifest, scenario: Scenario): boolean {
  const recovering = scenario.losses + (scenario.snapshotEvery > 0 ? countNewSigners(scenario) : 0)
  return up - (up < manifest.n ? recovering : 0) >= signersNeededForProgress(manifest, scenario)
}

/** Counts the signers of an epoch that are Byzantine, or whose clock is wrong at some time. */
function countUnreliableClocks(run: Run, manifest: Manifest): number {
  return countSignersAmong(run.unreliableClocks, run, manifest)
}

function countSignersAmong(hosts: ReadonlySet<number>, { world }: Run, manifest: Manifest): number {
  return manifest.signers.filter((_, index) => hosts.has(world.signerIndexes.hostOf(manifest, index))).length
}

/**
 * Whether the clocks of an epoch allow progress. Too many unreliable clocks can make every batch
 * untimely, and a garbage-collection epoch needs the approval of a quorum with correct clocks.
 * Fair order needs the reports of such a quorum, and a clock that jumps only delays it.
 */
export function doClocksAllowProgress(run: Run, manifest: Manifest): boolean {
  const { timeBoundMs, retentionSeconds, wrongClocks, crashes, order } = run.scenario
  const unreliable = countUnreliableClocks(run, manifest)
  if (retentionSeconds > 0 && wrongClocks > 0 && unreliable + crashes > manifest.crashBound) return false
  if (order !== 'fair') return timeBoundMs === 0 || unreliable <= manifest.inclusion
  const wrong = countSignersAmong(new Set([...run.wrongClocks, ...run.byzantineSigners]), run, manifest)
  return wrongClocks === 0 || wrong + crashes <= manifest.crashBound
}

function timeHistoryOf(run: Run): TimeHistory | undefined {
  const { timeBoundMs: boundMs } = run.scenario
  const { recorder, firstArrivals } = run.world
  const isBoundRequired = [...recorder.manifests.values()].every(
    (one) => countUnreliableClocks(run, one) < one.quorum - one.inclusion,
  )
  return boundMs === 0 ? undefined : { boundMs, startMs: 1000 * START_UNIX_SECONDS, firstArrivals, isBoundRequired }
}

/**
 * Returns how many recoveries of one batch the run's duration explains. Fair order starts ballots
 * after a hop timeout, but only once for each signer (REPORT-26). They count only at that rate and
 * up to that number, so that a storm of ballots does not raise its own limit.
 */
function countRecoveries({ world: { recorder, timeline }, manifest: { n, order, timing } }: Run): number {
  const timeouts = timeline.now / timing.recoveryTimeoutMs
  if (order !== 'fair') return timeouts
  const highestBallot = recorder.orders.reduce((highest, { ballot }) => Math.max(highest, ballot), 0)
  return Math.max(timeouts, Math.min(highestBallot, n, timeline.now / timing.hopTimeoutMs))
}

/** Returns the run's history so far. The accusations are left empty. */
export function historyOf(run: Run): History {
  const { world, manifest, byzantineSigners, scenario } = run
  const n = scenario.n + countNewSigners(scenario)
  const isHonest = (host: number): boolean => world.hosts[host]?.isUp === true && !byzantineSigners.has(host)
  const isProgressRequired = [...world.recorder.manifests.values()].every((one) => {
    const up = one.signers.filter((_, signerIndex) => isHonest(world.signerIndexes.hostOf(one, signerIndex))).length
    return areEnoughForProgress(up, one, scenario) && doClocksAllowProgress(run, one)
  })
  for (const history of world.recorder.signers) history.isUp = world.hosts[history.signer]?.isUp === true
  const pending = [
    ...world.outstandingReconfigurations.map((text) => `reconfiguration not completed: ${text}`),
    ...world.clients.unsettled.map(({ txId }) => `transaction ${shortId(txId)} has no response`),
    ...world.recoveringSigners().map((signer) => `${hostName(signer, n)} does not sign again after its loss`),
    ...world
      .laggingNodes()
      .map(({ signer, batchIds }) => `${hostName(signer, n)} has not executed ${batchIds.map(shortId).join(', ')}`),
    ...(world.results?.pending ?? []),
  ]
  return {
    n,
    // The batches keep growing while the run settles, so a copy could lack the epoch of one.
    sizes: world.recorder.sizes,
    tolerance: manifest.tolerance,
    clusterId: manifest.clusterId,
    signers: world.recorder.signers.filter(({ signer }) => signer < n && !byzantineSigners.has(signer)),
    peers: world.recorder.signers.slice(n),
    peerSuspicions: world.recorder.peerSuspicions,
    transactions: world.clients.transactions,
    batches: world.recorder.batches,
    orders: world.recorder.orders,
    accusations: [],
    byzantineSigners,
    signersWithStateLoss: world.recorder.signersWithStateLoss,
    pending,
    isProgressRequired,
    messages: world.messages,
    isFaultFree: false,
    isGuarded: manifest.deltaMs > 0,
    // Signers resend a batch when they reconnect: after a restart, partition or reconfiguration,
    // and on one link after a cut.
    attempts:
      1 +
      countRecoveries(run) +
      scenario.restarts +
      scenario.partitions +
      scenario.cuts / scenario.n +
      Math.max(countReconfigurations(scenario), world.latest().epoch),
    faultFreeLatencyMs: null,
    time: timeHistoryOf(run),
    fairOrder: world.arrivalRecorder?.history,
    results: world.results?.history,
  }
}

/**
 * Collects the evidence that signers reported and the evidence in their combined records, and
 * verifies each item against the manifest of its epoch.
 */
export function collectAccusations(run: Run): Accusation[] {
  const { recorder, signerIndexes } = run.world
  const joined = [...recorder.manifests.values()].flatMap((manifest) => {
    const epochOf = (batchId: string): number | undefined => recorder.batches.get(batchId)?.epoch
    const records = recordsOf(manifest, recorder.records, epochOf, (host) => signerIndexes.indexIn(manifest, host))
    return findCombinedEvidence(run.crypto, manifest, records).map((evidence) => ({ by: null, evidence, manifest }))
  })
  return [...recorder.accusations, ...joined].map((accusation) => verifyAccusation(run, accusation))
}

/** Verifies evidence, and converts the indexes of the accused signers to host numbers. */
export function verifyAccusation(
  { world: { signerIndexes }, crypto }: Pick<Run, 'world' | 'crypto'>,
  { by, evidence, manifest }: { by: number | null; evidence: Evidence; manifest: Manifest },
): Accusation {
  const judgement = verifyEvidence(crypto, manifest, evidence)
  const verdict =
    judgement.type === 'fault'
      ? judgement
      : { ...judgement, signers: judgement.signers.map((signerIndex) => signerIndexes.hostOf(manifest, signerIndex)) }
  return { by, kind: evidence.type, judgement: verdict }
}
