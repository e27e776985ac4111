/**
 * Simulates the network as one-way links between hosts, each with its own delay and loss rate.
 * Links are FIFO unless reordering is enabled. All links from a host share its uplink, which sends
 * one message at a time. The caller must check that both ends of a link are running.
 */
import { getOrAdd } from '../base/collections.js'
import type { SeededRandom } from '../base/prng.js'
import { type Delay, drawMs } from './delay-distributions.js'
import type { Timeline } from './virtual-clock.js'

/** The behaviour of one direction of a link. */
export interface LinkSettings {
  delay: Delay
  /** Milliseconds added to every delay, to model the distance between regions. */
  extraMs: number
  /** The fraction of messages that are lost, from 0 to 1. */
  loss: number
  /** The fraction of messages that arrive twice. */
  duplicate: number
  /** Whether a later message may arrive before an earlier one. */
  reorder: boolean
}

interface Link {
  settings: LinkSettings
  /** The latest scheduled arrival time. On a FIFO link, no later message arrives before it. */
  lastAt: number
  /** Incremented to drop all messages in flight on this link. */
  generation: number
  /** Whether the link silently drops all messages. */
  silent: boolean
}

/**
 * The transmission of one message: its sender, its receiver, and its departure and arrival times.
 */
export interface Transmission {
  readonly from: number
  readonly to: number
  readonly leavesAt: number
  readonly arrivesAt: number
  /** Whether the message was dropped in flight. */
  isLost(): boolean
}

/** The one-way links between hosts. Each link is created on first use. */
export class Network<Packet> {
  readonly #timeline: Timeline
  readonly #random: SeededRandom
  readonly #settingsOf: (from: number, to: number) => LinkSettings
  readonly #arrive: (from: number, to: number, packet: Packet) => void
  readonly #onSent: ((transmission: Transmission, packet: Packet) => void) | undefined
  readonly #links: Map<number, Link>[] = []
  /** The uplink's bandwidth, in bits per millisecond. */
  readonly #bitsPerMs: number
  /** For each host, the time at which its uplink finishes sending the queued messages. */
  readonly #freeAt: number[] = []
  /** The number of messages that the network has dropped. */
  lost = 0
  /** Set to false when the faults end. Links then ignore their loss and duplication settings. */
  lossy = true

  /**
   * `uplinkMbit` is the bandwidth of each host's uplink in Mbit/s, where 0 means unlimited.
   * `onSent` is called for each message that is put in flight.
   */
  constructor(
    timeline: Timeline,
    random: SeededRandom,
    settingsOf: (from: number, to: number) => LinkSettings,
    arrive: (from: number, to: number, packet: Packet) => void,
    uplinkMbit = 0,
    onSent?: (transmission: Transmission, packet: Packet) => void,
  ) {
    this.#timeline = timeline
    this.#random = random
    this.#settingsOf = settingsOf
    this.#arrive = arrive
    this.#onSent = onSent
    this.#bitsPerMs = uplinkMbit > 0 ? uplinkMbit * 1000 : Number.POSITIVE_INFINITY
  }

  /**
   * Sends a packet of `bytes` bytes. The packet queues on the uplink, and then either arrives after
   * a sampled delay, or `delayMs` if that is given, or is lost.
   */
  send(from: number, to: number, packet: Packet, bytes = 0, delayMs?: number): void {
    const link = this.#link(from, to)
    const leavesAt = this.#leavesAt(from, bytes)
    const { loss, duplicate } = link.settings
    if (link.silent || (this.lossy && loss > 0 && this.#random.fraction() < loss)) {
      this.lost++
      return
    }
    const transmit = () => {
      const { generation } = link
      const arrivesAt = this.#scheduleDelivery(link, leavesAt, () => this.#arrive(from, to, packet), delayMs)
      this.#onSent?.({ from, to, leavesAt, arrivesAt, isLost: () => link.generation !== generation }, packet)
    }
    transmit()
    if (this.lossy && duplicate > 0 && this.#random.fraction() < duplicate) transmit()
  }

  /**
   * Calls `run` at the receiving end of a link after all earlier messages have arrived. Such a
   * signal is never lost.
   */
  signal(from: number, to: number, run: () => void): void {
    const link = this.#link(from, to)
    const at = Math.max(link.lastAt, this.#timeline.now + drawMs(link.settings.delay, this.#random))
    link.lastAt = at
    this.#timeline.at(at, run)
  }

  /** Drops all messages in flight on one direction of a link. */
  drop(from: number, to: number): void {
    this.#link(from, to).generation++
  }

  /** Empties the uplink queue of a crashed host. Use `drop` to discard its messages in flight. */
  clear(from: number): void {
    this.#freeAt[from] = 0
  }

  /** Starts or stops silently dropping all messages on one direction of a link. */
  silence(from: number, to: number, silent: boolean): void {
    this.#link(from, to).silent = silent
  }

  /**
   * Adds `moreMs` to the delay of one direction of a link. A negative value removes added delay.
   */
  slow(from: number, to: number, moreMs: number): void {
    const link = this.#link(from, to)
    link.settings = { ...link.settings, extraMs: Math.max(0, link.settings.extraMs + moreMs) }
  }

  /** Queues a message on the host's uplink, and returns the time at which its last bit is sent. */
  #leavesAt(from: number, bytes: number): number {
    const { now } = this.#timeline
    if (this.#bitsPerMs === Number.POSITIVE_INFINITY) return now
    const at = Math.max(now, this.#freeAt[from] ?? 0) + (bytes * 8) / this.#bitsPerMs
    this.#freeAt[from] = at
    return at
  }

  /** Schedules the delivery of a message, and returns its arrival time. */
  #scheduleDelivery(link: Link, leavesAt: number, arrive: () => void, delayMs?: number): number {
    const { delay, extraMs, reorder } = link.settings
    const due = leavesAt + (delayMs ?? drawMs(delay, this.#random)) + extraMs
    const at = reorder ? due : Math.max(due, link.lastAt)
    link.lastAt = Math.max(link.lastAt, at)
    const { generation } = link
    this.#timeline.at(at, () => {
      if (link.generation === generation) arrive()
      else this.lost++
    })
    return at
  }

  #link(from: number, to: number): Link {
    let links = this.#links[from]
    if (!links) {
      links = new Map()
      this.#links[from] = links
    }
    return getOrAdd(links, to, () => ({
      settings: this.#settingsOf(from, to),
      lastAt: 0,
      generation: 0,
      silent: false,
    }))
  }
}
