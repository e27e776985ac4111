/**
 * The virtual network: one-way links between hosts, each with its delay, losses and order. Links
 * keep the order of messages unless set otherwise. All links from one host share its uplink, which
 * sends one message after the other. The world knows whether the two ends of a link are running.
 */
import { getOrAdd } from '../base/collections.js'
import type { SeededRandom } from '../base/prng.js'
import { type Delay, drawMs } from './delay.js'
import type { Timeline } from './timeline.js'

/** How one direction of a link treats messages. */
export interface LinkSettings {
  delay: Delay
  /** Added to every delay, for the distance between regions. */
  extraMs: number
  /** The share of messages that are lost, 0 to 1. */
  loss: number
  /** The share of messages that arrive twice. */
  duplicate: number
  /** Whether a later message may arrive before an earlier one. */
  reorder: boolean
}

interface Link {
  settings: LinkSettings
  /** When the last message arrives. On an ordered link no later one arrives before it. */
  lastAt: number
  /** Raised when the messages on the way are lost. */
  generation: number
  /** Whether all messages are lost without notice. */
  silent: boolean
}

/** One direction of a link, and when a message on it leaves and arrives. */
export interface Passage {
  readonly from: number
  readonly to: number
  readonly leavesAt: number
  readonly arrivesAt: number
  /** Whether the message was lost on the way. */
  isLost(): boolean
}

/** One-way links between hosts, made when first used. */
export class Network<Packet> {
  readonly #timeline: Timeline
  readonly #random: SeededRandom
  readonly #settingsOf: (from: number, to: number) => LinkSettings
  readonly #arrive: (from: number, to: number, packet: Packet) => void
  readonly #left: ((passage: Passage, packet: Packet) => void) | undefined
  readonly #links: Map<number, Link>[] = []
  /** The uplink's bandwidth, in bits per millisecond. */
  readonly #bitsPerMs: number
  /** When the uplink of each host has sent everything. */
  readonly #freeAt: number[] = []
  /** Messages that were lost on the way. */
  lost = 0
  /**
   * False after all losses have ended: links then lose and duplicate nothing, whatever their
   * settings.
   */
  lossy = true

  /**
   * `uplinkMbit`: the bandwidth of each host's uplink in Mbit a second; 0: unlimited. `left`:
   * called with each message that is on its way.
   */
  constructor(
    timeline: Timeline,
    random: SeededRandom,
    settingsOf: (from: number, to: number) => LinkSettings,
    arrive: (from: number, to: number, packet: Packet) => void,
    uplinkMbit = 0,
    left?: (passage: Passage, packet: Packet) => void,
  ) {
    this.#timeline = timeline
    this.#random = random
    this.#settingsOf = settingsOf
    this.#arrive = arrive
    this.#left = left
    this.#bitsPerMs = uplinkMbit > 0 ? uplinkMbit * 1000 : Number.POSITIVE_INFINITY
  }

  /**
   * Sends a packet of this size. It leaves the uplink and arrives after a drawn delay, or is lost.
   */
  send(from: number, to: number, packet: Packet, bytes = 0): void {
    const link = this.#link(from, to)
    const leavesAt = this.#leavesAt(from, bytes)
    const { loss, duplicate } = link.settings
    if (link.silent || (this.lossy && loss > 0 && this.#random.fraction() < loss)) {
      this.lost++
      return
    }
    const carry = () => {
      const { generation } = link
      const arrivesAt = this.#carry(link, leavesAt, () => this.#arrive(from, to, packet))
      this.#left?.({ from, to, leavesAt, arrivesAt, isLost: () => link.generation !== generation }, packet)
    }
    carry()
    if (this.lossy && duplicate > 0 && this.#random.fraction() < duplicate) carry()
  }

  /** Calls `run` at the far end of a link, after everything sent before has arrived; never lost. */
  signal(from: number, to: number, run: () => void): void {
    const link = this.#link(from, to)
    const at = Math.max(link.lastAt, this.#timeline.now + drawMs(link.settings.delay, this.#random))
    link.lastAt = at
    this.#timeline.at(at, run)
  }

  /** Loses everything on the way on one direction of a link. */
  drop(from: number, to: number): void {
    this.#link(from, to).generation++
  }

  /** Empties the uplink of a host that went down. `drop` loses its messages on each link. */
  clear(from: number): void {
    this.#freeAt[from] = 0
  }

  /** Makes one direction of a link lose everything without notice, or ends that. */
  silence(from: number, to: number, silent: boolean): void {
    this.#link(from, to).silent = silent
  }

  /** Makes one direction of a link slower by this much; faster, if negative. */
  slow(from: number, to: number, moreMs: number): void {
    const link = this.#link(from, to)
    link.settings = { ...link.settings, extraMs: Math.max(0, link.settings.extraMs + moreMs) }
  }

  /** When the last bit of a message leaves a host, after everything that it sent before. */
  #leavesAt(from: number, bytes: number): number {
    const { now } = this.#timeline
    if (this.#bitsPerMs === Number.POSITIVE_INFINITY) return now
    const at = Math.max(now, this.#freeAt[from] ?? 0) + (bytes * 8) / this.#bitsPerMs
    this.#freeAt[from] = at
    return at
  }

  /** Returns when the message arrives. */
  #carry(link: Link, leavesAt: number, arrive: () => void): number {
    const { delay, extraMs, reorder } = link.settings
    const due = leavesAt + drawMs(delay, this.#random) + extraMs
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
