/**
 * Finds the senders whose costly messages are about invented batches (protocol/links.md, LINK-30). Such a
 * sender can pace its junk so that every pong is in time, but it cannot supply the batch, as a relay can.
 */
import type { Id } from '../../base/bytes.js'
import { batchIdOf, type Message } from '../../protocol/model/message.js'
import type { Clock } from '../../system/clock.js'
import { ANSWER_DELTAS, ANSWER_PATIENCE_MS } from './link-turns.js'

/**
 * An honest signer sends these only about a batch that it supplies on request (SYNC-1). VOTE and SHARES
 * must stay out: an attacker can have a relay send them about a batch that the relay has turned away.
 */
const SENT_BY_HOLDERS: ReadonlySet<Message['type']> = new Set([
  'order',
  'certificate',
  'notice',
  'promise',
  'blockers',
  'refuse',
  'justifications',
  'forwarded',
  'sums',
])

export interface NamedBatchesOptions {
  clock: Clock
  deltaMs: number
  lacks: (batchId: Id) => boolean
  isOverShare: (signer: number) => boolean
  send: (signer: number, message: Message) => void
}

export class NamedBatches {
  /** The latest request to each signer. It outlasts the link, or reconnecting would end the delay. */
  readonly #requests = new Map<number, { batchId: Id; dueAt: number; isAnswered: boolean }>()

  constructor(private readonly options: NamedBatchesOptions) {}

  onMessage(from: number, message: Message): void {
    const { clock, deltaMs, lacks, isOverShare, send } = this.options
    const latest = this.#requests.get(from)
    if (message.type === 'have' && message.batch.id === latest?.batchId) latest.isAnswered = true
    const batchId = SENT_BY_HOLDERS.has(message.type) ? batchIdOf(message) : undefined
    if (batchId === undefined || !lacks(batchId)) return
    const now = clock.now()
    if ((latest && now <= latest.dueAt) || this.isOverdue(from) || !isOverShare(from)) return
    this.#requests.set(from, { batchId, dueAt: now + ANSWER_DELTAS * deltaMs, isAnswered: false })
    send(from, { type: 'fetch', ids: [batchId] })
  }

  isOverdue(signer: number): boolean {
    const latest = this.#requests.get(signer)
    if (!latest || latest.isAnswered) return false
    const overdueMs = this.options.clock.now() - latest.dueAt
    return overdueMs > 0 && overdueMs < ANSWER_PATIENCE_MS
  }
}
