/**
 * Stands between a signer's links and its components. To them, an ignored signer is disconnected,
 * and its messages arrive when it is heard again (protocol/backstop.md, *Ignoring a signer*).
 */

import type { Message } from '../../model/message.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import { memoryOf } from '../held-messages.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * Each held message counts as at least this many bytes. That limits their number, which matters
 * because they are all handled in one step when their sender is heard again.
 */
const MIN_MESSAGE_BYTES = 2048
/** The time that a link gets to open or to reopen, in hop timeouts. */
const LINKING_HOPS = 3

export interface LinkListener {
  onConnected(signer: number): void
  onDisconnected(signer: number): void
  onMessage(from: number, message: Message): void
}

class Backlog {
  readonly messages: Message[] = []
  #bytes = 0

  get hasOverflowed(): boolean {
    return this.#bytes > THRESHOLDS.ignoredBytes
  }

  add(message: Message): void {
    if (this.hasOverflowed) return
    this.#bytes += Math.max(MIN_MESSAGE_BYTES, memoryOf(message))
    if (this.hasOverflowed) this.messages.length = 0
    else this.messages.push(message)
  }
}

export class IgnoredSigners implements LinkListener {
  /** The signers whose links are open, even if they are ignored. */
  readonly linked = new Set<number>()
  readonly #backlogs = new Map<number, Backlog>()
  /** When each link last closed, or when this run or epoch began. */
  #closedAt: number[] = []
  /** The signers that have not said that they vote, and since when. */
  #nonVotingSince = new Map<number, number>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly listener: LinkListener,
  ) {}

  start(): void {
    this.#closedAt = this.ctx.manifest.signers.map(() => this.ctx.now)
  }

  onConnected(signer: number): void {
    this.linked.add(signer)
    // What a signer said on an earlier connection may no longer be true.
    if (this.#backlogs.has(signer)) this.#backlogs.set(signer, new Backlog())
    else this.listener.onConnected(signer)
  }

  onDisconnected(signer: number): void {
    if (this.linked.delete(signer)) this.#closedAt[signer] = this.ctx.now
    if (this.#backlogs.has(signer)) this.#backlogs.set(signer, new Backlog())
    else this.listener.onDisconnected(signer)
  }

  onMessage(from: number, message: Message): void {
    const backlog = this.#backlogs.get(from)
    if (backlog && !isAlwaysAnswered(message)) backlog.add(message)
    else this.listener.onMessage(from, message)
  }

  /** Replaces the list of the signers that do not vote, which may include this one. */
  setNonVoting(signers: readonly number[]): void {
    this.#nonVotingSince = new Map(signers.map((signer) => [signer, this.#nonVotingSince.get(signer) ?? this.ctx.now]))
  }

  /** The signers that have not voted for longer than a link may take to open and to announce that. */
  get nonVoting(): number[] {
    const since = this.ctx.now - LINKING_HOPS * this.ctx.manifest.timing.hopTimeoutMs
    return [...this.#nonVotingSince].flatMap(([signer, at]) => (at <= since ? signer : []))
  }

  ignores(signer: number): boolean {
    return this.#backlogs.has(signer)
  }

  /**
   * Whether a quorum is linked without these signers, which may include this one. A link that may be
   * opening counts. Otherwise each new epoch or reopened link would let an ignored signer in, with
   * all its held messages, and an attacker could restart a stall by disconnecting at that moment.
   */
  hasQuorumWithout(signers: readonly number[]): boolean {
    const { self, manifest, now } = this.ctx
    const since = now - LINKING_HOPS * manifest.timing.hopTimeoutMs
    const opening = this.#closedAt.flatMap((at, signer) => (at > since ? signer : []))
    const linked = new Set([self, ...this.linked, ...opening])
    return [...linked].filter((signer) => !signers.includes(signer)).length >= manifest.quorum
  }

  /** Ignores these signers from now on, and hears all others. */
  ignoreOnly(signers: readonly number[]): void {
    for (const [signer, backlog] of [...this.#backlogs]) if (!signers.includes(signer)) this.#hearAgain(signer, backlog)
    for (const signer of signers) {
      if (this.#backlogs.has(signer)) continue
      this.#backlogs.set(signer, new Backlog())
      if (this.linked.has(signer)) this.listener.onDisconnected(signer)
    }
  }

  #hearAgain(signer: number, { messages, hasOverflowed }: Backlog): void {
    this.#backlogs.delete(signer)
    if (this.linked.has(signer)) this.listener.onConnected(signer)
    // The other signer sends some messages once on each connection, and does not know of the loss.
    if (hasOverflowed) this.ctx.effect({ type: 'reopen-link', signer })
    for (const message of messages) this.listener.onMessage(signer, message)
  }
}

/**
 * Latency probes and read barriers change nothing at their receiver. An honest signer whose probes
 * were held would lengthen its timeouts, and miss the next turns.
 */
function isAlwaysAnswered(message: Message): boolean {
  return message.type === 'news-request' || (message.type === 'heads-request' && message.heights.size === 0)
}
