/**
 * Injects the faults that `fault-planning.ts` planned (crashes, pauses, partitions and clock
 * jumps), and notifies the affected hosts. Tracks which hosts are connected.
 *
 * The descriptions of faults are part of traces, which `sim replay` compares line by line, so
 * rewording them makes stored traces differ.
 */
import type { SeededRandom } from '../base/prng.js'
import type { ExecutedBatch } from '../protocol/core/events-and-effects.js'
import type { DurableRecord } from '../protocol/model/write-ahead-log-records.js'
import { describeFault, type Fault } from './fault-planning.js'
import { hostName } from './queries-on-simulation-history.js'
import type { Host, UntimedEvent } from './simulated-machine-running-a-signer.js'
import type { Timeline } from './virtual-clock.js'
import type { Network } from './virtual-network.js'

export interface FaultInjectorOptions {
  timeline: Timeline
  /** The signer hosts, followed by the peer hosts, which are numbered from n upwards. */
  hosts: readonly Host[]
  n: number
  network: Pick<Network<unknown>, 'drop' | 'silence' | 'slow' | 'signal'>
  random: SeededRandom
  /** Called with a description each time a fault starts or ends. */
  onFault(fault: string): void
  onHostDown(signer: number): void
  /** Called when a stopped signer loses records, with the records that remain. */
  lost(signer: number, left: readonly DurableRecord[]): void
  /** Called when a signer has started, with the executed batches restored from its records. */
  started(signer: number, executed: readonly ExecutedBatch[]): void
}

export class FaultInjector {
  /** Descriptions of the faults that have started or ended so far. */
  readonly fired: string[] = []
  /** How many entries of `fired` only say that a fault is over. */
  ended = 0
  /** The number of planned faults that have not ended yet. */
  remaining = 0
  readonly #options: FaultInjectorOptions
  /** Pairs of hosts whose connection is cut. */
  readonly #cuts = new Set<string>()
  /** For each signer, the crash that is planned at a specific record or message. */
  readonly #atRelease = new Map<number, Fault & { type: 'crash' }>()
  /** For each signer, the number of records written and messages sent so far. */
  readonly #released: number[]

  constructor(options: FaultInjectorOptions) {
    this.#options = options
    this.#released = options.hosts.map(() => 0)
  }

  plan(faults: readonly Fault[]): void {
    this.remaining += faults.length
    for (const fault of faults) {
      if (fault.type === 'crash' && fault.atRelease !== null) this.#atRelease.set(fault.signer, fault)
      this.#options.timeline.at(fault.atMs, () => this.#inject(fault))
    }
  }

