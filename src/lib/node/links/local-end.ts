/**
 * One signer's end of all its links within a process. These links behave like sockets: frames arrive
 * asynchronously, in order, as copies, and with the same limits. An idle link is only one entry of an
 * array at each end, because 1,000 signers have a million ends. `in-process-links.ts` opens and closes
 * the links.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { equalBytes, type Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant, present } from '../../base/errors.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { packedLength } from './framing.js'
import { hasRoom, type LinkOptions } from './websocket-link.js'

export interface LocalEndOptions extends Pick<LinkOptions, 'queueBytes' | 'total' | 'metrics'> {
  /** The signer's public key in hex. The key identifies the signer, because its index may change. */
  key: Id
  /** The indexes of the signers in this signer's current epoch. */
  indexes: ReadonlyMap<Id, number>
  /** The signers whose frames this signer does not read at present. */
  paused: ReadonlySet<number>
  /** Whether the receivers of equal frames get the same copy. Default: false. */
  sharesCopies?: boolean
  /** Whether this signer tells another one that it votes. */
  votesFor(signer: number): boolean
  frame(signer: number, frame: Uint8Array): void
  opened(signers: readonly number[]): void
  closed(signers: readonly number[], reason: string): void
  /** Called when a signer has moved to another process. */
  movedOut(signer: number): void
}

/** The frames that have not reached the other end of one link yet. */
interface SendQueue {
  readonly to: LocalEnd
  frames: Uint8Array[]
  bytes: number
}

export class LocalEnd {
  /** Spares the others the call of `votesFor`, which each status of 1,000 signers would make 2,000 times. */
  votesForAll = false
  /** The other end of each open link, by index. */
  readonly #others: (LocalEnd | undefined)[]
  /** The signers whose links have closed before. */
  readonly #previouslyLinked = new Set<number>()
  readonly #queues = new Map<number, SendQueue>()
  #isFlushDue = false
  /** The copy of the frame that was queued last, until the next flush. */
  #latestCopy: Uint8Array | undefined

  constructor(private readonly options: LocalEndOptions) {
    this.#others = new Array(options.indexes.size).fill(undefined)
  }

  get key(): Id {
    return this.options.key
  }

  linkedTo(signer: number): LocalEnd | undefined {
    return this.#others[signer]
  }

