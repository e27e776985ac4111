/**
 * Verifies an order file against the genesis manifest, and derives the order of its transactions
 * from the signed arrival reports (reference/files.md, *Order files*).
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Id, toHex } from '../../base/bytes.js'
import { toJson } from '../../base/codec.js'
import { MusigError, present } from '../../base/errors.js'
import { SeenReports } from '../../protocol/core/evidence/seen-reports.js'
import type { ReportObserver } from '../../protocol/model/arrival-report.js'
import { evidenceCodec } from '../../protocol/model/evidence.js'
import {
  fairOrderOf,
  fairThresholdsOf,
  reportsOf,
  validateFairOrder,
  watermarkOf,
} from '../../protocol/model/fair-order.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import {
  assertFairOrder,
  type CertifiedBatch,
  type DecodedOrderFile,
  ORDER_FILE_LIMITS,
} from '../../protocol/model/order-file.js'
import { followChain } from '../../protocol/model/reconfiguration-chain.js'
import { checkOrderOfBatches, type OrderDoubt } from './order-check.js'
import { verifyCertificate } from './verify-certificate.js'

/** A transaction at its place in the derived order. */
export interface OrderedTransaction {
  txId: Id
  /** The time at which a majority had the transaction, in Unix microseconds. */
  majorityTimeUs: number
  /** The signer that completed the majority. It breaks ties. */
  signer: number
  /** The earlier batch of the file that has this transaction too, if there is one. */
  duplicateOf: Id | null
}

/** A batch whose transactions follow from its arrival reports. */
export interface OrderedBatch {
  batchId: Id
  /** Signers are numbered as in the manifest of this epoch. */
  epoch: number
  rootSigner: number
  /** The signers whose reports the batch carries. */
  reporters: number[]
  /** The time up to which a quorum has reported, in Unix microseconds. */
  watermarkUs: number
  transactions: OrderedTransaction[]
  /** Describes a check of the certificate that was skipped because it needs the history. */
  note?: string
}

/** Two reports of one signer with one number. `document` is an evidence file. */
export interface ReportEvidence {
  signer: number
  /** The signer's name in the manifest, and its public key in hex. */
  name: string
  publicKey: string
  epoch: number
  document: object
}

/** What a valid order file proves, and what it leaves open. */
export interface ProvedOrder {
  clusterId: Id
  batches: OrderedBatch[]
  doubts: OrderDoubt[]
  /** At most one proof for each signer and epoch. */
  evidence: ReportEvidence[]
}

/** The result of verifying an order file. `batchId` is the batch with the first violation. */
export type OrderVerdict = { valid: false; reason: string; batchId: Id | null } | ({ valid: true } & ProvedOrder)

class Violation extends MusigError {
  constructor(
    reason: string,
    readonly batchId: Id | null = null,
  ) {
    super('CHECK_FAILED', reason)
  }
}

/**
 * Verifies a file from `readOrderFile`. The caller must have verified the manifest's proofs of
 * possession. Throws `BAD_INPUT` unless it is the genesis manifest of a cluster with fair order.
 */
export function verifyOrderFile(crypto: Crypto, genesis: Manifest, file: DecodedOrderFile): OrderVerdict {
  if (genesis.epoch !== 0)
    throw new MusigError(
      'BAD_INPUT',
      `the manifest is of epoch ${genesis.epoch}; give the genesis manifest (epoch 0), from which the file derives later ones`,
    )
  assertFairOrder(genesis)
  try {
    return { valid: true, ...provedBy(crypto, genesis, file) }
  } catch (error) {
    if (!(error instanceof MusigError) || error.code === 'INTERNAL') throw error
    return { valid: false, reason: error.message, batchId: error instanceof Violation ? error.batchId : null }
  }
}