  /** Crashes a host immediately. The host stays down until it is started explicitly. */
  kill(host: number): void {
    if (!this.#options.hosts[host]?.isUp) return
    this.#log(`${this.#nameOf(host)} is killed`)
    this.#stop(host)
  }

  /** Starts a host that is down. */
  revive(host: number): void {
    if (this.#options.hosts[host]?.isUp) return
    this.ended++
    this.#log(`${this.#nameOf(host)} comes back`)
    this.#start(host)
  }

  /** Crashes a host and restarts it immediately. */
  restart(host: number): void {
    this.#stop(host)
    this.#start(host)
  }

  /** Cuts the given links. Both ends of each link are notified. */
  sever(links: readonly (readonly [number, number])[]): void {
    for (const [a, b] of links) if (!this.#cuts.has(linkName(a, b))) this.#cutLink(a, b, false)
  }

  /** Closes a link and opens it again, unless it is cut. */
  reopen(a: number, b: number): void {
    if (this.#cuts.has(linkName(a, b))) return
    this.#cutLink(a, b, false)
    this.#restoreLink(a, b, false)
  }

  /** Restores all cut links. */
  heal(): void {
    for (const [a, b] of this.cut) this.#restoreLink(a, b, false)
  }

  /** Pairs of hosts whose connection is cut. */
  get cut(): [number, number][] {
    return [...this.#cuts].map((link) => link.split('/').map(Number) as [number, number])
  }

  /** Whether a message from one host can be sent to another. */
  reaches(from: number, to: number): boolean {
    return this.#options.hosts[to]?.isUp === true && !this.#cuts.has(linkName(from, to))
  }

  /**
   * Counts a record or message of a signer. Returns false if a planned crash happens at this point.
   */
  survives(signer: number): boolean {
    const released = (this.#released[signer] ?? 0) + 1
    this.#released[signer] = released
    return !this.#crashesAt(signer, released)
  }

  /**
   * Whether the signer's next record becomes durable. Returns false if a planned crash loses it.
   */
  keepsRecord(signer: number): boolean {
    return (
      this.#atRelease.get(signer)?.losesRecord !== true || !this.#crashesAt(signer, (this.#released[signer] ?? 0) + 1)
    )
  }

  #crashesAt(signer: number, released: number): boolean {
    const { timeline, hosts } = this.#options
    const crash = this.#atRelease.get(signer)
    if (!crash || crash.atRelease === null || released < crash.atRelease || hosts[signer]?.isUp !== true) return false
    this.#atRelease.delete(signer)
    // The other hosts notice the crash after the current step has ended.
    timeline.at(timeline.now, () => this.#crashed(crash))
    return true
  }

  /** Restarts a signer whose log has diverged from the cluster's, so that it rolls back. */
  rollBack(signer: number): void {
    this.#log(`${this.#nameOf(signer)} starts over`)
    this.#options.hosts[signer]?.crash()
    this.#goDown(signer)
    this.#start(signer)
  }

  /** Restarts a signer from a snapshot of another signer's state instead of its own records. */
  syncStateFrom(signer: number, other: Host): void {
    this.#log(`${this.#nameOf(signer)} begins from a snapshot`)
    this.#stop(signer)
    this.#options.hosts[signer]?.copyStateFrom(other)
    this.#start(signer)
  }

  /** Restarts a signer in the next epoch. Its clients keep waiting for its responses. */
  nextEpoch(signer: number): void {
    this.#options.hosts[signer]?.endEpoch()
    this.#disconnect(signer)
    this.#start(signer)
  }

  /** Starts a new signer. */
  join(signer: number): void {
    this.#log(`signer ${signer} joins`)
    this.#start(signer)
  }

  #inject(fault: Fault): void {
    switch (fault.type) {
      case 'join':
        return this.#join(fault)
      case 'crash':
        return this.#crash(fault)
      case 'loss':
        return this.#lose(fault)
      case 'cut':
        return this.#cut(fault)
      case 'partition':
        return this.#partition(fault)
      case 'pause':
        return this.#pause(fault)
      case 'jump':
        return this.#jump(fault)
      case 'slow':
        return this.#slow(fault)
    }
  }

  #log(fault: string): void {
    this.fired.push(fault)
    this.#options.onFault(fault)
  }

  #logStart(fault: Fault): void {
    this.#log(describeFault(fault, this.#options.n))
  }

  #logEnd(words: string): void {
    this.remaining--
    this.ended++
    this.#log(words)
  }

  #nameOf(end: number): string {
    return hostName(end, this.#options.n)
  }

  #join(fault: Fault & { type: 'join' }): void {
    this.#logStart(fault)
    this.remaining--
    this.#start(fault.signer)
  }

  #crash(fault: Fault & { type: 'crash' }): void {
    if (fault.atRelease !== null && !this.#atRelease.delete(fault.signer)) return
    this.#options.hosts[fault.signer]?.crash()
    this.#crashed(fault)
  }

  #crashed(fault: Fault & { type: 'crash' }): void {
    const { signer, backAfterMs } = fault
    this.#logStart(fault)
    this.#goDown(signer)
    if (backAfterMs === null) this.remaining--
    else
      this.#options.timeline.after(backAfterMs, () => {
        this.#logEnd(`${this.#nameOf(signer)} comes back`)
        // The signer may already be running, if a state loss restarted it in the meantime.
        if (this.#options.hosts[signer]?.isUp !== true) this.#start(signer)
      })
  }

  #lose(fault: Fault & { type: 'loss' }): void {
    const { timeline, hosts, lost } = this.#options
    const { signer, kept, backAfterMs, acceptedAfterMs } = fault
    const host = hosts[signer]
    this.#logStart(fault)
    if (host?.isUp) this.#stop(signer)
    lost(signer, host?.lose(kept) ?? [])
    timeline.after(backAfterMs, () => {
      if (acceptedAfterMs === 0) return this.#accept(fault)
      if (!host?.isUp) this.#start(signer)
      timeline.after(acceptedAfterMs, () => this.#accept(fault))
    })
  }

  /** Restarts a signer with its operator's confirmation that the records are lost. */
  #accept({ signer, acceptsRisk }: Fault & { type: 'loss' }): void {
    this.remaining--
    this.#log(`the loss of signer ${signer} is accepted`)
    if (this.#options.hosts[signer]?.isUp) this.#stop(signer)
    this.#start(signer, acceptsRisk ? 'risk' : 'loss')
  }

  #stop(signer: number): void {
    this.#options.hosts[signer]?.crash()
    this.#goDown(signer)
  }

  #pause(fault: Fault & { type: 'pause' }): void {
    const host = this.#options.hosts[fault.signer]
    this.#logStart(fault)
    host?.pause()
    this.#options.timeline.at(fault.untilMs, () => {
      this.#logEnd(`signer ${fault.signer} goes on again`)
      host?.resume()
    })
  }

  #jump(fault: Fault & { type: 'jump' }): void {
    this.remaining--
    this.#logStart(fault)
    this.#options.hosts[fault.signer]?.jump(fault.byMs)
  }

  #cut(fault: Fault & { type: 'cut' }): void {
    const { a, b, untilMs, silent } = fault
    this.#logStart(fault)
    this.#options.timeline.at(untilMs, () => {
      this.#logEnd(silent ? `the link from ${a} to ${b} passes again` : `the link between ${a} and ${b} is back`)
      this.#restoreLink(a, b, silent)
    })
    this.#cutLink(a, b, silent)
  }

  #partition(fault: Fault & { type: 'partition' }): void {
    const { links, untilMs, silent } = fault
    this.#logStart(fault)
    for (const [from, to] of links) this.#cutLink(from, to, silent)
    this.#options.timeline.at(untilMs, () => {
      this.#logEnd('the network is whole again')
      for (const [from, to] of links) this.#restoreLink(from, to, silent)
    })
  }

  #slow(fault: Fault & { type: 'slow' }): void {
    const { a, b, extraMs, untilMs } = fault
    const { network, timeline } = this.#options
    this.#logStart(fault)
    for (const [from, to] of bothWays(a, b)) network.slow(from, to, extraMs)
    timeline.at(untilMs, () => {
      this.#logEnd(`the link between ${a} and ${b} is as fast as before`)
      for (const [from, to] of bothWays(a, b)) network.slow(from, to, -extraMs)
    })
  }

  /**
   * Cuts a link for both ends. If `silent` is set, only drops messages from a to b, without notice.
   */
  #cutLink(a: number, b: number, silent: boolean): void {
    const { network, hosts } = this.#options
    if (silent) return network.silence(a, b, true)
    this.#cuts.add(linkName(a, b))
    for (const [from, to] of bothWays(a, b)) {
      network.drop(from, to)
      if (hosts[from]?.isUp) this.#notify(from, to, { type: 'disconnected', signer: from })
    }
  }

  #restoreLink(a: number, b: number, silent: boolean): void {
    if (silent) return this.#options.network.silence(a, b, false)
    if (this.#cuts.delete(linkName(a, b))) this.#connect(a, b)
  }

  /**
   * Closes the connections of a crashed signer. Messages to the signer are lost, but messages that
   * it already sent may still arrive.
   */
  #goDown(signer: number): void {
    this.#disconnect(signer)
    this.#options.onHostDown(signer)
  }

  #disconnect(signer: number): void {
    const { network, hosts, random } = this.#options
    for (const { index: other } of hosts) {
      if (other === signer || !this.#haveLink(signer, other)) continue
      network.drop(other, signer)
      if (random.upTo(1) === 0) network.drop(signer, other)
      if (!this.#cuts.has(linkName(signer, other))) this.#notify(signer, other, { type: 'disconnected', signer })
    }
  }

  /** Starts a host from its records and connects it to the running hosts. */
  #start(signer: number, accepts?: 'loss' | 'risk'): void {
    const { hosts } = this.#options
    this.#options.started(signer, hosts[signer]?.start(accepts) ?? [])
    for (const other of hosts) if (other.isUp && other.index !== signer) this.#connect(signer, other.index)
  }

  #connect(a: number, b: number): void {
    if (!this.#haveLink(a, b) || !this.reaches(a, b) || !this.reaches(b, a)) return
    this.#notify(a, b, { type: 'connected', signer: a })
    this.#notify(b, a, { type: 'connected', signer: b })
  }

  /** Whether two hosts have a link. Peers connect only to signers. */
  #haveLink(a: number, b: number): boolean {
    return Math.min(a, b) < this.#options.n
  }

  /**
   * Notifies host `to` that its connection with `from` opened or closed. The event arrives after
   * all messages that `from` has sent, and is dropped if `to` restarts first.
   */
  #notify(from: number, to: number, event: UntimedEvent): void {
    const host = this.#options.hosts[to]
    if (!host?.isUp) return
    const { incarnation } = host
    this.#options.network.signal(from, to, () => {
      if (host.incarnation === incarnation) host.deliver(event)
    })
  }
}

function bothWays(a: number, b: number): [number, number][] {
  return [
    [a, b],
    [b, a],
  ]
}

function linkName(a: number, b: number): string {
  return a < b ? `${a}/${b}` : `${b}/${a}`
}