  /** Returns the linked signers in ascending order. */
  linked(): number[] {
    return [...this.#others.keys()].filter((signer) => this.#others[signer])
  }

  /** Opens this end of the links to these signers, and returns their indexes for `reportOpened`. */
  link(others: readonly LocalEnd[]): number[] {
    const { metrics } = this.options
    const opened: number[] = []
    for (const other of others) {
      const signer = this.#indexOf(other)
      // If one signer is in an epoch that lacks the other, they are linked once both have a later one.
      if (other === this || signer < 0 || other.#indexOf(this) < 0 || this.#others[signer]) continue
      this.#others[signer] = other
      // Frames that were sent on an earlier link must not arrive on this one.
      this.#dropQueue(signer)
      if (this.#previouslyLinked.has(signer)) metrics.reconnects++
      opened.push(signer)
    }
    metrics.connects += opened.length
    return opened
  }

  reportOpened(signers: readonly number[]): void {
    if (signers.length > 0) this.options.opened(signers)
  }

  /** Closes this end of the links to these signers. The frames that it has sent can still arrive. */
  unlink(others: readonly LocalEnd[], reason: string): void {
    const closed: number[] = []
    for (const other of others) {
      const signer = this.#indexOf(other)
      if (this.#others[signer] !== other) continue
      this.#others[signer] = undefined
      this.#previouslyLinked.add(signer)
      other.#dropQueue(other.#indexOf(this))
      closed.push(signer)
    }
    this.options.metrics.disconnects += closed.length
    if (closed.length > 0) this.options.closed(closed, reason)
  }

  unlinkAll(reason: string): void {
    this.unlink(
      this.#others.filter((other) => other !== undefined),
      reason,
    )
  }

  onMovedOut(key: Id): void {
    const signer = this.options.indexes.get(key)
    if (signer !== undefined) this.options.movedOut(signer)
  }

  /** Whether there is a link to a signer, and that signer votes. */
  isVoting(signer: number): boolean {
    const other = this.#others[signer]
    return other !== undefined && (other.votesForAll || other.options.votesFor(other.#indexOf(this)))
  }

  queuedBytes(signer: number): number {
    return this.#queues.get(signer)?.bytes ?? 0
  }

  /** Queues a frame for a linked signer. If the queue is full, the frame is dropped and counted. */
  send(signer: number, frame: Uint8Array): void {
    invariant(
      frame.length > 0 && frame.length <= LIMITS.largeMessageBytes,
      `cannot send a frame of ${frame.length} bytes: it is empty or too large`,
    )
    const to = present(this.#others[signer], 'the other end')
    const length = packedLength(frame)
    if (!hasRoom(this.options, this.queuedBytes(signer), length)) {
      this.options.metrics.droppedFull++
      return
    }
    const queue = getOrAdd(this.#queues, signer, (): SendQueue => ({ to, frames: [], bytes: 0 }))
    queue.bytes += length
    this.options.total.bytes += length
    queue.frames.push(this.#copyOf(frame))
    if (!this.#isFlushDue) setImmediate(() => this.flush())
    this.#isFlushDue = true
  }

  /**
   * Copies a frame, as a socket would, because the sender may reuse its buffer. In a wide process, the
   * receivers of a message to many signers share one copy, which none of them modifies.
   */
  #copyOf(frame: Uint8Array): Uint8Array {
    if (!this.options.sharesCopies) return new Uint8Array(frame)
    if (!this.#latestCopy || !equalBytes(this.#latestCopy, frame)) this.#latestCopy = new Uint8Array(frame)
    return this.#latestCopy
  }

  /** Receives what a pause has held back. Resolves with whether all of it has arrived. */
  async resume(signer: number): Promise<boolean> {
    await nextTurn()
    const other = this.#others[signer]
    if (other) other.#flushTo(other.#indexOf(this))
    return !this.options.paused.has(signer)
  }

  /** Passes on the queued frames of all links. */
  flush(): void {
    this.#isFlushDue = false
    this.#latestCopy = undefined
    for (const signer of [...this.#queues.keys()]) this.#flushTo(signer)
  }

  /** Passes on the queued frames of one link, until its other end pauses or closes. */
  #flushTo(signer: number): void {
    const queue = this.#queues.get(signer)
    if (!queue) return
    const { to, frames } = queue
    const from = to.#indexOf(this)
    if (to.#others[from] !== this) return this.#dropQueue(signer)
    const { metrics, total } = this.options
    const receiver = to.options
    if (receiver.paused.has(from)) return
    metrics.messagesOut++
    receiver.metrics.messagesIn++
    queue.frames = []
    for (const [i, frame] of frames.entries()) {
      if (receiver.paused.has(from)) {
        queue.frames = [...frames.slice(i), ...queue.frames]
        return
      }
      const bytes = packedLength(frame)
      queue.bytes -= bytes
      total.bytes -= bytes
      metrics.framesOut++
      metrics.bytesOut += bytes
      receiver.metrics.framesIn++
      receiver.metrics.bytesIn += bytes
      receiver.frame(from, frame)
      if (this.#queues.get(signer) !== queue) return
    }
    if (queue.frames.length === 0) this.#queues.delete(signer)
  }

  #dropQueue(signer: number): void {
    this.options.total.bytes -= this.queuedBytes(signer)
    this.#queues.delete(signer)
  }

  #indexOf({ key }: LocalEnd): number {
    return this.options.indexes.get(key) ?? -1
  }
}
