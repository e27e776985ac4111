/** The schemas of the responses about batches. */

import type {
  BatchResponse,
  CertificateResponse,
  DescriptionResponse,
  ExecutedBatchesResponse,
  GroupBatch,
  GroupResponse,
  TimelineResponse,
} from '../../../src/lib/contract/batches.js'
import type { DescribedNode, DescribedVotes } from '../../../src/lib/diagnostics/batch-description.js'
import type { TimelineEvent } from '../../../src/lib/diagnostics/batch-timeline.js'
import { arrivalView, blsSignature, certificate, decidedValue, order } from './protocol-schemas.js'
import {
  anyOf,
  boolean,
  component,
  count,
  type Fields,
  hex,
  id,
  integer,
  list,
  mapOf,
  nullable,
  number,
  object,
  oneOf,
  optional,
  text,
} from './schema.js'
import { batchStatus, decisionFields, transaction } from './transaction-schemas.js'

const commonFields: Fields<Pick<BatchResponse, 'batchId' | 'epoch' | 'initiator' | 'status'>> = {
  batchId: [id, 'The id of the batch.'],
  epoch: [count, 'The epoch of the batch. Signers are numbered as in its manifest.'],
  initiator: [count, 'The index of the root signer, which proposed the batch.'],
  status: [batchStatus, 'The progress of the batch at this node.'],
}
const keys = [list(text), 'The dependency keys of all transactions of the batch.'] as const
const encodedBatch = [
  hex(),
  'The encoded batch in hex, from which its id is computed. With fair order, it includes the arrival reports.',
] as const

/** The response to `GET /api/batches`. */
export const batchRange = component<ExecutedBatchesResponse>('BatchRange', 'A range of one node’s execution order.', {
  batchIds: [list(id), 'The executed batches, oldest first.'],
  isCutByPruning: [boolean, 'Whether the range would begin earlier if the node had not pruned.'],
})

/** The response to `GET /api/batches/{id}`. */
export const batch = component<BatchResponse>('Batch', 'Everything that a node knows about a batch.', {
  ...commonFields,
  sequence: [count, 'The number of the batch among those of its root signer.'],
  time: [count, 'The root signer’s timestamp, in Unix seconds.'],
  timeMs: optional(count, 'With a time bound, the [execution time](docs/protocol/time.md) of an executed batch.'),
  untimely: optional(oneOf(true), 'Present if the batch executed nothing, because it missed the time bound.'),
  keys,
  bytes: encodedBatch,
  transactions: [
    list(
      object<BatchResponse['transactions'][number]>({
        txId: [id, 'Its id.'],
        transaction: [transaction, 'Its fields.'],
      }),
    ),
    'The transactions, in order.',
  ],
  duplicates: optional(list(count), 'With fair order, the indexes of transactions that another batch has executed.'),
  position: [mapOf(count), 'For each key, the position of the batch on that key, from 1. Empty until execution.'],
  ...decisionFields,
  inc: [mapOf(count), 'For each conflicting batch that the votes list, the number of votes that put it first.'],
  ownVote: [
    nullable(
      object<NonNullable<BatchResponse['ownVote']>>({
        view: [arrivalView, 'The vote.'],
        signature: [blsSignature, 'The signature.'],
      }),
    ),
    'This signer’s vote, if it has voted.',
  ],
  promised: [integer, 'The highest ballot that this signer has promised.'],
  accepted: [nullable(order), 'The latest order that this signer has accepted.'],
  certificate: [nullable(certificate), 'The certificate. Null until the batch is committed.'],
  certificateId: [nullable(id), 'The digest of the certificate.'],
  value: [nullable(decidedValue), 'The decided value.'],
  waitingFor: [
    nullable(
      anyOf(
        object<{ batchId: string }>({ batchId: [id, 'A batch that must be executed first.'] }),
        object<{ key: string; height: number }>({
          key: [text, 'A key whose log must grow first.'],
          height: [count, 'The height that the log must reach.'],
        }),
      ),
    ),
    'What keeps the committed batch from being executed.',
  ],
  totalMs: [nullable(number), 'The time from the arrival of the batch at this node until its execution.'],
})