function provedBy(crypto: Crypto, genesis: Manifest, { clusterId, epochs }: DecodedOrderFile): ProvedOrder {
  if (clusterId !== genesis.clusterId) throw new Violation('the file belongs to a different cluster than the manifest')
  const proved: ProvedOrder = { clusterId, batches: [], doubts: [], evidence: [] }
  let manifest = genesis
  for (const [i, { epoch, reconfigurations, batches }] of epochs.entries()) {
    if (i > 0 && epoch <= manifest.epoch) throw new Violation(`epoch ${epoch} is listed after epoch ${manifest.epoch}`)
    manifest = followChain(crypto, manifest, reconfigurations, epoch)
    const chain = epochs.slice(0, i + 1).flatMap((one) => one.reconfigurations)
    const observe = evidenceCollector(manifest, chain, proved.evidence)
    for (const certified of batches) {
      const { id } = certified.batch
      if (proved.batches.some(({ batchId }) => batchId === id))
        throw new Violation('the file lists the batch twice', id)
      proved.batches.push(verifyBatch(crypto, manifest, certified, observe))
    }
    const { doubts, reversed } = checkOrderOfBatches(batches, manifest.fastQuorum)
    if (reversed)
      throw new Violation(
        `the file lists it after batch ${reversed[0]}, but their certificates put it first`,
        reversed[1],
      )
    proved.doubts = proved.doubts.concat(doubts)
  }
  markDuplicates(proved.batches)
  return proved
}

function verifyBatch(
  crypto: Crypto,
  manifest: Manifest,
  { batch, certificate }: CertifiedBatch,
  observe: ReportObserver,
): OrderedBatch {
  const { id: batchId, epoch, initiator: rootSigner, txIds } = batch
  if (epoch !== manifest.epoch)
    throw new Violation(`it is of epoch ${epoch}, but listed under epoch ${manifest.epoch}`, batchId)
  const { reason, note } = verifyCertificate(crypto, manifest, {
    certificate,
    claims: {},
    batch: batch.bytes,
    value: undefined,
  })
  if (reason !== undefined)
    throw new Violation(`its certificate does not prove that it was decided: ${reason}`, batchId)
  const thresholds = fairThresholdsOf(manifest)
  const problem = validateFairOrder(crypto.ed25519, manifest, batch, thresholds, observe)
  if (problem !== undefined)
    throw new Violation(`it was decided, but breaks the rule of fair order: ${problem}`, batchId)
  const reports = reportsOf(batch)
  if (!reports) throw new Violation('it is a reconfiguration, which an order file does not list as a batch', batchId)
  return {
    batchId,
    epoch,
    rootSigner,
    reporters: reports.map(({ signer }) => signer),
    watermarkUs: watermarkOf(reports, thresholds),
    transactions: fairOrderOf(reports, thresholds)
      .slice(0, txIds.length)
      .map(({ txId, timeUs, signer }) => ({ txId, majorityTimeUs: timeUs, signer, duplicateOf: null })),
    ...(note !== undefined && { note }),
  }
}

/**
 * Returns an observer of one epoch's reports that adds the contradictions among them to `found`.
 */
function evidenceCollector(
  { clusterId, epoch, signers }: Manifest,
  reconfigurations: unknown[],
  found: ReportEvidence[],
): ReportObserver {
  const seen = new SeenReports(ORDER_FILE_LIMITS.batches)
  return (statement, signature) => {
    const evidence = seen.add(statement, signature)
    if (!evidence || found.some((one) => one.signer === evidence.signer && one.epoch === epoch)) return
    const document = {
      schema: 1,
      clusterId,
      epoch,
      ...(epoch > 0 && { reconfigurations }),
      evidence: toJson(evidenceCodec(clusterId), evidence),
    }
    const { name, publicKey } = present(signers[evidence.signer], 'the signer of a report')
    found.push({ signer: evidence.signer, name, publicKey: toHex(publicKey), epoch, document })
  }
}

function markDuplicates(batches: readonly OrderedBatch[]): void {
  const firstBatches = new Map<Id, Id>()
  for (const { batchId, transactions } of batches)
    for (const transaction of transactions) {
      transaction.duplicateOf = firstBatches.get(transaction.txId) ?? null
      if (transaction.duplicateOf === null) firstBatches.set(transaction.txId, batchId)
    }
}
