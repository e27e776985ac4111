/**
 * What a signer does for peers (protocol/peers.md): it answers their questions about its log, and
 * sends each batch that it executes, with its certificate, to those that compared their logs with
 * it. On links, peers have numbers from n on. A peer's word counts for nothing, and its other
 * messages are ignored.
 */

import type { Context } from './context.js'
import type { Certificates } from './finality/certificates.js'
import { LIMITS } from './model/limits.js'
import type { Message, MessageOf } from './model/message.js'
import type { ExecutedBatch } from './steppable.js'
import { newsFor } from './sync/level.js'
import { pageOf } from './sync/log-pages.js'

export class PeerService {
  readonly #subscribed = new Set<number>()

  constructor(
    private readonly ctx: Context,
    private readonly certificates: Certificates,
  ) {}

  /** Whether the other end of a link is a peer and not a signer. */
  isPeer(end: number): boolean {
    return end >= this.ctx.manifest.n
  }

  disconnected(peer: number): void {
    this.#subscribed.delete(peer)
  }

  receive(from: number, message: Message): void {
    const { journal } = this.ctx
    switch (message.type) {
      case 'sync':
        if (this.#subscribed.size < LIMITS.peers) this.#subscribed.add(from)
        return this.#compare(from, message)
      case 'fetch':
        // An undecided batch would only have to be sent again.
        return this.certificates.onFetch(from, {
          ...message,
          ids: message.ids.filter((batchId) => journal.get(batchId)?.committed),
        })
      case 'heads-request':
        return this.ctx.send(from, { type: 'heads', heads: journal.logs.headsAt(message.heights) })
      case 'changes-request': {
        const changes = journal.epochs.changes.map(({ transaction }) => transaction)
        return changes.length > LIMITS.changesTold ? undefined : this.ctx.passOn(from, { type: 'changes', changes })
      }
      case 'news-request':
        return this.ctx.isSilent ? undefined : this.ctx.passOn(from, newsFor(journal, message))
      default:
        return undefined
    }
  }

  /**
   * Tells a peer how long this log is, even if the peer lacks nothing, for otherwise it would not
   * know that it is level. Unlike a signer's, the length of its log is not remembered: nothing may
   * depend on what a stranger claims.
   */
  #compare(peer: number, { executed, digest, from }: MessageOf<'sync'>): void {
    const { journal } = this.ctx
    const length = journal.logs.count
    const isAlike = executed === length && digest === journal.logs.executedDigest
    this.ctx.send(peer, pageOf(journal, isAlike ? length : from))
  }

  /** Sends executed batches to the peers that compared their logs. */
  executed(executed: readonly ExecutedBatch[]): void {
    if (this.#subscribed.size === 0) return
    for (const { batch, certificate } of executed) {
      // One object for all, so that it is encoded once.
      const have: Message = { type: 'have', batch, certificate }
      for (const peer of this.#subscribed) this.ctx.send(peer, have)
    }
  }
}
