/**
 * Defines the messages with which nodes obtain and compare result certificates
 * (protocol/results.md, *Requesting*). The consensus core ignores them; `protocols/results/`
 * handles them.
 */
import { bytes, type Decoded, id, list, nullable, object, tagged, text, uint } from '../../base/codec.js'
import { LIMITS } from './protocol-limits.js'
import { bitmapCodec, blsSignatureCodec, epochCodec } from './signed-statement-digests.js'

/** The maximum number of subjects in one request, and therefore in one result certificate. */
export const MAX_SUBJECTS = 256
/** The maximum number of facts of one subject: a batch fact, and a fact for each transaction. */
export const MAX_FACTS_PER_SUBJECT = 1 + Math.max(LIMITS.transactionsPerBatch, LIMITS.keysPerBatch)
/** The length of a share that is signed with a link key. */
export const LINK_SHARE_BYTES = 64

const subjectCodec = tagged({
  receipts: object({ batchId: id }),
  pages: object({ batchId: id }),
  values: object({ batchId: id }),
  value: object({ epoch: epochCodec, key: text(LIMITS.keyBytes, 1), height: uint() }),
})
const summaryCodec = object({ size: uint(MAX_FACTS_PER_SUBJECT), digest: id })
const writeCodec = object({ key: text(LIMITS.keyBytes, 1), valueHash: nullable(id) })
const subjects = list(subjectCodec, MAX_SUBJECTS)
const summaries = list(nullable(summaryCodec), MAX_SUBJECTS)

/**
 * A group of facts that a node can ask the signers to certify: the receipts of a batch, singly or
 * in pages, the values that a batch wrote, or the value of one key at a height.
 */
export type Subject = Decoded<typeof subjectCodec>
/** The number of a subject's facts, and the root of their tree. */
export type SubjectSummary = Decoded<typeof summaryCodec>
/** A key that a batch changed, with the hash of its new value, or null if it was deleted. */
export type Write = Decoded<typeof writeCodec>

/** The messages about results that both signers and peers may send. */
export const resultRequests = {
  /** Requests a share over the facts of these subjects. */
  'result-request': object({ epoch: epochCodec, subjects }),
  /** Requests the leaf hashes of a subject, to find the first fact that differs. */
  'leaves-request': object({ subject: subjectCodec }),
}

/** The messages about results that only signers send. */
export const resultResponses = {
  /**
   * The response to the RESULT-REQUEST with this digest. A summary is null if the sender cannot
   * supply that subject. The signature is null if the sender declines the whole request.
   */
  'result-share': object({ request: id, summaries, signature: nullable(blsSignatureCodec) }),
  /** Like RESULT-REQUEST and RESULT-SHARE, with the link key. */
  'link-result-request': object({ epoch: epochCodec, subjects }),
  'link-result-share': object({ request: id, summaries, signature: nullable(bytes(LINK_SHARE_BYTES)) }),
  /** Announces a result certificate, so that the receiver can compare its own results with it. */
  'result-certificate': object({
    epoch: epochCodec,
    subjects,
    summaries,
    signers: bitmapCodec,
    signature: blsSignatureCodec,
  }),
  /** The response to LEAVES-REQUEST. A `values` subject has `writes` instead of `leaves`. */
  leaves: object({
    subject: subjectCodec,
    leaves: list(id, MAX_FACTS_PER_SUBJECT),
    writes: list(writeCodec, LIMITS.keysPerBatch),
  }),
}

type Variants = typeof resultRequests & typeof resultResponses

/** A message about results. */
export type ResultMessage = { [T in keyof Variants]: { type: T } & Decoded<Variants[T]> }[keyof Variants]
/** The message about results that has this type. */
export type ResultMessageOf<T extends ResultMessage['type']> = Extract<ResultMessage, { type: T }>

/** Whether a message belongs to the result protocol instead of the consensus core. */
export function isResultMessage(message: { type: string }): message is ResultMessage {
  return Object.hasOwn(resultRequests, message.type) || Object.hasOwn(resultResponses, message.type)
}
