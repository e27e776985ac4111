/**
 * The frames of one signer's links that wait for their turns. It pauses a link on which too many
 * wait, and knows since when frames lie unread (protocol/links.md, LINK-27 and LINK-28).
 */
import { getOrAdd } from '../../base/collections.js'
import type { Clock } from '../../system/clock.js'
import type { Transport } from '../storage/interfaces.js'
import type { GuardedLinks, LinkTurns } from './link-turns.js'

/** A link is paused while its waiting frames exceed this size. */
const MAX_WAITING_BYTES = 256 * 1024
/** The memory that a waiting frame takes beyond its bytes. */
const ENTRY_BYTES = 512
/** Estimates for the time that the socket, TLS and the framing have taken before a frame arrives here. */
const MS_PER_FRAME = 0.02
export const MS_PER_BYTE: number = 2 / (1024 * 1024)
/**
 * For how long at most a frame counts as unread. A Byzantine sender could otherwise hold back the
 * waits of the guard for ever with a flood, or for minutes with one pack of costly requests. The time
 * suffices to decode a full send queue.
 */
const MAX_UNREAD_MS = 5000

interface Link {
  bytes: number
  /** For each waiting frame, oldest first, the earliest time at which it may have arrived. */
  readonly arrivals: number[]
  isPaused: boolean
  /** Counts the pauses, because catching up with one says nothing about a later one. */
  pauses: number
  /** When the pauses began whose frames may not all have arrived yet, and when the last one ended. */
  heldBack?: { since: number; resumedAt: number } | undefined
}

export interface IncomingLinksOptions {
  clock: Clock
  turns: LinkTurns
  transport: Pick<Transport, 'pause' | 'resume' | 'waitingSince'>
  guard: GuardedLinks | undefined
  /** Whether the signer cannot go on until the unread frames are handled. */
  isAwaited: () => boolean
  onPaused: (signer: number) => void
}

export class IncomingLinks {
  /** The links with waiting frames, and those that have ever been paused. */
  readonly #links = new Map<number, Link>()
  /** The links that have unread frames, or may have some. */
  readonly #behind = new Set<Link>()

  constructor(private readonly options: IncomingLinksOptions) {}

  /** Takes the steps that handle a frame of `bytes` bytes, or a change of its link, in the sender's turns. */
  add(from: number, bytes: number, steps: Iterator<void>): void {
    const { clock, turns, transport, isAwaited, guard } = this.options
    const link = getOrAdd(this.#links, from, (): Link => ({ bytes: 0, arrivals: [], isPaused: false, pauses: 0 }))
    // In a shared process, the frame may have waited in the process's queue before.
    const arrivedAt = transport.waitingSince ?? clock.now()
    link.arrivals.push(Math.min(arrivedAt, this.#heldBackSince(link) ?? arrivedAt))
    link.bytes += bytes + ENTRY_BYTES
    const step = (): boolean => {
      if (!steps.next().done) return false
      turns.charge(from, MS_PER_FRAME + MS_PER_BYTE * bytes)
      link.arrivals.shift()
      link.bytes -= bytes + ENTRY_BYTES
      if (link.isPaused && link.bytes <= MAX_WAITING_BYTES / 2) this.#resume(from, link)
      if (link.arrivals.length === 0 && link.pauses === 0) this.#links.delete(from)
      return true
    }
    turns.add(from, { step, isAwaited, guard })
    if (link.arrivals.length > 0) this.#behind.add(link)
    if (!link.isPaused && link.bytes > MAX_WAITING_BYTES) this.#pause(from, link)
  }

  /** The earliest time at which a frame may have arrived that is not handled completely (GUARD-49). */
  get unreadSince(): number | undefined {
    let earliest: number | undefined
    for (const link of this.#behind) {
      const since = link.arrivals[0] ?? this.#heldBackSince(link)
      if (since === undefined) this.#behind.delete(link)
      else earliest = Math.min(since, earliest ?? since, this.#heldBackSince(link) ?? since)
    }
    return earliest === undefined ? undefined : Math.max(earliest, this.options.clock.now() - MAX_UNREAD_MS)
  }

  #heldBackSince(link: Link): number | undefined {
    if (!link.heldBack) return undefined
    if (link.isPaused || link.heldBack.resumedAt > this.options.clock.now() - MAX_UNREAD_MS) return link.heldBack.since
    link.heldBack = undefined
    return undefined
  }

  #pause(signer: number, link: Link): void {
    const now = this.options.clock.now()
    link.heldBack = { since: this.#heldBackSince(link) ?? now, resumedAt: now }
    link.isPaused = true
    link.pauses++
    this.options.transport.pause?.(signer)
    this.options.onPaused(signer)
  }

  #resume(signer: number, link: Link): void {
    const { pauses, heldBack } = link
    link.isPaused = false
    if (heldBack) heldBack.resumedAt = this.options.clock.now()
    this.options.transport.resume?.(signer, MAX_UNREAD_MS, () => {
      if (link.pauses === pauses) link.heldBack = undefined
    })
  }
}
