/**
 * Answers a signer that lost its records (protocol/loss.md) with all signed parts that contain a
 * statement of it about batches that it may not have executed. Nothing else could contradict what
 * it signs from now on. `recall.ts` uses the answer.
 */
import { hasBit } from '../../base/bitmap.js'
import { toCbor } from '../../base/codec.js'
import type { Context } from '../context.js'
import type { Gossip } from '../evidence/gossip.js'
import { partsIn, partsShown } from '../evidence/parts-in.js'
import { statementsIn } from '../evidence/statements.js'
import type { KnownBatch } from '../journal/known-batch.js'
import { type Order, orderCodec } from '../model/certificate.js'
import { LIMITS } from '../model/limits.js'
import type { MessageOf } from '../model/message.js'
import { type SignedPart, signedPartCodec } from '../model/signed-parts.js'
import { valueDigest } from '../model/statement.js'
import type { Coordinator } from '../recovery/coordinator.js'
import type { Rounds } from '../round/round.js'

type Said = MessageOf<'recalled'>['said'][number]

/** The least time between two answers to one signer, in milliseconds. */
const ANSWER_MS = 250
/** Executed batches that are told of besides the open ones. */
const MOST_LATEST = 256
/**
 * `PART_BYTES`: about how many bytes one message gets. `ROUND_SAID`: room for what is around the
 * entry of one batch.
 */
const PART_BYTES = LIMITS.messageBytes / 8
const ROUND_SAID = 64 * 1024

export class Testimony {
  constructor(
    private readonly ctx: Context,
    private readonly gossip: Gossip,
    private readonly rounds: Rounds,
    private readonly coordinator: Coordinator,
  ) {}

  /**
   * Answers a signer that lost its records. A signer that has itself lost records answers only
   * after its operator accepted that, for until then the records may come back with more to tell.
   */
  onRecall(from: number, { epoch, question, from: place, about }: MessageOf<'recall'>): void {
    const { journal, manifest, hasLostRecords, isReturning } = this.ctx
    if (epoch !== manifest.epoch || (hasLostRecords && !isReturning)) return
    if (!this.ctx.grants('recall', from, ANSWER_MS)) return
    // Nothing is left of what is said in pruned batches, but the asker must know that they stand.
    const first = Math.max(place, journal.pruned)
    // A signer that is further behind asks again when it has caught up.
    const latest = journal.logs.count - first > MOST_LATEST ? [] : journal.logs.from(first)
    const batches = [...new Set([...journal.open().map(({ batch }) => batch.id), ...latest, ...about])].flatMap(
      (batchId) => journal.get(batchId) ?? [],
    )
    const answer = {
      question,
      needs: latest.length > 0 ? first : journal.logs.count,
      batches: batches.length,
      hasRecords: !isReturning,
    }
    let said: Said[] = []
    let bytes = 0
    const send = () => {
      this.ctx.send(from, { type: 'recalled', ...answer, said })
      said = []
      bytes = 0
    }
    for (const known of batches) {
      const one = this.#heldOf(from, known)
      const size = sizeOf(one)
      if (said.length >= LIMITS.idsPerPage || (said.length > 0 && bytes + size > PART_BYTES)) send()
      said.push(one)
      bytes += size
    }
    send()
  }

  #heldOf(signer: number, known: KnownBatch): Said {
    const { manifest } = this.ctx
    const batchId = known.batch.id
    const coordinates = (ballot: number) => this.ctx.coordinatorOf(known.batch, ballot) === signer
    const names = new Set<string>()
    const parts: SignedPart[] = []
    for (const part of this.#partsOf(signer, known)) {
      if (part.batchId !== batchId || parts.length >= LIMITS.halvesPerAnswer) continue
      const said = [...statementsIn(this.ctx, part)].filter(({ signers }) => hasBit(signers, signer))
      const news = said.filter(({ name }) => !names.has(name))
      if (news.length === 0) continue
      for (const { name } of news) names.add(name)
      parts.push(part)
    }
    const isSpokenOf = ({ ballot, value }: Order) =>
      coordinates(ballot) || names.has(`accept ${ballot} ${valueDigest(manifest.clusterId, value)}`)
    const orders = new Map(
      [known.accepted, ...known.orders.values(), this.rounds.get(batchId)?.order].flatMap((order) =>
        order ? [[order.ballot, order]] : [],
      ),
    )
    const spokenOf = [...orders.values()].filter(isSpokenOf).slice(-LIMITS.halvesPerAnswer)
    const said = { batchId, halves: parts, orders: spokenOf }
    // Without the orders that do not fit into a message, the asker stays silent about the batch.
    return sizeOf(said) + ROUND_SAID > LIMITS.messageBytes ? { ...said, orders: [] } : said
  }

  /**
   * All signed parts held here: from records, from what was observed, and from present ballots and
   * rounds.
   */
  *#partsOf(signer: number, known: KnownBatch): Generator<SignedPart> {
    const { manifest, self } = this.ctx
    const batchId = known.batch.id
    yield* partsShown(manifest, known)
    yield* this.gossip.heldOf(signer, batchId)
    for (const message of this.coordinator.heardFrom(signer, batchId)) yield* partsIn(manifest, signer, message)
    // Last, for their signatures are not verified.
    const round = this.rounds.get(batchId)
    if (round) yield* partsIn(manifest, self, this.rounds.sharesOf(round))
  }
}

function sizeOf({ halves, orders }: Said): number {
  const parts = [
    ...halves.map((part) => toCbor(signedPartCodec, part)),
    ...orders.map((order) => toCbor(orderCodec, order)),
  ]
  return parts.reduce((sum, { length }) => sum + length, 100)
}
