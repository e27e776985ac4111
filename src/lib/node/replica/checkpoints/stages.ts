/** The stages through which a `Checkpointer` passes. A node may crash in any of them. */
import type { GcHorizon } from '../../../protocol/core/journal/garbage-collection.js'
import type { Candidate } from '../../../protocol/pruning/pruning-policy.js'
import type { CancelTimer } from '../../../system/clock.js'

/** The stages that make a candidate the base, after the journal has pruned its batches. */
export type PruningStage =
  | { type: 'idle' }
  /** A rollback has interrupted the garbage collection, which a later step starts again. */
  | { type: 'awaiting-collection'; base: Candidate; horizon: GcHorizon }
  | { type: 'collecting'; done: Promise<void> }
  /** The newest checkpoint still needs records that the base replaces. */
  | { type: 'awaiting-checkpoint'; base: Candidate; cancelDeadline: CancelTimer }
  | { type: 'writing-base' }

/**
 * A garbage collection can last for hours, so the stages of the newest checkpoint run `during` any
 * stage of pruning. In `awaiting-execution`, the state machine is behind the captured journal.
 */
export type Stage =
  | PruningStage
  | { type: 'awaiting-execution' | 'writing-checkpoint'; during: PruningStage }
  | { type: 'ended' }

export const IDLE: PruningStage = { type: 'idle' }
