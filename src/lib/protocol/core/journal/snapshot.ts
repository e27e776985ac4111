/**
 * Defines the data that replaces a signer's pruned records (protocol/snapshots.md): a summary of
 * each executed batch, and a snapshot of all other journal state at one point in the record log.
 */
import { concat, fromHex, type Id } from '../../../base/bytes.js'
import {
  bool,
  bytes,
  type Codec,
  type Decoded,
  fromCbor,
  id,
  list,
  mapOf,
  mapped,
  nullable,
  object,
  text,
  toCbor,
  uint,
} from '../../../base/codec.js'
import { viewCodec } from '../../model/arrival-view.js'
import { certificateCodec, orderCodec } from '../../model/certificate.js'
import { lockCodec } from '../../model/lock.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { ballotCodec, blsSignatureCodec } from '../../model/signed-statement-digests.js'
import { encodedBatchCodec, transactionCodec } from '../../model/transaction.js'
import { hasOutcome } from '../events-and-effects.js'
import type { OrderedBatch } from '../ordered-batch.js'
import type { Decision, KnownBatch } from './batch-state.js'
import { type EntrySummary, timeFieldsOf } from './execution-history-entries.js'

/** The maximum size of a snapshot that can be decoded, in bytes. */
const MAX_BYTES = 2 ** 31
const MAX_LIST_LENGTH = 2 ** 24

/** The summary of an executed batch that remains after pruning. */
export type ExecutedBatchSummary = EntrySummary & { type: 'batch' }

/** Builds the summary of a batch that was just executed. */
export function summarizeBatch(executed: OrderedBatch): ExecutedBatchSummary {
  const { batch, certificate, skipped } = executed
  const { id, initiator, keys } = batch
  const first = batch.txIds.filter((_, index) => hasOutcome(skipped.get(index)))
  const transactions = { txIds: fromHex(first.join('')) }
  return {
    type: 'batch',
    id,
    initiator,
    isFast: certificate.type === 'fast',
    keys,
    transactions,
    ...timeFieldsOf(executed),
  }
}

/** The journal's state at one point in the record log, excluding the execution history. */
export type Snapshot = Decoded<ReturnType<typeof snapshotCodec>> & {
  /**
   * Whether the signer knows everything that it has signed in the snapshot's epoch, even if its
   * history came from state sync.
   */
  isIntact?: true
}

/** The byte (CBOR `true`) that precedes an encoded snapshot with the field `isIntact`. */
const INTACT = 0xf5

/** Returns the initial journal snapshot of a node that has completed state sync. */
export function snapshotAfterStateSync(begun: Pick<Snapshot, 'records' | 'executed' | 'changes'>): Snapshot {
  return { ...begun, hasRejoined: false, sequences: [], open: [], heads: undefined }
}

/**
 * Encodes a batch's decision as its certificate alone, without the decided value. Decoding inserts
 * an empty placeholder for the value. The journal derives the real value from the certificate once
 * the logs of executed batches are restored.
 */
const decisionCodec: Codec<Decision> = mapped(
  certificateCodec,
  (certificate) => ({ certificate, value: { base: new Map(), predecessors: [], tallies: null } }),
  ({ certificate }) => certificate,
)

const latestHeadsCodec = object({
  executed: uint(),
  keys: list(text(LIMITS.keyBytes, 1), MAX_LIST_LENGTH),
  heights: list(uint(), MAX_LIST_LENGTH),
  heads: bytes({ max: MAX_BYTES }),
})

/** Encodes an optional value, using null for undefined. */
function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return mapped(
    nullable(codec),
    (value) => value ?? undefined,
    (value) => value ?? null,
  )
}

export function knownBatchCodec(clusterId: Id): Codec<KnownBatch> {
  return mapped(
    object(
      {
        batch: encodedBatchCodec(clusterId),
        // The conflicting batches that this signer had received before this batch arrived. Unlike a
        // signed vote, this local list is not subject to the protocol's limits on keys and batch ids.
        frozen: object({
          heights: mapOf(text(LIMITS.keyBytes, 1), uint(), MAX_LIST_LENGTH),
          pending: list(id, MAX_LIST_LENGTH),
        }),
        vote: optional(object({ view: viewCodec, signature: blsSignatureCodec })),
        accepted: optional(orderCodec),
        promised: ballotCodec,
        orders: list(orderCodec, MAX_LIST_LENGTH),
        lock: optional(decisionCodec),
        committed: optional(decisionCodec),
        isForgotten: bool,
        records: optional(list(uint(), MAX_LIST_LENGTH)),
      },
      {
        isConceded: bool,
        superseded: list(orderCodec, MAX_LIST_LENGTH),
        endorsed: list(orderCodec, MAX_LIST_LENGTH),
        acceptedLock: lockCodec,
      },
    ),
    ({ orders, lock, ...known }) => ({
      ...known,
      provisional: lock,
      orders: new Map(orders.map((order) => [order.ballot, order])),
    }),
    ({ provisional, ...known }) => ({
      ...known,
      lock: provisional,
      orders: [...known.orders.values()],
      isForgotten: known.isForgotten ?? false,
    }),
  )
}

function snapshotCodec(clusterId: Id) {
  const fields = {
    /** The number of records that this snapshot covers. */
    records: uint(),
    /**
     * The number of executed batches, which is the length of the history that goes with the
     * snapshot.
     */
    executed: uint(),
    hasRejoined: bool,
    /** All reconfigurations executed before the snapshot. */
    changes: list(object({ batchId: id, transaction: transactionCodec }), MAX_LIST_LENGTH),
    /**
     * Each root signer's next sequence number in each epoch. The field `place` identifies the epoch
     * and the root signer. If it has a third number, no batch from there up to `next` has arrived.
     */
    sequences: list(object({ place: text(32, 3), next: uint() }), MAX_LIST_LENGTH),
    /** The unexecuted batches, in arrival order. */
    open: list(knownBatchCodec(clusterId), MAX_LIST_LENGTH),
    /**
     * The latest hash of each dependency key's log, so that a restart need not recompute the hash
     * chains. Absent if the hashes are stored separately or there are too many keys.
     */
    heads: optional(latestHeadsCodec),
  }
  return object(fields, {
    /** Present while the signer counts as Byzantine, which it does before this epoch (LOSS-36). */
    firstSafeEpoch: uint(),
  })
}

export function encodeSnapshot(clusterId: Id, snapshot: Snapshot): Uint8Array {
  const encoded = toCbor(snapshotCodec(clusterId), snapshot)
  return snapshot.isIntact ? concat(Uint8Array.of(INTACT), encoded) : encoded
}

/** Decodes a journal snapshot. Throws `BAD_ENCODING` if it is malformed. */
export function decodeSnapshot(clusterId: Id, encoded: Uint8Array): Snapshot {
  const isIntact = encoded[0] === INTACT
  const snapshot = fromCbor(snapshotCodec(clusterId), encoded.subarray(Number(isIntact)), MAX_BYTES, 'snapshot')
  return isIntact ? { ...snapshot, isIntact } : snapshot
}
