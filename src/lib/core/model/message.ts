/**
 * The messages between signers: shapes, limits, codec. Which message answers which: protocol.md,
 * *Messages*.
 */
import { bitmapOf } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import {
  bool,
  bytes,
  type Codec,
  type Decoded,
  fromCbor,
  id,
  list,
  mapOf,
  nullable,
  object,
  oneOf,
  tagged,
  text,
  toCbor,
  uint,
} from '../../base/codec.js'
import { backingCodec, certificateCodec, type Order, orderCodec, orderDigestsCodec } from './certificate.js'
import { evidenceCodec } from './evidence.js'
import { LIMITS } from './limits.js'
import type { Manifest } from './manifest.js'
import { reachedCodec } from './reached.js'
import { heardCodec, signedPartCodec } from './signed-parts.js'
import {
  ballotCodec,
  bitmapCodec,
  blsSignatureCodec,
  epochCodec,
  linkSignatureCodec,
  MAX_BALLOT,
  promiseFields,
  stateFields,
  valueDigest,
} from './statement.js'
import { valueCodec } from './tally.js'
import { encodedBatchCodec, transactionCodec } from './transaction.js'
import { allHeightsCodec, heightsCodec, viewCodec } from './view.js'
import { voteSetCodec } from './vote-set.js'

/** Signatures of some signers under one accept. */
const acceptSetCodec = object({
  ballot: ballotCodec,
  valueDigest: id,
  signers: bitmapCodec,
  signature: blsSignatureCodec,
})

/**
 * A promise as its signer sends it: the statement, with the vote's view, the accepted value and the
 * backings in full.
 */
const promiseCodec = object({
  ...promiseFields,
  view: viewCodec,
  voteSignature: blsSignatureCodec,
  value: nullable(valueCodec),
  backings: list(backingCodec, LIMITS.signers),
  /** With the guard on: the highest certificate of the batch that the signer holds. */
  certificate: nullable(certificateCodec),
  signature: blsSignatureCodec,
})

/** TIMEOUTs for one ballot, signatures added up. */
const timeoutsCodec = object({ signers: bitmapCodec, signature: blsSignatureCodec })

const shares = { batchId: id, votes: list(voteSetCodec, LIMITS.signers), accepts: list(acceptSetCodec, LIMITS.signers) }

/** The messages that peers may send; signers send them too. */
const questions = {
  /** Asks for batches by id. */
  fetch: object({ ids: list(id, LIMITS.idsPerFetch) }),
  /**
   * Compares logs: the number of executed batches, a digest of their set, and the place from which
   * the receiver's log is asked for.
   */
  sync: object({ executed: uint(), digest: id, from: uint() }),
  /** Asks for the heads of key logs at these heights, or at the end of logs that are shorter. */
  'heads-request': object({ heights: heightsCodec }),
  /**
   * Asks which batches the receiver holds that the sender has not executed. `heights`: the keys
   * that matter, with the sender's heights. `reached`, if given: what the sender has executed on
   * all keys.
   */
  'news-request': object({ number: uint(), heights: heightsCodec, reached: nullable(reachedCodec) }),
  /** Asks which changes of the signers led to the present epoch. */
  'changes-request': object({}),
  /** Asks for the state of a signer, and for the ids in its log from a place on. */
  'state-request': object({ from: uint() }),
  /** Asks for a snapshot to begin from. */
  'snapshot-request': object({}),
  /** The same two questions about the lasting past, which signers know after a renewal too. */
  'lasting-state-request': object({ from: uint() }),
  'lasting-snapshot-request': object({}),
  /** Asks for a part of a snapshot, from this byte on. `snapshot`: the digest of its statement. */
  'part-request': object({ snapshot: id, at: uint() }),
}

/** A signer's signed statement about its state. */
const stateCodec = { ...stateFields, signature: linkSignatureCodec }

