/**
 * Sends INQUIRE, which asks the other signers whether they know of a ballot or a decision that
 * overrides a certificate (protocol/guard.md, *Missed NOTICE messages*). `objections.ts` responds.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, inChunks } from '../../../base/collections.js'
import { type Certificate, rankOf } from '../../model/certificate.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Rechecks } from './rechecks.js'
import { ResponseWait } from './response-wait.js'
import type { UnevaluatedVotes } from './unevaluated-votes.js'

type Question = MessageOf<'inquire'>['items'][number]

const MAX_WAITS = 16_384

export class Inquiries {
  /** For each batch whose certificate arrived late, the wait for the responses of the others. */
  readonly #waits = new Map<Id, ResponseWait>()
  /** The questions that go to all signers after the current event, by batch. */
  readonly #queued = new Map<Id, Question>()
  #queuedWait: ResponseWait | undefined

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly unevaluated: UnevaluatedVotes,
    private readonly rechecks: Rechecks,
  ) {}

  /**
   * Asks about a certificate that arrived late, and keeps it provisional for a round trip.
   * Otherwise a Byzantine signer could hand a replaced certificate to a signer that was offline
   * during the replacing ballot, and so has seen no NOTICE against it (GUARD-20).
   */
  open(certificate: Certificate): void {
    const { journal, rules } = this.ctx
    const { batchId } = certificate
    if (!rules.lateDoubted || this.#waits.has(batchId) || journal.get(batchId)?.provisional) return
    dropOldest(this.#waits.set(batchId, this.askAll(batchId, certificate)), MAX_WAITS)
  }

  isOpen(batchId: Id): boolean {
    return this.#waits.get(batchId)?.isOver === false
  }

  /** Asks all signers for anything that overrides the certificate held for a batch, if any. */
  askAll(about: Id, held: Certificate | undefined): ResponseWait {
    const { timers, waits, now } = this.ctx
    this.#queuedWait ??= new ResponseWait(this.ctx)
    const wait = this.#queuedWait
    this.#queued.set(about, questionAbout(about, held))
    timers.setIfEarlier('inquire', now, () => {
      const questions = [...this.#queued.values()]
      this.#queued.clear()
      this.#queuedWait = undefined
      send(this.ctx, this.ctx.connected, questions)
      wait.begin(() => {
        for (const { batchId } of questions)
          waits.set(`inquired ${batchId}`, wait.endsAt, () => this.rechecks.recheck(batchId))
      })
    })
    return wait
  }

  /**
   * Whether a certificate for this undecided batch could become final without a further INQUIRE to
   * all signers. A signer that connects later would then never be asked, although it may be the
   * only one that knows of a replacement. It is therefore asked when it connects (GUARD-19).
   */
  concern(batchId: Id): boolean {
    return (
      this.#waits.has(batchId) ||
      this.certificates.awaitsHistory(batchId) ||
      this.unevaluated.of(batchId).length > 0 ||
      this.ctx.journal.get(batchId)?.provisional !== undefined
    )
  }

  /** Sends the provisional certificates to a newly connected signer, and asks it about them. */
  onConnected(signer: number): void {
    const { journal } = this.ctx
    const questions: Question[] = []
    for (const batchId of journal.undecided) {
      if (!this.concern(batchId)) continue
      const certificate = journal.get(batchId)?.provisional?.certificate
      if (certificate) this.ctx.send(signer, { type: 'certificate', certificate })
      questions.push(questionAbout(batchId, certificate))
    }
    send(this.ctx, [signer], questions)
  }

  discard(batchId: Id): void {
    this.#waits.delete(batchId)
  }
}

/** Asks a signer whether it knows of anything that overrides the certificates of these batches. */
export function inquireAboutCommitted(ctx: SignerContext, signer: number, ids: Iterable<Id>): void {
  const questions = [...ids].flatMap((batchId) => {
    const certificate = ctx.journal.batches.certificateOf(batchId)
    return certificate ? [questionAbout(batchId, certificate)] : []
  })
  send(ctx, [signer], questions)
}

function questionAbout(batchId: Id, held: Certificate | undefined): Question {
  return { batchId, rank: held ? rankOf(held) + 1 : 0 }
}

/** Sends the same message object to all signers, so that it is encoded only once. */
function send(ctx: SignerContext, signers: Iterable<number>, questions: Question[]): void {
  for (const items of inChunks(questions, LIMITS.idsPerPage)) {
    const request = { type: 'inquire', items } as const
    for (const signer of signers) ctx.send(signer, request)
  }
}
