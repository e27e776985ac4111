/**
 * The data that replaces a signer's pruned records (protocol/snapshots.md): an outline of each
 * executed batch, and a snapshot of everything else at one point of the records.
 * `memory/pruning.ts` decides when a snapshot is made.
 */
import { fromHex, type Id } from '../../base/bytes.js'
import {
  bool,
  bytes,
  type Codec,
  type Decoded,
  fromCbor,
  id,
  list,
  mapped,
  nullable,
  object,
  text,
  toCbor,
  uint,
} from '../../base/codec.js'
import { certificateCodec, orderCodec } from '../model/certificate.js'
import { LIMITS } from '../model/limits.js'
import { ballotCodec, blsSignatureCodec } from '../model/statement.js'
import { encodedBatchCodec, transactionCodec } from '../model/transaction.js'
import { allHeightsCodec, viewCodec } from '../model/view.js'
import type { ExecutedBatch } from '../steppable.js'
import type { PastOutline } from './history-entries.js'
import type { Decision, KnownBatch } from './known-batch.js'

/** Most bytes of a snapshot that are read. */
const MAX_BYTES = 2 ** 31
const MAX_OPEN = 2 ** 24

/** The outline of an executed batch. */
export type PastBatch = PastOutline & { type: 'batch' }

/** The outline of a batch that was just executed. */
export function pastBatchOf({ batch, certificate, skipped }: ExecutedBatch): PastBatch {
  const { id, initiator, keys } = batch
  const first = batch.txIds.filter((_, index) => skipped.get(index) !== 'duplicate')
  const transactions = { txIds: fromHex(first.join('')) }
  return { type: 'batch', id, initiator, isFast: certificate.type === 'fast', keys, transactions }
}

/** The journal at one point of its records, without its history. */
export type Snapshot = Decoded<ReturnType<typeof snapshotCodec>>

/** A journal that begins from another signer's snapshot. */
export function begunJournal(begun: Pick<Snapshot, 'records' | 'executed' | 'changes'>): Snapshot {
  return { ...begun, hasRejoined: false, sequences: [], open: [], heads: undefined }
}

/**
 * A certificate alone. The journal reads the value from it once it has its logs; until then an
 * empty one stands there.
 */
const decisionCodec: Codec<Decision> = mapped(
  certificateCodec,
  (certificate) => ({ certificate, value: { base: new Map(), predecessors: [], tallies: null } }),
  ({ certificate }) => certificate,
)

const latestHeadsCodec = object({
  executed: uint(),
  keys: list(text(LIMITS.keyBytes, 1), MAX_OPEN),
  heights: list(uint(), MAX_OPEN),
  heads: bytes({ max: MAX_BYTES }),
})

/** What may be absent; null in the encoding. */
function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return mapped(
    nullable(codec),
    (value) => value ?? undefined,
    (value) => value ?? null,
  )
}

function snapshotCodec(clusterId: Id) {
  const open: Codec<KnownBatch> = mapped(
    object({
      batch: encodedBatchCodec(clusterId),
      // Unlike a signed view, a frozen one may list any number of ids.
      frozen: object({ heights: allHeightsCodec, pending: list(id, MAX_OPEN) }),
      vote: optional(object({ view: viewCodec, signature: blsSignatureCodec })),
      accepted: optional(orderCodec),
      promised: ballotCodec,
      orders: list(orderCodec, MAX_OPEN),
      lock: optional(decisionCodec),
      committed: optional(decisionCodec),
      isForgotten: bool,
      records: optional(list(uint(), MAX_OPEN)),
    }),
    ({ orders, ...known }) => ({ ...known, orders: new Map(orders.map((order) => [order.ballot, order])) }),
    (known) => ({ ...known, orders: [...known.orders.values()], isForgotten: known.isForgotten ?? false }),
  )
  return object({
    /** How many records led here. */
    records: uint(),
    /** How many batches were executed by then: the history that belongs to the snapshot. */
    executed: uint(),
    hasRejoined: bool,
    /** The changes of the signers until then. */
    changes: list(object({ batchId: id, transaction: transactionCodec }), MAX_OPEN),
    /** The next sequence number of each initiator, by epoch and initiator. */
    sequences: list(object({ place: text(32, 3), next: uint() }), MAX_OPEN),
    /** Batches that are not executed, in the order of arrival. */
    open: list(open, MAX_OPEN),
    /**
     * The latest heads, so that they need not be worked out again after a restart. Absent if they
     * are stored elsewhere, or too many.
     */
    heads: optional(latestHeadsCodec),
  })
}

export function encodeSnapshot(clusterId: Id, snapshot: Snapshot): Uint8Array {
  return toCbor(snapshotCodec(clusterId), snapshot)
}

/** Decodes a snapshot. Errors: `BAD_ENCODING`. */
export function decodeSnapshot(clusterId: Id, encoded: Uint8Array): Snapshot {
  return fromCbor(snapshotCodec(clusterId), encoded, MAX_BYTES, 'snapshot')
}
