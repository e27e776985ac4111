/** Verifies a proof file against the genesis manifest (reference/proof-verifier.md). */
import { setBitsOf } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import { fromHex, fromUtf8, type Id } from '../../base/bytes.js'
import { canonicalJson, type Json } from '../../base/canonical-json.js'
import { fromJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { entryHash } from '../../base/hash.js'
import { parseJson } from '../../base/json-depth.js'
import { recordedTimeOf } from '../../base/timed-receipt.js'
import type { Manifest } from '../model/manifest.js'
import { followChain } from '../model/reconfiguration-chain.js'
import { transactionId, unsignedTransactionCodec } from '../model/transaction.js'
import { checkDisclosures, type ProvedSealedValue } from './disclosed-values.js'
import type { Fact } from './facts.js'
import { resultThreshold, validateProof } from './proof.js'
import type { ProofFile, ReceiptClaim, ValuesClaim } from './proof-file.js'

/** What a valid proof file proves about a transaction. */
export interface ProvedReceipt {
  type: 'receipt'
  txId: Id
  /** The transaction in JSON form, without its signature. */
  transaction: ReceiptClaim['transaction']
  batchId: Id
  /** The epoch in which the batch was executed. */
  batchEpoch: number
  index: number
  /** The height of the batch on each of the transaction's keys. */
  position: Record<string, number>
  /** Null for a transaction without keys: its proof shows only that the batch contains it. */
  receipt: Json
  /**
   * The time that `musig-paxos/app` has written into the receipt of an operation with an id, in Unix
   * milliseconds. For a repeat, it is the time of the first execution. Rely on it only if you know that the
   * application uses that library, because other code can write any time in the same form.
   */
  timeMs?: number
}

/** What a valid proof file proves about keys. It does not prove that a value is the latest. */
export interface ProvedValues {
  type: 'values'
  /** `value` is null if the key had no value. */
  values: { key: string; epoch: number; height: number; value: Json }[]
  /** The sealed values of these rows that the file discloses, if any. */
  sealed?: ProvedSealedValue[]
}

/** Who vouches for the content of a valid proof file. */
export interface ProofSigners {
  clusterId: Id
  /** The epoch in which the signers signed. */
  epoch: number
  /** The indexes of these signers in the manifest of that epoch. */
  signers: number[]
  /** The number of signers in that epoch, and how many of them a proof needs. */
  n: number
  needed: number
  /** The number of approved steps that lead from the genesis manifest to that epoch. */
  reconfigurations: number
}

/** The result of verifying a proof file. An invalid file's claims are left out. */
export type ProofVerdict =
  | { valid: false; reason: string }
  | ({ valid: true } & ProofSigners & (ProvedReceipt | ProvedValues))

/**
 * Verifies a file from `readProofFile`. The caller must have verified the manifest's proofs of
 * possession. Throws `BAD_INPUT` if the manifest is not a genesis manifest.
 */
export function verifyProofFile(crypto: Crypto, genesis: Manifest, file: ProofFile): ProofVerdict {
  if (genesis.epoch !== 0)
    throw new MusigError(
      'BAD_INPUT',
      `the manifest is of epoch ${genesis.epoch}; give the genesis manifest (epoch 0), from which the proof derives later ones`,
    )
  try {
    return { valid: true, ...provedBy(crypto, genesis, file) }
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return { valid: false, reason: error.message }
    throw error
  }
}

function provedBy(crypto: Crypto, genesis: Manifest, file: ProofFile): ProofSigners & (ProvedReceipt | ProvedValues) {
  const { clusterId, proof, reconfigurations } = file
  if (clusterId !== genesis.clusterId) fail('the proof belongs to a different cluster than the manifest')
  const manifest = followChain(crypto, genesis, reconfigurations, proof.epoch)
  const problem = validateProof(crypto.bls, manifest, proof, factsOfProofFile(file))
  if (problem !== undefined) fail(`the proof does not cover what the file states, because ${problem}`)
  return {
    ...(file.type === 'receipt' ? provedReceipt(file) : provedValues(file)),
    clusterId,
    epoch: proof.epoch,
    signers: setBitsOf(fromHex(proof.signers)),
    n: manifest.n,
    needed: resultThreshold(manifest),
    reconfigurations: reconfigurations.length,
  }
}

/** Returns the facts that a file states. Throws `CHECK_FAILED` if its receipt is not JSON. */
export function factsOfProofFile(file: ProofFile): Fact[] {
  if (file.type === 'values')
    return file.values.map(({ text, ...at }) => ({ type: 'value', ...at, valueHash: text && entryHash(at.key, text) }))
  const { batchId, epoch, initiator, sequence, receipts } = file.batch
  return [{ type: 'batch', batchId, epoch, rootSigner: initiator, sequence, receipts }, receiptFactOf(file)]
}

type ReceiptFile = ProofFile & ReceiptClaim

function receiptFactOf({ clusterId, transaction, batch, index, position, receipt }: ReceiptFile) {
  const txId = transactionId(clusterId, { ...fromJson(unsignedTransactionCodec, transaction), signature: null })
  return { type: 'receipt', txId, batchId: batch.batchId, index, position, receipt: parse(receipt) } as const
}

function provedReceipt(file: ReceiptFile): ProvedReceipt {
  const fact = receiptFactOf(file)
  const canonical = fact.receipt === null ? null : canonicalJson(fact.receipt)
  if (file.receipt !== canonical) fail('the receipt is not canonical JSON')
  const timeMs = recordedTimeOf(payloadAsJson(file.transaction.payload), fact.receipt)
  return {
    ...fact,
    batchEpoch: file.batch.epoch,
    transaction: file.transaction,
    ...(timeMs !== undefined && { timeMs }),
  }
}

function payloadAsJson(hex: string): unknown {
  try {
    return parseJson(fromUtf8(fromHex(hex)) ?? '')
  } catch {
    return undefined
  }
}

function provedValues({ values, sealed }: ValuesClaim): ProvedValues {
  if (new Set(values.map(({ key }) => key)).size < values.length) fail('the file lists a key twice')
  const rows = values.map(({ text, ...at }) => ({ ...at, value: parse(text) }))
  return { type: 'values', values: rows, ...(sealed && { sealed: checkDisclosures(rows, sealed) }) }
}

function parse(text: string | null): Json {
  try {
    return text === null ? null : (parseJson(text) as Json)
  } catch {
    return fail('a receipt or a value is not JSON')
  }
}

function fail(reason: string): never {
  throw new MusigError('CHECK_FAILED', reason)
}
