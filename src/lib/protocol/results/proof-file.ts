/**
 * Defines the proof file, which proves a receipt or the values of keys to anyone who has the
 * genesis manifest (reference/proof-verifier.md). A signature covers every field, or its digest.
 */
import type { Id } from '../../base/bytes.js'
import {
  bytes,
  fromJson,
  id,
  list,
  mapOf,
  nullable,
  object,
  quoted,
  skippedValue,
  tagged,
  text,
  uint,
} from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { jsonText } from '../../base/sanitize-output.js'
import { DISCLOSURE_LIMITS } from '../../base/sealed-envelope.js'
import { LIMITS } from '../model/protocol-limits.js'
import { epochCodec } from '../model/signed-statement-digests.js'
import { unsignedTransactionCodec } from '../model/transaction.js'
import type { Disclosure } from './disclosed-values.js'
import { type Proof, readProof } from './proof.js'

const SCHEMA = 1
/** The most values in one file. */
const MAX_VALUES = 1024
/** The longest receipt or value, in bytes. No state machine can produce a longer one. */
const MAX_TEXT_BYTES = 4 * 1024 * 1024

/** The value that a key had while a number of batches had been executed on it. */
export interface ProvedValue {
  key: string
  epoch: number
  height: number
  /** The value as canonical JSON, or null if the key had no value. */
  text: string | null
}

/** What a proof file states about a transaction, in JSON form. */
export interface ReceiptClaim {
  type: 'receipt'
  /** The fields that the transaction's id covers: all except `signature`. */
  transaction: { deps: string[]; payload: string; client: string | null; nonce: string; expiry: number | null }
  /** `initiator` is the root signer, and `receipts` the number of the batch's receipt facts. */
  batch: { batchId: Id; epoch: number; initiator: number; sequence: number; receipts: number }
  index: number
  position: Record<string, number>
  /** The receipt as canonical JSON. Null for a transaction without keys. */
  receipt: string | null
}

/** What a proof file states about keys. */
export interface ValuesClaim {
  type: 'values'
  values: ProvedValue[]
  /** Sealed values of these rows, if `disclose` has added any. */
  sealed?: Disclosure[]
}

/** The content of a proof file. Nothing in it can be relied on before `verifyProof` accepts it. */
export type ProofFile = (ReceiptClaim | ValuesClaim) & {
  schema: 1
  clusterId: Id
  proof: Proof
  /** The chain of reconfigurations from the genesis manifest to the epoch of `proof`. */
  reconfigurations: unknown[]
}

const keyCodec = text(LIMITS.keyBytes, 1)
const textCodec = nullable(text(MAX_TEXT_BYTES, 1))
const disclosureCodec = object({ reference: text(128, 1), envelope: bytes({ max: DISCLOSURE_LIMITS.bytes }) })
const commonFields = {
  schema: uint(SCHEMA),
  clusterId: id,
  proof: skippedValue,
  reconfigurations: list(skippedValue, LIMITS.changesTold),
}
const fileCodec = tagged({
  receipt: object({
    ...commonFields,
    transaction: unsignedTransactionCodec,
    batch: object({ batchId: id, epoch: epochCodec, initiator: uint(), sequence: uint(), receipts: uint() }),
    index: uint(),
    position: mapOf(keyCodec, uint(), LIMITS.keysPerTransaction),
    receipt: textCodec,
  }),
  values: object(
    {
      ...commonFields,
      values: list(object({ key: keyCodec, epoch: epochCodec, height: uint(), text: textCodec }), MAX_VALUES),
    },
    { sealed: list(disclosureCodec, DISCLOSURE_LIMITS.values) },
  ),
})

/**
 * Checks the form of a proof file, without verifying it. `what` names the file in errors. Throws
 * `BAD_INPUT` if the document is something else, and `BAD_ENCODING` with the path of a bad field.
 */
export function readProofFile(json: unknown, what: string): ProofFile {
  if (typeof json !== 'object' || json === null || !('proof' in json) || !('schema' in json))
    throw new MusigError(
      'BAD_INPUT',
      `${what} is not a proof file; write one with musig tx show ID --proof FILE or musig query PATH --proof FILE`,
    )
  if (json.schema !== SCHEMA)
    throw new MusigError(
      'BAD_INPUT',
      `${what}: schema ${quoted(json.schema)} is not supported; this version reads schema ${SCHEMA}`,
    )
  fromJson(fileCodec, json, what)
  readProof(json.proof, `${what}.proof`)
  return json as ProofFile
}

/** Assembles a proof file from parts that nobody has checked yet. */
export function makeProofFile(clusterId: Id, claim: object, proof: unknown, reconfigurations: unknown): unknown {
  return { schema: SCHEMA, clusterId, ...claim, proof, reconfigurations }
}

/** Returns the text of a proof file, with one line for each field, because the tree is deep. */
export function proofFileText(file: ProofFile): string {
  const lines = Object.entries(file).map(([name, value]) => `"${name}":${jsonText(value)}`)
  return `{\n${lines.join(',\n')}\n}\n`
}
