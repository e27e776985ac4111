/**
 * The form in which a signer reports omissions (`omission-tracker.ts`). The names `Duties` and `Duty`,
 * and the fields `duties` and `duty`, are part of the public API.
 */

/** A message that a signer owes its parent (`answer`) or its children in the tree of a batch. */
export type Duty = 'answer' | 'proposal' | 'certificate'

/** What a signer’s neighbours in the trees of recent batches of its epoch have not sent to it. */
export interface Duties {
  /** The epoch of these batches. */
  epoch: number
  /** For how many milliseconds the signer has been running in this epoch without having to catch up. */
  readyForMs: number
  /** The number of decided batches that the signer tracks. */
  batches: number
  /** Their root signers. */
  roots: {
    /** The index of the root signer. */
    signer: number
    /** The milliseconds since its latest batch arrived. */
    ageMs: number
  }[]
  /** The messages that this signer had to pass on to its children, and that should have arrived by now. */
  held: {
    /** The ids of the batches whose proposal it had. */
    proposal: string[]
    /** The ids of the batches whose certificate it had. */
    certificate: string[]
  }
  /** The messages that are overdue. */
  missing: MissingMessage[]
}

/** A message that has not arrived, although the link to its sender has been open all the time. */
export interface MissingMessage {
  /** The index of the signer that should have sent it. */
  signer: number
  /** The kind of message. */
  duty: Duty
  /** The id of the batch that it concerns. */
  batchId: string
  /** The milliseconds since the batch was proposed. */
  ageMs: number
  /** Whether that signer must have had the message. Otherwise, it may not have received it either. */
  isCertain: boolean
  /** Whether that signer has sent this kind of message, in the same role, for a later batch. */
  hasResumed?: boolean
}
