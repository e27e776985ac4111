/**
 * Defines the order file: a range of executed batches of a cluster with fair order, with all that
 * is needed to verify them against the genesis manifest (reference/files.md, *Order files*).
 */
import type { Id } from '../../base/bytes.js'
import {
  type Codec,
  checked,
  fromJson,
  id,
  list,
  object,
  quoted,
  rejectValue,
  skippedValue,
  uint,
} from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { type Certificate, certificateCodec } from './certificate.js'
import type { Manifest } from './manifest.js'
import { LIMITS } from './protocol-limits.js'
import { epochCodec } from './signed-statement-digests.js'
import { type Batch, encodedBatchCodec } from './transaction.js'

const SCHEMA = 1
/** The most batches in one file, and its greatest size as JSON. */
export const ORDER_FILE_LIMITS = { batches: 1000, bytes: 64 * 1024 * 1024 } as const
/** The number of batches in a range that has neither a length nor two ends. */
export const DEFAULT_RANGE_BATCHES = 20

/** The content of an order file. Nothing in it can be relied on before `verifyOrder` accepts it. */
export interface OrderFile {
  schema: 1
  clusterId: Id
  /** The epochs that have batches in the range, in ascending order. */
  epochs: {
    epoch: number
    /** The chain of reconfigurations from the previous listed epoch, or else from epoch 0. */
    reconfigurations: unknown[]
    /** The encoded batches in hex and their certificates, in one node's execution order. */
    batches: { batch: string; certificate: unknown }[]
  }[]
}

/** A batch with the certificate that is said to decide it. */
export interface CertifiedBatch {
  batch: Batch
  certificate: Certificate
}

/** An order file whose batches and certificates are decoded. */
export interface DecodedOrderFile {
  clusterId: Id
  epochs: { epoch: number; reconfigurations: unknown; batches: CertifiedBatch[] }[]
}

/**
 * Decodes an order file, without verifying it. `what` names the file in errors. Throws `BAD_INPUT`
 * if the document is something else, and `BAD_ENCODING` with the path of a bad field.
 */
export function readOrderFile(json: unknown, what: string): DecodedOrderFile {
  if (typeof json !== 'object' || json === null || !('epochs' in json && 'schema' in json && 'clusterId' in json))
    throw new MusigError('BAD_INPUT', `${what} is not an order file; write one with musig tx export FILE`)
  if (json.schema !== SCHEMA)
    throw new MusigError(
      'BAD_INPUT',
      `${what}: schema ${quoted(json.schema)} is not supported; this version reads schema ${SCHEMA}`,
    )
  const clusterId = fromJson(id, json.clusterId, `${what}.clusterId`)
  let count = 0
  const entry = checked(object({ batch: encodedBatchCodec(clusterId), certificate: certificateCodec }), () => {
    if (++count > ORDER_FILE_LIMITS.batches) rejectValue(what, `more than ${ORDER_FILE_LIMITS.batches} batches`)
  })
  const epoch = object({
    epoch: epochCodec,
    reconfigurations: list(skippedValue, LIMITS.changesTold),
    batches: nonEmptyList(entry),
  })
  const { epochs } = fromJson(object({ schema: uint(SCHEMA), clusterId: id, epochs: nonEmptyList(epoch) }), json, what)
  const chains = (json as OrderFile).epochs.map(({ reconfigurations }) => reconfigurations)
  return { clusterId, epochs: epochs.map((one, i) => ({ ...one, reconfigurations: chains[i] })) }
}

function nonEmptyList<T>(codec: Codec<T>): Codec<T[]> {
  return checked(
    list(codec, ORDER_FILE_LIMITS.batches),
    (items, path) => items.length > 0 || rejectValue(path, 'empty'),
  )
}

/** Throws `BAD_INPUT` unless the cluster has fair order. */
export function assertFairOrder({ name, order }: Manifest): void {
  if (order !== 'fair')
    throw new MusigError(
      'BAD_INPUT',
      `the cluster “${name}” was not created with --order fair, so its batches have no arrival reports; to verify one batch, use musig tx show ID --certificate FILE and musig verify cert FILE`,
    )
}
