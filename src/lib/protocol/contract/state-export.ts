/**
 * The format of a state export (reference/files.md, *State exports*), and its encoder. An export
 * consists of JSON lines: a header, the content, and a trailer with the content's checksum.
 * `state-export-reader.ts` reads it.
 */
import { createHash } from 'node:crypto'
import type { Id } from '../../base/bytes.js'
import { bool, id, list, nullable, object, objectWith, oneOf, text, toJson, uint } from '../../base/codec.js'
import type { StoredEntry } from '../machines/keyed-state-machine.js'
import { LIMITS } from '../model/protocol-limits.js'

/** The name and the version of the format, with which every header begins. */
export const EXPORT_FORMAT = { format: 'musig-state', version: 1 } as const

/** The limits of an export. The number of entries has none. */
export const EXPORT_LIMITS = {
  /** The longest line after the header, in UTF-16 code units. */
  lineLength: 4 * 1024 * 1024,
  /** The longest header, which has room for a state machine file of 64 MiB in base64. */
  headerLength: 86 * 1024 * 1024,
  /** The largest snapshot of a whole-state machine. */
  snapshotBytes: 2 ** 31,
} as const

/** The bytes of a snapshot in each line but the last, which are 64 KiB in base64. */
export const BYTES_PER_LINE = 48 * 1024
/** The encoder yields its text as soon as it has this length. */
const CHUNK_LENGTH = 64 * 1024

/** What an export says about its state. */
export interface ExportHeader {
  /** The state machine, as a manifest names it. */
  machine: string
  /** The state's digest, which a node's status reports as `machineDigest`. */
  digest: Id
  /**
   * Where the state comes from, and how much the node had executed. `isCurrent` means that the
   * state includes everything that was committed before the request. Nothing verifies these fields.
   */
  source: { cluster: string; clusterId: Id; epoch: number; batches: number; transactions: number; isCurrent: boolean }
  /** The settings of the cluster, as `musig state export` has recorded them. */
  settings?: { name: string; value: string }[] | undefined
  /**
   * The signers that confirmed the digest to `musig state export`, and how many are needed so that
   * one is honest. The record is not signed.
   */
  confirmation?: { signers: number[]; needed: number } | undefined
  /**
   * Present if `musig verify history` has computed the state. `head` is the trusted head that the
   * history has reached, or null if none was given. The record is not signed.
   */
  history?: { head: string | null } | undefined
}

/**
 * A state: the snapshot of a whole-state machine, or the entries of a keyed state machine. The
 * entries come in groups, in UTF-8 byte order of their keys, and can be read only once.
 */
export type StateContent =
  | { type: 'snapshot'; snapshot: Uint8Array }
  | { type: 'entries'; entries: AsyncIterable<readonly StoredEntry[]> }

/** The file of a custom state machine. The state machine's name has the digest of its content. */
export interface ExportedCode {
  /** Whether the file is a JavaScript module or an executable. */
  kind: 'module' | 'program'
  content: Uint8Array
}

/** The state of a node at one point of its execution. */
export type ExportedState = StateContent & {
  header: ExportHeader
  /** The file of the state machine, if the export contains it. */
  code?: ExportedCode | undefined
  /** The node's claim of which batches the state includes, as a subscription's cursor. */
  cursor?: string | undefined
}

/** A state that holds resources until it is closed. */
export type OpenState = ExportedState & { close(): Promise<void> }

/** The last line of an export: the number of content lines, and their SHA-256. */
export interface ExportTrailer {
  lines: number
  checksum: Id
}

const headerFields = {
  machine: text(128, 1),
  content: oneOf(['entries', 'snapshot']),
  digest: id,
  source: object({
    cluster: text(64, 1),
    clusterId: id,
    epoch: uint(),
    batches: uint(),
    transactions: uint(),
    isCurrent: bool,
  }),
}

/** Only files have these fields, because the exporting command adds them to a node's response. */
const fileFields = {
  settings: list(object({ name: text(64, 1), value: text(64, 1) }), 64),
  confirmation: object({ signers: list(uint(), LIMITS.signers), needed: uint(LIMITS.signers) }),
  history: object({ head: nullable(text(160, 1)) }),
}

/** The code is in the header, so that the content and its checksum depend on the state alone. */
const codeField = {
  code: object({ kind: oneOf(['module', 'program']), bytes: text(EXPORT_LIMITS.headerLength) }),
}

/** Returns the codec of a header without the fields of `EXPORT_FORMAT`. */
export function headerCodecOf(header: object) {
  return objectWith(headerFields, { ...fileFields, ...codeField }, header)
}

/** The codec of a trailer. */
export const trailerCodec = object({ lines: uint(), checksum: id })

/** Computes the trailer from the lines of the content. */
export class ContentChecksum {
  readonly #hash = createHash('sha256')
  #lines = 0

  /** Adds an entry, and returns its line. */
  addEntry([key, value]: StoredEntry): string {
    return this.#add(`{"key":${JSON.stringify(key)},"value":${value}}\n`)
  }

  /** Adds a part of a snapshot, and returns its line. */
  addBytes({ buffer, byteOffset, length }: Uint8Array): string {
    return this.#add(`{"bytes":"${Buffer.from(buffer, byteOffset, length).toString('base64')}"}\n`)
  }

  #add(line: string): string {
    this.#hash.update(line)
    this.#lines++
    return line
  }

  end(): ExportTrailer {
    return { lines: this.#lines, checksum: this.#hash.digest('hex') }
  }
}

/** Yields the text of an export in chunks. `onEnd` is called with the trailer. */
export async function* encodeExport(
  state: ExportedState,
  onEnd?: (trailer: ExportTrailer) => void,
): AsyncGenerator<string> {
  const { code } = state
  const fields = {
    ...state.header,
    content: state.type,
    ...(code && { code: { kind: code.kind, bytes: Buffer.from(code.content).toString('base64') } }),
  }
  const header = toJson(headerCodecOf(fields), fields) as object
  yield `${JSON.stringify({ ...EXPORT_FORMAT, ...header })}\n`
  const checksum = new ContentChecksum()
  let chunk = ''
  if (state.type === 'snapshot')
    for (let start = 0; start < state.snapshot.length; start += BYTES_PER_LINE)
      yield checksum.addBytes(state.snapshot.subarray(start, start + BYTES_PER_LINE))
  else
    for await (const group of state.entries)
      for (const entry of group) {
        chunk += checksum.addEntry(entry)
        if (chunk.length < CHUNK_LENGTH) continue
        yield chunk
        chunk = ''
      }
  const trailer = checksum.end()
  onEnd?.(trailer)
  yield `${chunk}${JSON.stringify(trailer)}\n`
}