function variants(clusterId: Id) {
  const batch = encodedBatchCodec(clusterId)
  return {
    ...questions,
    /** Phase 1a, down: a batch, and the root's view as the reference. */
    propose: object({ batch, reference: viewCodec }),
    /**
     * Phase 1b, up: the votes of a subtree as one multi-signature, or null where there are none,
     * and the signers that put their vote off.
     */
    vote: object({ batchId: id, votes: nullable(voteSetCodec), postponed: bitmapCodec }),
    /** Phase 2, down, where votes disagree; in ballots above 0 to all. */
    order: object({ order: orderCodec }),
    /** Phase 3a, up: the accepts of a subtree, or null where all of it refuses. */
    accept: object({ batchId: id, ballot: ballotCodec, accepts: nullable(acceptSetCodec) }),
    /** Phases 2 and 3b, down; also the answer to questions about a committed batch. */
    certificate: object({ certificate: certificateCodec }),
    /**
     * Asks for the shares of a phase one by one, as they were received: where shares overlap, or a
     * sum of signatures is bad.
     */
    ask: object({ batchId: id, phase: oneOf(['vote', 'accept']), ballot: ballotCodec }),
    /** The answer to ASK: disjoint shares. */
    shares: object(shares),
    /** The sender saw no progress and wants this ballot. */
    timeout: object({ batchId: id, ballot: ballotCodec, signature: blsSignatureCodec }),
    /** A coordinator asks for promises. `timeouts` entitle it to. */
    prepare: object({
      batchId: id,
      ballot: ballotCodec,
      timeouts: timeoutsCodec,
      signature: linkSignatureCodec,
    }),
    promise: object({ batchId: id, ballot: ballotCodec, promise: promiseCodec }),
    /** The sender does not accept the order, which leaves out the batches that are backed here. */
    refuse: object({ batchId: id, ballot: ballotCodec, backings: list(backingCodec, 64) }),
    /** A slow round has begun. `round`: the coordinator's order by its digests, or its PREPARE. */
    notice: object({
      batchId: id,
      ballot: ballotCodec,
      /**
       * The sender's heights on the keys of the batch. What the receiver holds above them may be
       * news.
       */
      heights: allHeightsCodec,
      round: tagged({
        order: orderDigestsCodec,
        prepare: object({ timeouts: timeoutsCodec, signature: linkSignatureCodec }),
      }),
    }),
    /** Asks what contradicts certificates of these ranks: 0 is fast, b + 1 is ballot b. */
    inquire: object({ items: list(object({ batchId: id, rank: uint(MAX_BALLOT + 1) }), LIMITS.idsPerPage) }),
    /** Batches that are final for the sender, each with its value. */
    finals: object({ items: list(object({ batchId: id, valueDigest: id }), LIMITS.idsPerPage) }),
    /** Asks under which certificates the receiver has executed these batches. */
    'certified-request': object({ ids: list(id, LIMITS.idsPerFetch) }),
    /** The answer: the digest of each certificate; null where the batch is not executed. */
    certified: object({ items: list(object({ batchId: id, digest: nullable(id) }), LIMITS.idsPerFetch) }),
    /** A change of the signers is coming: the receiver holds its proposals back. */
    rest: object({}),
    /** Asks for batches of an initiator with sequence numbers in a range. */
    'fetch-sequence': object({ initiator: uint(LIMITS.signers), from: uint(), to: uint() }),
    /** The answer to FETCH and FETCH-SEQUENCE: a batch, with its certificate if it is committed. */
    have: object({ batch, certificate: nullable(certificateCodec) }),
    /**
     * A page of the sender's log of executed batches. Of the first `pruned` ones it has the ids
     * only.
     */
    page: object({ from: uint(2 ** 52), ids: list(id, LIMITS.idsPerPage), executed: uint(), pruned: uint() }),
    /** The answer to HEADS-REQUEST, without the keys that have no log. */
    heads: object({
      heads: mapOf(text(LIMITS.keyBytes, 1), object({ height: uint(2 ** 32 - 1), head: id }), LIMITS.keysPerBatch),
    }),
    /**
     * Compares whole logs: asks for the digest of all heads, without the batches that are not in
     * `reached`.
     */
    'logs-request': object({ reached: reachedCodec }),
    /** The answer, with what the sender has executed. Null: it is to be asked for single keys. */
    logs: object({ whole: nullable(object({ reached: reachedCodec, digest: id })) }),
    /**
     * The answer to the NEWS-REQUEST with this number. Where it would be more ids than fit, there
     * are none and `isAll` is false.
     */
    news: object({ number: uint(), ids: list(id, LIMITS.idsPerPage), isAll: bool }),
    /** The changes of the signers until now, in order. */
    changes: object({ changes: list(transactionCodec, LIMITS.changesTold) }),
    /** The state of the sender, and ids from its log from a place on. */
    state: object({ ...stateCodec, from: uint(), ids: list(id, LIMITS.idsPerState) }),
    /**
     * What the sender heard about contested batches. A receiver that holds a contradiction answers
     * with HALVES.
     */
    heard: object({ items: list(heardCodec, LIMITS.heardBatches) }),
    /** The answer to HEARD: the signed statements that contradict it. */
    halves: object({ items: list(signedPartCodec, LIMITS.halvesPerAnswer) }),
    /**
     * The sender has lost its records and asks for its own statements: about the batches in
     * `about`, those undecided at the receiver, and those that the receiver executed from place
     * `from` on.
     */
    recall: object({ epoch: epochCodec, question: uint(), from: uint(), about: list(id, LIMITS.idsPerPage) }),
    /**
     * A part of the answer to RECALL. `said`: batches, each with statements of the asker as signed
     * parts, and with the orders that these refer to. `batches`: how many there are in all parts.
     * `needs`: how many batches of the sender’s log the asker must know besides. `hasRecords`:
     * whether the sender still has its own records.
     */
    recalled: object({
      question: uint(),
      needs: uint(),
      batches: uint(),
      hasRecords: bool,
      said: list(
        object({
          batchId: id,
          halves: list(signedPartCodec, LIMITS.halvesPerAnswer),
          orders: list(orderCodec, LIMITS.halvesPerAnswer),
        }),
        LIMITS.idsPerPage,
      ),
    }),
    /** A proof of guilt, the first that the sender has against a signer. */
    proof: object({ evidence: evidenceCodec(clusterId) }),
    /** Offers a snapshot in parts: first the history, then the state of the state machine. */
    snapshot: object({
      ...stateCodec,
      pastBytes: uint(LIMITS.snapshotBytes),
      machineBytes: uint(LIMITS.snapshotBytes),
    }),
    /** A part of a snapshot; empty where the snapshot is not kept any more. */
    part: object({ snapshot: id, at: uint(), bytes: bytes({ max: LIMITS.partBytes }) }),
  }
}

