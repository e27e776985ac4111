/**
 * What a signer tells of batches for pictures: a batch, all batches of one picture, and when things
 * happened. `watch/` makes the description itself.
 */
import type { Id } from '../../base/bytes.js'
import type { KnownBatch } from '../../core/journal/known-batch.js'
import {
  type BatchDescription,
  type BatchStatus,
  describeBatch,
  neighboursOf,
  statusOf,
} from '../../watch/batch-description.js'
import { type Moment, phase3MsOf } from '../../watch/batch-timeline.js'
import { knownBatch, manifestOf, type Subject } from './answers.js'

/** A batch as a member describes it. */
export interface DescriptionAnswer extends BatchDescription {
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
}

/**
 * A batch in a picture. `phase3Ms`: how long phase 3 took here, in the ballot that decided; null if
 * there was none, or it is not remembered.
 */
export interface GroupBatch extends DescriptionAnswer {
  phase3Ms: number | null
  /** Its first transaction, and how many there are. */
  transactions: { first: Id | null; count: number }
}

/** The batches of one picture, oldest first, all of one epoch. */
export interface GroupAnswer {
  batches: GroupBatch[]
}

/** The description of one batch. Errors: `NOT_FOUND`. */
export function descriptionAnswer(subject: Subject, batchId: Id): DescriptionAnswer {
  return described(subject, knownBatch(subject.journal, batchId))
}

/**
 * A batch and those around it, each with what its votes say of the others. Batches of other epochs
 * are left out, for other signers voted on them. Errors: `NOT_FOUND`.
 */
export function groupAnswer(subject: Subject, batchId: Id): GroupAnswer {
  const { journal, timeline } = subject
  const known = knownBatch(journal, batchId)
  const around = neighboursOf(journal, known).map((id) => knownBatch(journal, id))
  const group = around.filter(({ batch }) => batch.epoch === known.batch.epoch)
  const ids = group.map(({ batch }) => batch.id)
  return {
    batches: group.map((one) => {
      const { id, txIds } = one.batch
      const transactions = { first: txIds[0] ?? null, count: txIds.length }
      return { ...described(subject, one, ids), phase3Ms: phase3MsOf(timeline.of(id)), transactions }
    }),
  }
}

function described(subject: Subject, known: KnownBatch, group?: readonly Id[]): DescriptionAnswer {
  const { journal, rounds } = subject
  const { id, epoch } = known.batch
  return { epoch, ...describeBatch(manifestOf(subject, known), journal, known, rounds.get(id), group) }
}

/** When things happened to a batch, as one signer saw it. */
export interface TimelineAnswer {
  batchId: Id
  /** The epoch of the batch. Signers are numbered as in its manifest. */
  epoch: number
  initiator: number
  status: BatchStatus
  /**
   * In milliseconds since 1970 by this machine's clock. Null if they are not remembered, after a
   * restart or many newer batches.
   */
  moments: Moment[] | null
}

/**
 * How far the clock may drift from its time at the start of the process, in milliseconds. Beyond
 * that it counts as set anew.
 */
const DRIFT_MS = 2

/** The moments of a batch. Errors: `NOT_FOUND`. */
export function timelineAnswer({ journal, timeline }: Subject, batchId: Id): TimelineAnswer {
  const known = knownBatch(journal, batchId)
  // Processes agree on `timeOrigin` to a fraction of a millisecond; `Date.now()` has whole ones
  // only.
  const drift = Date.now() - (performance.timeOrigin + performance.now())
  const origin = performance.timeOrigin + (Math.abs(drift) > DRIFT_MS ? drift : 0)
  const times = timeline
    .of(batchId)
    ?.map((moment) => ({ ...moment, at: Math.round((origin + moment.at) * 1000) / 1000 }))
  const { epoch, initiator } = known.batch
  return { batchId, epoch, initiator, status: statusOf(journal, known), moments: times ?? null }
}
