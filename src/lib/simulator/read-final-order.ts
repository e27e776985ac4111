/**
 * Reports the order that a run produced: the batches executed by the most advanced honest signer,
 * their certificates, and the resulting digests of the order and the state.
 */
import type { Id } from '../base/bytes.js'
import { toCbor } from '../base/codec.js'
import { sha256Id } from '../base/hash.js'
import { type Certificate, certificateCodec } from '../protocol/model/certificate.js'
import type { History } from './history-of-simulated-run.js'

/** One executed batch in the order of a run. */
export interface OrderedBatch {
  batchId: Id
  transactions: Id[]
  /** The batch's height in the log of each of its keys. */
  heights: Record<string, number>
  /** Whether the votes alone decided the batch (`fast`) or a ballot did (`slow`). */
  decided: Certificate['type']
  ballot: number | null
  /** The digest of the certificate’s bytes. */
  certificate: Id
}

/** The executed batches of one signer, with the resulting digests. */
export interface FinalOrder {
  /** The signer that executed these batches. */
  signer: number
  batches: OrderedBatch[]
  /**
   * Signers have equal order digests exactly if all their key logs are equal, and equal machine
   * digests exactly if their states are equal.
   */
  orderDigest: Id | null
  machineDigest: Id | null
}

/**
 * Returns the order of the honest signer that executed the most batches (the lowest index on a
 * tie).
 */
export function finalOrder({ signers, batches }: Pick<History, 'signers' | 'batches'>): FinalOrder {
  const furthest = signers.reduce(
    (best, one) => (one.executed.length > best.executed.length ? one : best),
    signers[0] ?? NO_SIGNER,
  )
  const last = furthest.executed.at(-1)
  return {
    signer: furthest.signer,
    batches: furthest.executed.map(({ batchId, heights, certificate }) => ({
      batchId,
      transactions: batches.get(batchId)?.transactions ?? [],
      heights: Object.fromEntries(heights),
      decided: certificate.type,
      ballot: certificate.type === 'fast' ? null : certificate.ballot,
      certificate: sha256Id(toCbor(certificateCodec, certificate)),
    })),
    orderDigest: last?.orderDigest ?? null,
    machineDigest: last?.machineDigest ?? null,
  }
}

const NO_SIGNER: Pick<History['signers'][number], 'signer' | 'executed'> = { signer: -1, executed: [] }
