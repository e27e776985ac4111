/**
 * The observations for which a node suspects a signer, without proof. Every rule decides by the code
 * or the kind of a suspicion, so that its sentence can be reworded.
 */

/**
 * The reason why a signer is suspected: it responded late, sent invalid data, has too many
 * undecided batches, reports a different history than other signers, uses its key in two processes
 * (which the link layer detects), or reports arrival times far from those of the majority.
 */
export type SuspicionKind = 'late' | 'invalid' | 'flood' | 'other-history' | 'two-processes' | 'outlier'

/** What exactly a node has observed. Each code belongs to one kind, and later releases may add codes. */
export type SuspicionCode =
  | 'late-vote'
  | 'late-accept'
  | 'invalid-approval'
  | 'invalid-batch'
  | 'invalid-certificate'
  | 'invalid-closing'
  | 'invalid-forward'
  | 'invalid-lock'
  | 'invalid-log'
  | 'invalid-message'
  | 'invalid-notice'
  | 'invalid-order'
  | 'invalid-prepare'
  | 'invalid-promise'
  | 'invalid-proposal'
  | 'invalid-report'
  | 'invalid-share'
  | 'invalid-vote-share'
  | 'invalid-endorse-share'
  | 'invalid-accept-share'
  | 'invalid-snapshot'
  | 'invalid-vote'
  | 'unknown-history'
  | 'wrong-sender'
  | 'too-many-batches'
  | 'oversized-batch'
  | 'stalled-batches'
  | 'other-log'
  | 'other-state'
  | 'two-processes'
  | 'early-arrivals'
  | 'late-arrivals'

export const KIND_OF_SUSPICION: Readonly<Record<SuspicionCode, SuspicionKind>> = {
  'late-vote': 'late',
  'late-accept': 'late',
  'invalid-approval': 'invalid',
  'invalid-batch': 'invalid',
  'invalid-certificate': 'invalid',
  'invalid-closing': 'invalid',
  'invalid-forward': 'invalid',
  'invalid-lock': 'invalid',
  'invalid-log': 'invalid',
  'invalid-message': 'invalid',
  'invalid-notice': 'invalid',
  'invalid-order': 'invalid',
  'invalid-prepare': 'invalid',
  'invalid-promise': 'invalid',
  'invalid-proposal': 'invalid',
  'invalid-report': 'invalid',
  'invalid-share': 'invalid',
  'invalid-vote-share': 'invalid',
  'invalid-endorse-share': 'invalid',
  'invalid-accept-share': 'invalid',
  'invalid-snapshot': 'invalid',
  'invalid-vote': 'invalid',
  'unknown-history': 'invalid',
  'wrong-sender': 'invalid',
  'too-many-batches': 'flood',
  'oversized-batch': 'flood',
  'stalled-batches': 'flood',
  'other-log': 'other-history',
  'other-state': 'other-history',
  'two-processes': 'two-processes',
  'early-arrivals': 'outlier',
  'late-arrivals': 'outlier',
}