export type Message = Decoded<ReturnType<typeof messageCodec>>
export type MessageOf<T extends Message['type']> = Extract<Message, { type: T }>
export type AcceptSet = Decoded<typeof acceptSetCodec>
export type PromiseOf = Decoded<typeof promiseCodec>

/** The codec of a cluster's messages: batch ids cover the clusterId. */
export function messageCodec(clusterId: Id) {
  return tagged(variants(clusterId))
}

/** The messages that are read from a peer. Others are dropped before they are decoded. */
export const questionCodec = tagged(questions)

/** Questions of peers about snapshots. The node answers them, for the core has no state machine. */
export type SnapshotQuestion = MessageOf<
  'state-request' | 'snapshot-request' | 'lasting-state-request' | 'lasting-snapshot-request' | 'part-request'
>

export function asksForSnapshot(message: Message): message is SnapshotQuestion {
  return /^(?:lasting-)?(?:state|snapshot)-request$|^part-request$/.test(message.type)
}

/** The batch that a message is about, if there is one. */
export function batchIdOf(message: Message): Id | undefined {
  if ('batch' in message) return message.batch.id
  if ('order' in message) return message.order.batchId
  if (message.type === 'certificate') return message.certificate.batchId
  return 'batchId' in message ? message.batchId : undefined
}

/** Reads a frame. Errors: `BAD_ENCODING`. */
export function decodeMessage<M extends Message>(codec: Codec<M>, frame: Uint8Array): M {
  return fromCbor(codec, frame, LIMITS.messageBytes)
}

export function encodeMessage(codec: Codec<Message>, message: Message): Uint8Array {
  return toCbor(codec, message)
}

/** The ACCEPT of one signer for an order. */
export function acceptOf(
  { clusterId, n }: Manifest,
  { batchId, ballot, value }: Order,
  signer: number,
  signature: Uint8Array,
): Message {
  const accepts = { ballot, valueDigest: valueDigest(clusterId, value), signers: bitmapOf(n, [signer]), signature }
  return { type: 'accept', batchId, ballot, accepts }
}
