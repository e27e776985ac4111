/** Runs a simulation in which every signer tracks omissions, and judges the reports like `musig inspect faults`. */
import { toHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { type FaultsData, mergeFaultReports } from '../../src/lib/inspect/faults/merge-fault-reports.js'
import type { Effect } from '../../src/lib/protocol/core/events-and-effects.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { OmissionTracker } from '../../src/lib/protocol/diagnostics/omission-tracker.js'
import { chooseByzantineSigners } from '../../src/lib/simulator/choose-byzantine-signers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import type { RunObserver } from '../../src/lib/simulator/simulated-cluster.js'

/** A signer that has taken no step for this long is down or paused, and would not respond. */
const UNRESPONSIVE_SECONDS = 2
const POLL_SECONDS = 2

/** The settings of `musig cluster up`, with transactions that are spread over some seconds. */
export const LOCAL_CLUSTER: Scenario = {
  ...DEFAULT_SCENARIO,
  ...{ n: 31, txs: 20, windowMs: 12_000, contention: 0.2, timeBoundMs: 10_000, priority: 'epoch' },
}

interface Watched {
  signer: Signer
  tracker: OmissionTracker
  /** The monotonic and the wall clock at the latest step. */
  now: number
  time: number
}

/** Signers are given by their numbers in the first epoch. */
export interface Observed {
  result: RunResult
  byzantine: ReadonlySet<number>
  /** The signers that were suspected of omissions at the end, and at any poll. */
  omitting: number[]
  everOmitting: number[]
  /** The reports of invalid messages that honest signers made, each as the accused and the reason. */
  accused: Map<number, Set<string>>
  faults: FaultsData
}

/**
 * The simulator can lose messages on an open link. A real link runs over TCP, and loses messages only
 * by closing. This class therefore tells the trackers that such a link closes and opens again.
 */
class LossyLinks implements RunObserver {
  readonly #closed = new Set<string>()
  #unsent: { from: number; to: number } | undefined

  constructor(private readonly tell: (host: number, other: number, type: 'connected' | 'disconnected') => void) {}

  onEffect(from: number, effect: Effect): void {
    if (this.#unsent) this.#change(this.#unsent, 'disconnected')
    this.#unsent = effect.type === 'send' && effect.to !== from ? { from, to: effect.to } : undefined
  }

  sent(): void {
    if (this.#unsent) this.#change(this.#unsent, 'connected')
    this.#unsent = undefined
  }

  #change({ from, to }: { from: number; to: number }, type: 'connected' | 'disconnected'): void {
    if (type === 'disconnected') this.#closed.add(`${from} ${to}`)
    else if (!this.#closed.delete(`${from} ${to}`)) return
    this.tell(from, to, type)
    this.tell(to, from, type)
  }
}

export function observeFaults(scenario: Scenario, options: RunOptions = {}): Observed {
  const { byzantineSigners: byzantine } = chooseByzantineSigners(scenario)
  const hosts = new Map<number, Watched>()
  const accused = new Map<number, Set<string>>()
  const everOmitting = new Set<number>()
  let made: { signer: Signer; linkKey: Uint8Array } | undefined
  let [time, polledAt] = [0, 0]
  const hostsByKey = new Map<string, number>()
  const hostOf = ({ journal }: Signer, index: number): number =>
    hostsByKey.get(toHex(journal.manifest.signers[index]?.linkKey ?? new Uint8Array())) ?? -1
  const judge = (): FaultsData => {
    const manifests = [...hosts.values()].map(({ signer }) => signer.journal.manifest)
    const manifest = manifests.reduce((latest, one) => (one.epoch > latest.epoch ? one : latest))
    const members = manifest.signers.map(({ linkKey }) => hostsByKey.get(toHex(linkKey)))
    const current = [...hosts].filter(([host]) => members.includes(host))
    const evicted = [...hosts.keys()].filter((host) => !members.includes(host))
    const isAwake = ([, watched]: [number, Watched]) => watched.time > time - UNRESPONSIVE_SECONDS
    const reports = current.filter(isAwake).map(([host, { signer, tracker, now, time: seen }]) => {
      const duties = tracker.report(now + 1000 * (time - seen))
      const numbered = <T extends { signer: number }>(one: T): T => ({ ...one, signer: hostOf(signer, one.signer) })
      const renumbered = { ...duties, roots: duties.roots.map(numbered), missing: duties.missing.map(numbered) }
      return { by: `signer ${host}`, suspicion: [], decisions: 0, missing: [], duties: renumbered }
    })
    const silent = current.filter((one) => !isAwake(one)).map(([host]) => `signer ${host}`)
    const bounds = { maxByzantine: manifest.syncByzantineBound, maxDown: manifest.n - manifest.quorum }
    const faults = mergeFaultReports([], reports, { ...bounds, silent, evicted })
    for (const signer of omittingIn(faults)) everOmitting.add(signer)
    return faults
  }
  const noteAccusations = (signer: Signer, effects: readonly Effect[]): void => {
    for (const effect of effects) {
      if (effect.type !== 'suspect' || effect.kind !== 'invalid') continue
      const host = hostOf(signer, effect.signer)
      accused.set(host, (accused.get(host) ?? new Set<string>()).add(effect.reason))
    }
  }
  const links = new LossyLinks((host, other, type) => {
    const watched = hosts.get(host)
    const signer =
      watched?.signer.journal.manifest.signers.findIndex((_, i) => hostOf(watched.signer, i) === other) ?? -1
    if (watched && signer >= 0)
      watched.tracker.recordStep({ type, signer, now: watched.now + 1000 * (time - watched.time) }, [])
  })
  const result = simulate(scenario, {
    countBytes: false,
    settleMs: 12_000,
    ...options,
    viewer: links,
    make: (signerOptions) => {
      const { crypto, linkSecretKey } = signerOptions
      made = { signer: new Signer(signerOptions), linkKey: crypto.ed25519.publicKey(linkSecretKey) }
      return made.signer
    },
    // The signer is changed in place, because the simulator prunes only instances of `Signer`.
    wrap(stepped, host) {
      const { signer, linkKey } = present(made, 'a signer')
      hostsByKey.set(toHex(linkKey), host)
      const watched = { signer, tracker: new OmissionTracker(() => signer), now: 0, time }
      const step = stepped.step.bind(stepped)
      hosts.set(host, watched)
      stepped.step = (event) => {
        const effects = step(event)
        if ('time' in event) time = event.time ?? time
        Object.assign(watched, { now: event.now, time })
        watched.tracker.recordStep(event, effects)
        noteAccusations(signer, effects)
        if (time >= polledAt + POLL_SECONDS) {
          polledAt = time
          judge()
        }
        return effects
      }
      return stepped
    },
  })
  const faults = judge()
  return { result, byzantine, omitting: omittingIn(faults), everOmitting: [...everOmitting], accused, faults }
}

function omittingIn({ suspicion }: FaultsData): number[] {
  return [
    ...new Set(suspicion.flatMap(({ kind, isDismissed, signer }) => (kind === 'omits' && !isDismissed ? signer : []))),
  ]
}

/** Every seed has every kind of disturbance. One in four has seven signers with the tolerance 1/3. */
export function disturbedScenario(seed: number): Scenario {
  const disturbances = { seed, slow: 3, pauses: 2, pauseMs: 6000, restarts: 2, partitions: 1, cuts: 2, losses: 1 }
  const epoch = seed % 2 === 0 ? { evicts: 1 } : { replaces: 1 }
  const cluster =
    seed % 4 === 3
      ? { n: 7, tolerance: '1/3', fanout: '9', liars: (seed >> 2) % 3, txs: 40 }
      : { deltaMs: seed % 3 === 0 ? 0 : 100, liars: (seed >> 2) % 8 }
  return { ...LOCAL_CLUSTER, limitMs: 40_000, ...disturbances, ...epoch, ...cluster }
}

/** Returns what a disturbed run says against honest signers, at any time. */
export function honestSignersNamed(seed: number): string[] {
  const { result, byzantine, everOmitting, accused } = observeFaults(disturbedScenario(seed))
  const named = [
    ...everOmitting.map((signer) => [signer, 'omissions'] as const),
    ...[...accused].map(([signer, reasons]) => [signer, [...reasons].join(', ')] as const),
  ]
  return [
    ...(result.verdict === 'unsafe' || result.batches.executed === 0 ? [`seed ${seed}: ${result.verdict}`] : []),
    ...named.flatMap(([signer, why]) => (byzantine.has(signer) ? [] : `seed ${seed}: signer ${signer}: ${why}`)),
  ]
}
