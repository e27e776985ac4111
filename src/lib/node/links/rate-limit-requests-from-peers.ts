/**
 * Rate-limits and schedules the work that a signer does for peers. Anyone can be a peer, so all
 * peers together get a fixed share of this process.
 *
 * A peer's socket is read in chunks, and stays paused until the requests in the last chunk are
 * served. Requests and responses are charged, in bytes, to one token bucket. The share with the
 * lowest recent usage is served next, and within it the peer with the lowest. A large response takes
 * many turns, so that the limits apply between its parts.
 */
import { getOrAdd } from '../../base/collections.js'
import { RecentUsage } from '../../system/recent-usage.js'

/** The part of a peer's link that the scheduler needs. */
export interface ScheduledPeer {
  pause(): void
  resume(): void
  /** The number of bytes in the send queue to this peer. */
  readonly queuedBytes: number
  /** The peers of one member have one share together (MEMBER-8). Without it, a link is its own share. */
  readonly share?: string | undefined
}

export interface PeerRateLimits {
  /** The refill rate and the size of the token bucket that all peers share. */
  bytesPerSecond: number
  burstBytes: number
  /** A peer with more than this many bytes in its send queue gets no further responses. */
  unreadBytes: number
}

export const PEER_RATE_LIMITS: PeerRateLimits = {
  bytesPerSecond: 24 * 1024 * 1024,
  burstBytes: 8 * 1024 * 1024,
  unreadBytes: 1024 * 1024,
}

/**
 * The tokens charged for each received byte. The cost is high because a WebSocket frame can be only
 * a few bytes long, and each frame must be processed.
 */
const BYTE_IN_COST = 32
/** The tokens charged for each sent frame, in addition to its bytes. */
const FRAME_OUT_COST = 1024
/**
 * The usage recorded for each turn. Without it, a peer with thousands of queued requests would come
 * first until all are served, once the charge for their bytes has decayed.
 */
const TURN_USAGE = 1024
/** How often the scheduler checks whether a slow reader has caught up, in milliseconds. */
const POLL_MS = 20

interface Waiting {
  /** The pending tasks for the peer, oldest first. Each turn takes one step of the first task. */
  work: Iterator<void>[]
}

type Share = string | ScheduledPeer

const shareOf = (peer: ScheduledPeer): Share => peer.share ?? peer

export class PeerScheduler {
  readonly #isBacklogged: () => boolean
  readonly #rates: PeerRateLimits
  readonly #now: () => number
  /** Each peer's recent usage, in bytes. */
  readonly #usage = new Map<ScheduledPeer, RecentUsage>()
  /** The same for each share that has a link, including what its closed links have used. */
  readonly #shares = new Map<Share, RecentUsage>()
  /** The peers whose sockets are paused until their next turn. */
  readonly #waiting = new Map<ScheduledPeer, Waiting>()
  #tokens: number
  #refilledAt: number
  #timer: NodeJS.Timeout | NodeJS.Immediate | undefined
  #stopped = false

  /**
   * No peer is served while `isBacklogged` returns true, because responses are charged only when
   * they are sent. `now` returns the time of a monotonic clock, in milliseconds.
   */
  constructor(
    isBacklogged: () => boolean,
    rates: PeerRateLimits = PEER_RATE_LIMITS,
    now: () => number = () => performance.now(),
  ) {
    this.#isBacklogged = isBacklogged
    this.#rates = rates
    this.#now = now
    this.#tokens = rates.burstBytes
    this.#refilledAt = now()
  }