/** The response to `GET /api/certificates/{id}`. */
export const certificateFile = component<CertificateResponse>(
  'CertificateFile',
  'The file that `musig verify cert` reads. With the manifest, it can be verified offline.',
  {
    clusterId: [id, 'The id of the cluster.'],
    batchId: commonFields.batchId,
    keys,
    batch: encodedBatch,
    certificate: [certificate, 'The certificate.'],
    certificateId: [id, 'The digest of the certificate.'],
    value: [decidedValue, 'The decided value.'],
  },
)

const describedVotes = component<DescribedVotes>('DescribedVotes', 'A group of identical votes.', {
  message: [id, 'The digest of the signed statement.'],
  signers: [list(count), 'The voters.'],
  before: [list(id), 'The batches that they received first, except those that all voters had executed.'],
})

const treeNode = component<DescribedNode>('TreeNode', 'One signer in the tree of a batch.', {
  signer: [count, 'The index of the signer.'],
  parent: [nullable(count), 'Its parent. Null for the root signer.'],
  children: [list(count), 'Its children.'],
  depth: [count, 'Its distance from the root signer.'],
  state: [oneOf('voted', 'late', 'adopted', 'invalid', 'silent', 'unknown'), 'What happened to its vote.'],
  adoptedBy: [nullable(count), 'The signer that contacted it in place of an unresponsive parent, if known.'],
})

const descriptionFields: Fields<DescriptionResponse> = {
  ...commonFields,
  keys,
  path: decisionFields.path,
  ballot: [count, 'The Paxos ballot that decided the batch, or 0.'],
  votes: [
    nullable(
      object<NonNullable<DescriptionResponse['votes']>>({
        entries: [list(describedVotes), 'The distinct votes.'],
        signature: [blsSignature, 'Their aggregate.'],
      }),
    ),
    'The votes from which the decision follows. Null if the node does not know them.',
  ],
  accepts: [
    nullable(
      object<NonNullable<DescriptionResponse['accepts']>>({
        signers: [list(count), 'The signers that accepted.'],
        signature: [blsSignature, 'Their aggregate.'],
      }),
    ),
    'The accepts of the slow path.',
  ],
  priority: optional(
    object({
      rank: [count, 'The position of the root signer in the priority list.'],
      sequence: [count, 'The number of the batch among those of its root signer.'],
    }),
    'What [breaks ties](docs/protocol/batches.md#priority). Absent in a cluster in which the batch id does.',
  ),
  predecessors: [list(id), 'The conflicting batches that the decision puts first.'],
  tree: [
    object({
      root: [count, 'The root signer.'],
      depth: [count, 'The depth.'],
      nodes: [list(treeNode), 'The signers.'],
    }),
    'The tree through which the votes were collected.',
  ],
}

/** The response to `GET /api/descriptions/{id}`. */
export const batchDescription = component<DescriptionResponse>(
  'BatchDescription',
  'The votes and the tree of a batch, as one node saw them.',
  descriptionFields,
)

const groupBatch = component<GroupBatch>('GroupBatch', 'The description of a batch in a group.', {
  ...descriptionFields,
  phase3Ms: [nullable(number), 'The duration of phase 3, if there was one and the node still has the timing.'],
  transactions: [
    object({ first: [nullable(id), 'The id of the first one.'], count: [count, 'Their number.'] }),
    'The transactions of the batch.',
  ],
})

/** The response to `GET /api/groups/{id}`. */
export const batchGroup = component<GroupResponse>('BatchGroup', 'A batch and the nearby conflicting batches.', {
  batches: [list(groupBatch), 'The batches, oldest first. All belong to one epoch.'],
})

const timelineEvent = component<TimelineEvent>('TimelineEvent', 'One protocol event.', {
  what: [
    oneOf(
      ...(['proposed', 'voted', 'vote received', 'vote sent', 'ordered', 'accepted', 'accept received'] as const),
      ...(['accept sent', 'locked', 'certified', 'executed', 'late', 'timed out', 'prepared', 'promised'] as const),
      'promise received',
    ),
    'The kind of event. `locked` means committed, but not yet final.',
  ],
  at: [number, 'The Unix time in milliseconds, by the node’s clock.'],
  signer: optional(count, 'The other signer that was involved.'),
  ballot: optional(count, 'The ballot to which the event belongs.'),
})

/** The response to `GET /api/timelines/{id}`. */
export const timeline = component<TimelineResponse>('Timeline', 'The protocol events of a batch at one node.', {
  ...commonFields,
  moments: [nullable(list(timelineEvent)), 'The events. Null after a restart or after many newer batches.'],
})
