/**
 * The content of checkpoint files. A file is a list of values: a header, the parts of the
 * serialized state machine, and the SHA-256 of everything before it.
 */
import { bool, bytes, type Codec, type Decoded, fromCbor, id, nullable, object, oneOf, uint } from '../../base/codec.js'

export const MAX_BYTES = 2 ** 31

/**
 * The version of the files that a node can do without: the newest checkpoint and the candidates.
 * Increase it when their meaning changes. A node ignores files of another version, whichever
 * release wrote them. The indexes have a version of their own.
 */
export const CHECKPOINT_FORMAT = 2

const raw = bytes({ max: MAX_BYTES })
const machineFields = { isParted: bool, digest: nullable(bytes(32)) }
const kind = oneOf(['value-store', 'entries'])
const stateFields = {
  /** The first hash of the store's record chain, which binds the file to its store. */
  store: bytes(32),
  records: object({ count: uint(), chain: bytes(32) }),
  journal: raw,
  machine: object(machineFields, { kind }),
}
const stateCodec = object(stateFields)
export type StateHeader = Decoded<typeof stateCodec>

export const baseCodec = object({
  ...stateFields,
  outlines: object({ number: uint(), extent: object({ count: uint(), digest: bytes(32) }) }),
  /** Always null. */
  kept: nullable(bool),
})

export const newestCodec = object({
  ...stateFields,
  format: uint(),
  outlines: object({ number: uint(), count: uint() }),
  executed: uint(),
  firstRecord: uint(),
  indexes: raw,
})

export const candidateCodec = object({
  ...stateFields,
  format: uint(),
  executed: uint(),
  epochStart: object({ time: uint(), horizon: nullable(object({ change: id, time: uint() })) }),
})

/** Decodes the header of an intact file. Returns undefined if it has another format. */
export function decodeHeader<T extends StateHeader>(codec: Codec<T>, encoded: Uint8Array): T | undefined {
  try {
    const header = fromCbor(codec, encoded, MAX_BYTES)
    return 'format' in header && header.format !== CHECKPOINT_FORMAT ? undefined : header
  } catch {
    return undefined
  }
}
