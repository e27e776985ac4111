/** Keeps the NOTICE messages whose batch has not arrived, and fetches that batch (GUARD-6). */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import type { MessageOf } from '../../model/message.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'

type Notice = MessageOf<'notice'>

/** Each sender has its own limit, so that it cannot displace the notices of others. */
const MAX_NOTICES_PER_SENDER = 4096

export class EarlyNotices {
  /** By sender and batch, the notice of the highest ballot. */
  readonly #held = new Map<number, Map<Id, Notice>>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
  ) {}

  /** Returns whether the batch is needed, so that it will not be turned away. */
  hold(from: number, notice: Notice): boolean {
    const { batchId, ballot } = notice
    const notices = getOrAdd(this.#held, from, () => new Map<Id, Notice>())
    const earlier = notices.get(batchId)
    // The log heights may be large, and the batch may never arrive.
    if (!earlier || earlier.ballot < ballot)
      dropOldest(notices.set(batchId, { ...notice, heights: new Map() }), MAX_NOTICES_PER_SENDER)
    // A Byzantine signer may have been asked for the batch first, and stay silent. The 4Δ would
    // then pass before the fetch moves on to this sender, so it is asked at once. That also holds
    // for a repeated NOTICE, because this signer may have turned the earlier response away.
    if (this.certificates.missing.isFetching(batchId)) this.ctx.send(from, { type: 'fetch', ids: [batchId] })
    return this.certificates.fetchFromHolder(batchId, from)
  }

  /** Removes the notices of a batch, and yields each with its sender. */
  *take(batchId: Id): Iterable<[number, Notice]> {
    for (const [from, notices] of this.#held) {
      const notice = notices.get(batchId)
      if (!notice) continue
      notices.delete(batchId)
      if (notices.size === 0) this.#held.delete(from)
      yield [from, notice]
    }
  }
}