  /**
   * Puts a new link behind the others of its share, and a new share behind all others. Otherwise a peer
   * could keep reconnecting, and so come first and run up any debt in the shared bucket (LINK-24).
   */
  add(peer: ScheduledPeer): void {
    this.#addBehindBusiest(this.#usage, peer)
    if (!this.#shares.has(shareOf(peer))) this.#addBehindBusiest(this.#shares, shareOf(peer))
    this.#wait(peer)
  }

  /** Charges for bytes received from a peer, and pauses its socket until its next turn. */
  received(peer: ScheduledPeer, bytes: number): void {
    this.#charge(peer, bytes * BYTE_IN_COST)
    this.#wait(peer)
  }

  /** Queues a task that a peer has requested. */
  enqueue(peer: ScheduledPeer, work: Iterator<void>): void {
    this.#wait(peer).work.push(work)
  }

  /** Charges for a frame sent to a peer. */
  sent(peer: ScheduledPeer, bytes: number): void {
    this.#charge(peer, bytes + FRAME_OUT_COST)
  }

  /** Removes a disconnected peer and drops its pending tasks. */
  remove(peer: ScheduledPeer): void {
    this.#usage.delete(peer)
    if (![...this.#usage.keys()].map(shareOf).includes(shareOf(peer))) this.#shares.delete(shareOf(peer))
    this.#waiting.delete(peer)
  }

  stop(): void {
    this.#stopped = true
    this.#waiting.clear()
    clearTimeout(this.#timer as NodeJS.Timeout)
    clearImmediate(this.#timer as NodeJS.Immediate)
  }

  #wait(peer: ScheduledPeer): Waiting {
    const waiting = this.#waiting.get(peer) ?? { work: [] }
    // Pause even a waiting peer: the WebSocket resumes its socket after a close frame or an invalid one.
    peer.pause()
    this.#waiting.set(peer, waiting)
    this.#scheduleTurn()
    return waiting
  }

  #charge(peer: ScheduledPeer, bytes: number): void {
    this.#refill()
    this.#tokens -= bytes
    this.#addUsage(peer, bytes)
  }

  #addUsage(peer: ScheduledPeer, bytes: number): void {
    getOrAdd(this.#usage, peer, () => new RecentUsage()).add(bytes, this.#now())
    getOrAdd(this.#shares, shareOf(peer), () => new RecentUsage()).add(bytes, this.#now())
  }

  #addBehindBusiest<Key>(usages: Map<Key, RecentUsage>, key: Key): void {
    const now = this.#now()
    const busiest = Math.max(0, ...[...usages.values()].map((usage) => usage.at(now)))
    getOrAdd(usages, key, () => new RecentUsage()).add(busiest, now)
  }

  #refill(): void {
    const now = this.#now()
    const { bytesPerSecond, burstBytes } = this.#rates
    this.#tokens = Math.min(burstBytes, this.#tokens + ((now - this.#refilledAt) / 1000) * bytesPerSecond)
    this.#refilledAt = now
  }

  #scheduleTurn(): void {
    if (this.#timer || this.#stopped || this.#waiting.size === 0) return
    this.#refill()
    const waitMs = this.#tokens < 0 ? (-this.#tokens / this.#rates.bytesPerSecond) * 1000 : 0
    if (this.#tokens < 0 || !this.#next())
      this.#timer = setTimeout(() => this.#turn(), Math.max(waitMs, POLL_MS)).unref()
    else this.#timer = setImmediate(() => this.#turn())
  }

  /** Takes one step for the next peer, or resumes that peer's socket if it has no task left. */
  #turn(): void {
    this.#timer = undefined
    if (this.#stopped) return
    this.#refill()
    const peer = this.#tokens < 0 ? undefined : this.#next()
    if (peer) {
      this.#addUsage(peer, TURN_USAGE)
      const work = this.#waiting.get(peer)?.work
      if (!work?.[0]) {
        this.#waiting.delete(peer)
        peer.resume()
      } else if (work[0].next().done) work.shift()
    }
    this.#scheduleTurn()
  }

  /** Returns the waiting peer whose turn it is, skipping peers with too many unread bytes. */
  #next(): ScheduledPeer | undefined {
    if (this.#isBacklogged()) return undefined
    // The peers of one share compare as equal only if its usage is read at one moment.
    const now = this.#now()
    let best: { peer: ScheduledPeer; used: number; usedByShare: number } | undefined
    for (const peer of this.#waiting.keys()) {
      if (peer.queuedBytes > this.#rates.unreadBytes) continue
      const used = this.#usage.get(peer)?.at(now) ?? 0
      const usedByShare = this.#shares.get(shareOf(peer))?.at(now) ?? 0
      if (!best || (usedByShare - best.usedByShare || used - best.used) < 0) best = { peer, used, usedByShare }
    }
    return best?.peer
  }
}
