/**
 * The framing of a snapshot: history entries, keys and values are each preceded by their length in
 * four big-endian bytes.
 */
import { concat, uint32 } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import { MAX_HISTORY_ENTRY_BYTES } from '../core/journal/execution-history-entries.js'
import { LIMITS } from '../model/protocol-limits.js'

const PREFIX_BYTES = 4

/** An append-only file that is deleted when it is closed. */
export interface TemporaryFile {
  readonly length: number
  append(bytes: Uint8Array): void
  slice(from: number, to: number): Uint8Array
  close(): Promise<void>
}

export function framed(content: Uint8Array): Uint8Array {
  return concat(uint32(content.length), content)
}

/** Splits a stream into frames. */
export class FrameReader {
  /** The pieces of an incomplete frame. They are joined only when no byte of it is missing. */
  #rest: Uint8Array[] = []
  #missingBytes = 0

  get isWithinFrame(): boolean {
    return this.#rest.length > 0
  }

  /** Returns the frames that end in this piece, without copying them. Throws `BAD_ENCODING`. */
  read(piece: Uint8Array): Uint8Array[] {
    this.#rest.push(piece)
    this.#missingBytes -= piece.length
    if (this.#missingBytes > 0) return []
    const bytes = this.#rest.length > 1 ? concat(...this.#rest) : piece
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    const frames: Uint8Array[] = []
    let from = 0
    while (bytes.length - from >= PREFIX_BYTES) {
      const length = view.getUint32(from)
      if (length > MAX_HISTORY_ENTRY_BYTES) rejectValue('snapshot', `an entry of ${length} bytes`)
      const end = from + PREFIX_BYTES + length
      this.#missingBytes = end - bytes.length
      if (this.#missingBytes > 0) break
      frames.push(bytes.subarray(from + PREFIX_BYTES, end))
      from = end
    }
    this.#rest = from < bytes.length ? [bytes.subarray(from)] : []
    return frames
  }
}

/** Yields the frames of a file from an offset to its end. */
export function* framesIn(file: TemporaryFile, from = 0): Generator<Uint8Array> {
  const reader = new FrameReader()
  for (let at = from; at < file.length; at += LIMITS.partBytes)
    yield* reader.read(file.slice(at, Math.min(file.length, at + LIMITS.partBytes)))
}
