/**
 * What the general sweep needs of a simulated cluster. The scheduler, the faults, the attacks and
 * the checks use nothing else, so they can drive any kind of node. Nodes are named by their host
 * numbers, which do not change with the epoch.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import type { Attacker } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import type { Effect, Event, ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import type { RootShares } from '../../../src/lib/protocol/core/shares/root-shares.js'
import type { Signer } from '../../../src/lib/protocol/core/signer.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import type { Violation } from '../../../src/lib/simulator/history-of-simulated-run.js'
import type { Timeline } from '../../../src/lib/simulator/virtual-clock.js'

/** An observer is called in the middle of a node's step, so it must schedule what it does. */
export interface Observer {
  onDurable?(host: number, record: DurableRecord): void
  onExecuted?(host: number, executed: ExecutedBatch): void
  /** Called after each step of an honest signer's core. */
  onStep?(host: number, core: Signer, event: Event, effects: readonly Effect[]): void
  onSent?(from: number, to: number, message: Message): void
  /** Returns whether the observer takes a message over, so that it is not delivered. */
  intercept?(from: number, to: number, message: Message): boolean
}

export interface Cluster {
  readonly timeline: Timeline
  readonly observers: Set<Observer>
  readonly byzantine: ReadonlySet<number>
  /** The manifest of the latest epoch that any node has reached. */
  readonly manifest: Manifest
  readonly unixMs: number
  /** Returns the hosts of an epoch's signers, in the order of its manifest. */
  hostsOf(manifest: Manifest): number[]
  keysOf(host: number, manifest: Manifest): Attacker
  /** Returns undefined while the node is down. */
  journalOf(host: number): Journal | undefined
  /** Whether an honest signer runs, is not absent, and has verified its log. */
  isVoting(host: number): boolean
  /** The signers that are cut off, or have not caught up since. They count as faulty. */
  readonly absent: Set<number>
  /** The hosts that an honest signer hears, and those that it suspects of a stall. */
  viewOf(host: number): { heard: number[]; suspects: number[] }
  /** Gives a signer its operator's order to ignore the Byzantine signers. */
  ignoreAttackers(host: number, durationMs: number): void
  /** A signer's account of each root signer's work, if the run has shares. */
  sharesOf(host: number): RootShares | undefined
  /** A signer's monotonic clock. */
  clockOf(host: number): number
  kill(host: number): void
  start(host: number): void
  /** Deletes a signer's store, and starts it again at once. Its operator accepts the loss. */
  loseStore(host: number): void
  /** Cuts these links, and restores all others. */
  cut(links: readonly [number, number][]): void
  /** Delivers a message of a Byzantine signer at once. */
  inject(from: number, to: number, message: Message): void
  /** Adds a client that submits a transaction until it is executed. Returns its id. */
  submit(host: number, keys: string[], payloadBytes?: number): Id
  /** Gives a Byzantine signer transactions of its own, which no client submits again elsewhere. */
  submitOwn(host: number, keys: string[], count: number): void
  /** Makes the clients resubmit only to honest signers from now on. */
  avoidByzantineSigners(): void
  /** Adds an operator who repeats a step until it succeeds. `host` is the signer that leaves. */
  reconfigure(type: 'admit' | 'evict' | 'replace' | 'renew', host: number): void
  /** Describes the operators' steps and clients' transactions that a running honest node lacks. */
  pending(): string[]
  report(violation: Violation): void
}

/** Something that happens over time. It yields the milliseconds for which it waits. */
export type Script<Result = void> = Generator<number, Result>

export function spawn({ timeline }: Cluster, script: Script): void {
  const resume = (): void => {
    const { done, value } = script.next()
    if (!done) timeline.after(value, resume)
  }
  timeline.after(0, resume)
}

/** Waits for a condition, and returns whether it came true in time. */
export function* until(holds: () => unknown, limitMs: number, stepMs = 5): Script<boolean> {
  for (let leftMs = limitMs; !holds(); leftMs -= stepMs) {
    if (leftMs <= 0) return false
    yield stepMs
  }
  return true
}

export function honestHosts(cluster: Cluster, manifest = cluster.manifest): number[] {
  return cluster.hostsOf(manifest).filter((host) => !cluster.byzantine.has(host))
}
