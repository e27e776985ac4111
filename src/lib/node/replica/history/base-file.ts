/** The format of a base, the snapshot of an epoch's end (protocol/histories.md, *A base*). */
import { type Decoded, fromCbor, id, list, object, toCbor, uint } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { transactionCodec } from '../../../protocol/model/transaction.js'
import { padEpoch } from './epoch-file.js'
import { MAX_FRAME_BYTES } from './frame-reader.js'

/** The fields of state sync's messages CHANGES and SNAPSHOT, without a signature. */
export const descriptionCodec = object({
  changes: list(transactionCodec, LIMITS.changesTold),
  executed: uint(),
  orderDigest: id,
  machineDigest: id,
  pastDigest: id,
  pastBytes: uint(),
  machineBytes: uint(),
})

export type BaseDescription = Decoded<typeof descriptionCodec>

/** Encodes the second frame. Throws `UNSUPPORTED` if a verifier would take it for a damaged one. */
export function encodeDescription(description: BaseDescription): Uint8Array {
  const [frame, { length }] = [toCbor(descriptionCodec, description), description.changes]
  if (length <= LIMITS.changesTold && frame.length <= MAX_FRAME_BYTES) return frame
  throw new MusigError(
    'UNSUPPORTED',
    `the cluster’s ${length} reconfigurations do not fit into a base, which holds ${LIMITS.changesTold} in ${MAX_FRAME_BYTES} bytes; audit from an earlier base, or from genesis`,
  )
}

/** Decodes the second frame. Throws `BAD_ENCODING`. */
export function decodeDescription(frame: Uint8Array = new Uint8Array()): BaseDescription {
  return fromCbor(descriptionCodec, frame, MAX_FRAME_BYTES, 'base')
}

export function baseFileName(epoch: number): string {
  return `${padEpoch(epoch)}.base.gz`
}

/** Returns undefined for the name of any other file. */
export function epochInBaseName(name: string): number | undefined {
  return /^\d{10}\.base\.gz$/.test(name) ? Number.parseInt(name, 10) : undefined
}
