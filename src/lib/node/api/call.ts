/** One request that has arrived over a WebSocket, with its response (`protocol/contract/calls.ts`). */
import { EventEmitter } from 'node:events'
import { CALL_LIMITS, endsCall, type ReplyKind } from '../../protocol/contract/calls.js'
import type { ReceivedRequest } from './request-validation.js'

const NO_BYTES = Buffer.alloc(0)

/** A message of a response. Its text may leave in pieces. */
export interface OutgoingReply {
  kind: ReplyKind
  reached?: string | undefined
  text?: Buffer
  /** Called when the node no longer holds the text. */
  onSent?: () => void
}

/** What a call needs from its socket. */
export interface ReplySender {
  send(call: Call, kind: ReplyKind, reached: string, text: Buffer): void
  /** Calls `sendPiece` when it is the call's turn. */
  queue(call: Call): void
}

/** Like a response of Node.js, it emits `close` when it has been sent or the client is gone. */
export class Call extends EventEmitter {
  /** Whether the whole response has been written. */
  writableFinished = false
  destroyed = false
  #isHandled = false
  #hasEnded = false
  #immediateBytesLeft: number = CALL_LIMITS.immediateBytes
  readonly #unsent: (OutgoingReply & { text: Buffer })[] = []

  constructor(
    readonly id: number,
    readonly req: ReceivedRequest,
    private readonly sender: ReplySender,
  ) {
    super()
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  write({ kind, reached, text = NO_BYTES, onSent }: OutgoingReply): void {
    if (this.destroyed || this.writableFinished) return
    this.writableFinished = endsCall(kind)
    const reply = { kind, reached, text, ...(onSent && { onSent }) }
    if (this.hasUnsent || text.length > this.#immediateBytesLeft) {
      if (this.#unsent.push(reply) === 1) this.sender.queue(this)
      return
    }
    this.#immediateBytesLeft -= text.length
    this.#send(reply)
  }

  /** Sends one piece, and the messages that it completes. */
  sendPiece(): void {
    const [first] = this.#unsent
    if (!first) return
    const length = lengthOfPiece(first.text)
    this.sender.send(this, 'piece', '', first.text.subarray(0, length))
    first.text = first.text.subarray(length)
    for (let [next] = this.#unsent; next?.text.length === 0; [next] = this.#unsent) {
      this.#unsent.shift()
      this.#send(next)
    }
  }

  /** Ends the call without a response, and frees all that it holds. */
  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#unsent.length = 0
    this.emit('close')
    this.#reportLoss()
  }

  /** Records that the call's handler has returned. */
  onHandled(): void {
    this.#isHandled = true
    if (this.destroyed) this.#reportLoss()
    else if (!this.writableFinished) this.destroy()
  }

  /**
   * A cancelled call counts until its handler has returned. A client could otherwise start any amount
   * of work at once, by cancelling each call as soon as it has sent it.
   */
  #reportLoss(): void {
    if (this.#isHandled && !this.#hasEnded) this.#send({ kind: 'lost', text: NO_BYTES })
  }

  #send({ kind, reached = '', text, onSent }: OutgoingReply & { text: Buffer }): void {
    this.#hasEnded = endsCall(kind)
    this.sender.send(this, kind, reached, text)
    onSent?.()
  }
}

/** A piece is a text message, so it must not end within a character. */
function lengthOfPiece(text: Buffer): number {
  let length = Math.min(text.length, CALL_LIMITS.pieceBytes)
  while (((text[length] ?? 0) & 0xc0) === 0x80) length--
  return length
}
