/**
 * Serves peers, the non-voting nodes that follow the log like Paxos learners (protocol/peers.md).
 * The signer responds to their requests about its log, and pushes each executed batch with its
 * certificate to the peers that have sent SYNC. Peers are not trusted, and their other messages are
 * ignored. Links 0 to n − 1 lead to signers, and higher link indexes to peers.
 */

import type { Message, MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { ExecutedBatch } from './events-and-effects.js'
import type { Certificates } from './finality/handle-incoming-certificates.js'
import type { SignerContext } from './shared-signer-state.js'
import { closedMessageAt } from './sync/exchange-epoch-closing-certificates.js'
import { buildReadBarrierResponse } from './sync/read-barrier.js'
import { pageOf } from './sync/serve-log-pages.js'
import { reportsSameBatches } from './sync/sync-digest.js'

export class PeerService {
  readonly #subscribed = new Set<number>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
  ) {}

  /** Whether the node at the other end of a link is a non-voting peer rather than a signer. */
  isPeer(end: number): boolean {
    return end >= this.ctx.manifest.n
  }

  onDisconnected(peer: number): void {
    this.#subscribed.delete(peer)
  }

  receive(from: number, message: Message): void {
    const { journal } = this.ctx
    switch (message.type) {
      case 'sync':
        if (this.#subscribed.size < LIMITS.peers) this.#subscribed.add(from)
        return this.#respondToSync(from, message)
      case 'fetch':
        // Send only committed batches to a peer (a non-voting node). An undecided batch would have
        // to be sent a second time, once its certificate exists. Only the batches that fit into the
        // response are read from disk.
        return this.certificates.onFetch(from, {
          ...message,
          ids: message.ids.filter((batchId) => journal.batches.certificateOf(batchId)),
        })
      case 'heads-request':
        return this.ctx.send(from, { type: 'heads', heads: journal.logs.headsAt(message.heights) })
      case 'changes-request': {
        const reconfigurations = journal.epochs.chain.map(({ transaction }) => transaction)
        return reconfigurations.length > LIMITS.changesTold
          ? undefined
          : this.ctx.sendImmediately(from, { type: 'changes', changes: reconfigurations })
      }
      case 'news-request':
        return this.ctx.isNonVoting
          ? undefined
          : this.ctx.sendImmediately(from, buildReadBarrierResponse(this.ctx, message))
      default:
        return undefined
    }
  }

  /**
   * Responds to a SYNC message from a peer (a non-voting node). A response is sent even if the peer
   * lacks nothing, so that the peer learns that it is caught up. The log length that the peer
   * reports is not recorded, because peers are not trusted.
   */
  #respondToSync(peer: number, message: MessageOf<'sync'>): void {
    const { journal } = this.ctx
    const { executed, from } = message
    this.ctx.send(peer, pageOf(journal, reportsSameBatches(journal, message) ? executed : from))
    const closed = closedMessageAt(journal, executed)
    if (closed) this.ctx.send(peer, closed)
  }

  /** Pushes executed batches to the peers (non-voting nodes) that have subscribed. */
  onBatchesExecuted(executed: readonly ExecutedBatch[]): void {
    if (this.#subscribed.size === 0) return
    for (const { batch, certificate } of executed) {
      // Send the same message object to all peers, so that it is encoded only once.
      const have: Message = { type: 'have', batch, certificate }
      for (const peer of this.#subscribed) this.ctx.send(peer, have)
      const { closing } = this.ctx.journal
      if (closing?.batchId !== batch.id) continue
      for (const peer of this.#subscribed) this.ctx.send(peer, { type: 'closed', closing })
    }
  }
}
