/** Reads an HTTP body in pieces of known lengths, and gives up on a sender that is too slow. */
import { MusigError } from '../../../base/errors.js'

/** A sender may fall this far behind this rate. A limit on each pause alone would let it drip for ever. */
export interface Patience {
  waitMs: number
  bytesPerMs: number
}

export const PAGE_PATIENCE: Patience = { waitMs: 60_000, bytesPerMs: 4 }
export const PARTNER_PATIENCE: Patience = { waitMs: 15_000, bytesPerMs: 64 }

/** Chunks are joined up to this size, because a kept chunk of one byte would take hundreds in memory. */
const PIECE_BYTES = 16 * 1024

export class BodyReader {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array> | undefined
  #unread: Uint8Array = new Uint8Array()
  #leftMs: number
  /** The bytes that `take` has yielded. */
  position = 0

  constructor(
    { body }: Request | Response,
    private readonly patience: Patience,
  ) {
    this.#reader = body?.getReader()
    this.#leftMs = patience.waitMs
  }

  /** Throws `UNREACHABLE` if the body ends or stalls before so many bytes. */
  async *take(bytes: number): AsyncIterable<Uint8Array> {
    for (const end = this.position + bytes; this.position < end; ) {
      const piece = await this.#nextPiece(end - this.position)
      this.position += piece.length
      yield piece
    }
  }

  cancel(): void {
    this.#reader?.cancel().catch(() => {})
  }

  /** Reading the end of the body, unlike cancelling it, keeps the connection for the next request. */
  async finish(): Promise<void> {
    await this.#read()
  }

  async #nextPiece(maxBytes: number): Promise<Uint8Array> {
    const minBytes = Math.min(maxBytes, PIECE_BYTES)
    const first = await this.#upTo(maxBytes)
    if (first.length >= minBytes) return first
    const piece = new Uint8Array(minBytes)
    piece.set(first)
    for (let filled = first.length; filled < minBytes; ) {
      const chunk = await this.#upTo(minBytes - filled)
      piece.set(chunk, filled)
      filled += chunk.length
    }
    return piece
  }

  async #upTo(bytes: number): Promise<Uint8Array> {
    if (this.#unread.length === 0) this.#unread = await this.#next()
    const chunk = this.#unread.subarray(0, bytes)
    this.#unread = this.#unread.subarray(chunk.length)
    return chunk
  }

  async #next(): Promise<Uint8Array> {
    const startedAt = performance.now()
    const chunk = await this.#read()
    if (!chunk) throw new MusigError('UNREACHABLE', 'the transfer of a sealed value broke off or stalled; try again')
    const { waitMs, bytesPerMs } = this.patience
    this.#leftMs = Math.min(waitMs, this.#leftMs - (performance.now() - startedAt) + chunk.length / bytesPerMs)
    return chunk
  }

  async #read(): Promise<Uint8Array | undefined> {
    const timer = setTimeout(() => this.cancel(), Math.max(0, this.#leftMs))
    const result = await this.#reader?.read().catch(() => undefined)
    clearTimeout(timer)
    return result?.value
  }
}
