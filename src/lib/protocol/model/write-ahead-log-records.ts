/**
 * Defines the records that hold a signer's durable state (protocol/durable-state.md, *A signer's
 * state*). Each record is durable before any message that depends on it is sent. Replaying the
 * records in order restores the signer's state.
 */
import type { Id } from '../../base/bytes.js'
import { peekType } from '../../base/cbor-object-codec.js'
import { CborReader } from '../../base/cbor-reader.js'
import {
  type Codec,
  type Decoded,
  fromCbor,
  id,
  object,
  tagged,
  toCbor,
  toCborTransient,
  uint,
} from '../../base/codec.js'
import { invariant } from '../../base/errors.js'
import { viewCodec } from './arrival-view.js'
import { certificateCodec, orderCodec } from './certificate.js'
import { closingCertificateCodec } from './epoch-closing-certificate.js'
import { lockCodec } from './lock.js'
import { LIMITS } from './protocol-limits.js'
import { ballotCodec, blsSignatureCodec } from './signed-statement-digests.js'
import { encodedBatchCodec } from './transaction.js'

/** Returns the record codec for a cluster. */
export function recordCodec(clusterId: Id) {
  return recordCodecWith(encodedBatchCodec(clusterId))
}

/** Returns a record codec that uses the given encoding for batches. */
export function recordCodecWith<B>(batch: Codec<B>) {
  return tagged({
    /**
     * The first arrival of a batch, which fixes its position in the arrival order. For this
     * signer's own batch, the record also reserves the sequence number.
     */
    batch: object({ batch }),
    /** This signer's vote on a batch. The signed arrival view never changes afterwards. */
    vote: object({ batchId: id, view: viewCodec, signature: blsSignatureCodec }),
    /**
     * An ORDER message (Paxos accept request) that this signer sent as coordinator. There is at
     * most one per batch and ballot.
     */
    order: object({ order: orderCodec }),
    /** An ORDER message (Paxos accept request) whose value this signer has accepted. */
    accept: object({ order: orderCodec }),
    /** A refused ORDER message that takes the place of this signer's last accept (NACK-5). */
    concede: object({ order: orderCodec }),
    /** With a lock round: an ORDER message that this signer has endorsed. */
    endorse: object({ order: orderCodec }),
    /** With a lock round: a lock whose value this signer has accepted. */
    'accept-lock': object({ batchId: id, lock: lockCodec }),
    promise: object({ batchId: id, ballot: ballotCodec }),
    /** A final certificate. For an executed batch, it replaces the earlier one (GUARD-35). */
    certificate: object({ certificate: certificateCodec }),
    /** A certificate that the synchrony guard has not yet made final. */
    lock: object({ certificate: certificateCodec }),
    /** The closing certificate of a committed fence. */
    closing: object({ closing: closingCertificateCodec }),
    /**
     * Records that the operator allowed this signer to sign again after it lost records. The signer
     * still signs nothing about the batches that were undecided when this record was written.
     */
    rejoin: object({}),
    /** The operator acknowledges that records are lost, and the recovery begins. */
    loss: object({}),
    /** The recovery is complete. The signer signs again from the next epoch on (LOSS-31). */
    recovered: object({}),
    /** After `loss`: the operator lets the signer resume within the epoch, at a risk (LOSS-35). */
    risk: object({}),
    /**
     * Records that the signer has recovered its earlier statements after losing its state, and may
     * sign again. `next` is the sequence number of its next batch. Some undecided batches may have
     * no recovered vote. The signer votes on such a batch only if a recovery ballot needs the vote.
     */
    return: object({ initiator: uint(LIMITS.signers), next: uint() }),
    /** The last executed reconfiguration has ended the epoch, and the next epoch starts. */
    epoch: object({}),
    /**
     * At a peer (a non-voting node): enough signers have reported the same log up to this batch, so
     * the peer delivered it to its state machine. At a signer: the log is settled up to this batch.
     */
    confirm: object({ batchId: id }),
    /**
     * Rolls back a log that diverged from the cluster's log. Only the first `stands` executed
     * batches remain valid. At a peer (a non-voting node), `stands` counts the batches delivered to
     * the state machine.
     */
    forget: object({ stands: uint() }),
  })
}

export type DurableRecord = Decoded<ReturnType<typeof recordCodec>>

/** A record that can cause batches to be executed: a final certificate or a closing certificate. */
export type ExecutingRecord = Extract<DurableRecord, { type: 'certificate' | 'closing' }>

/** A record that cannot cause batches to be executed. */
export type NonExecutingRecord = Exclude<DurableRecord, ExecutingRecord>

export function encodeRecord(codec: Codec<DurableRecord>, record: DurableRecord): Uint8Array {
  return checkRecordSize(toCbor(codec, record))
}

/**
 * Encodes records lazily into a shared buffer. Each result is valid only until the next record is
 * requested or anything else is encoded.
 */
export function* encodedRecords(codec: Codec<DurableRecord>, records: Iterable<DurableRecord>): Iterable<Uint8Array> {
  for (const record of records) yield checkRecordSize(toCborTransient(codec, record))
}

/** Asserts the size limit, because a store containing a larger record could not be read back. */
function checkRecordSize(encoded: Uint8Array): Uint8Array {
  invariant(encoded.length <= LIMITS.recordBytes, `a record of ${encoded.length} bytes`)
  return encoded
}

export function decodeRecord(codec: Codec<DurableRecord>, encoded: Uint8Array): DurableRecord {
  return fromCbor(codec, encoded, LIMITS.recordBytes, 'record')
}

/** Whether an encoded record is a rollback (`forget`) record. Decodes only the type field. */
export function isRollbackRecord(encoded: Uint8Array): boolean {
  return peekType(new CborReader(encoded)) === 'forget'
}
