/** Makes calls over a WebSocket without the library, so that a test can send what no client would. */
import { once } from 'node:events'
import { type ClientOptions, WebSocket } from 'ws'
import { getOrAdd } from '../../src/lib/base/collections.js'
import { present } from '../../src/lib/base/errors.js'
import {
  CALLS_PATH,
  type CallReply,
  endsCall,
  formatCallHead,
  HELLO,
  NEXT_PIECE,
  readReply,
} from '../../src/lib/protocol/contract/calls.js'

export interface RawResponse {
  /** 200 for a streamed response, and 0 for a call that was lost. */
  status: number
  text: string
}

export class RawCalls {
  /** Every message of the node so far. */
  readonly replies: CallReply[] = []
  readonly closed: Promise<unknown>
  confirmsPieces = true
  lastId = 0
  readonly #texts = new Map<number, string[]>()
  readonly #open = new Map<number, (response: RawResponse) => void>()

  private constructor(readonly socket: WebSocket) {
    this.closed = new Promise((resolve) => socket.on('close', resolve))
    socket.on('error', () => {})
    socket.on('message', (message) => this.#receive(present(readReply(String(message)), 'a reply')))
    socket.on('close', () => {
      for (const resolve of this.#open.values()) resolve({ status: 0, text: '' })
    })
  }

  /** Sends the token as a web page does. Rejects if the node refuses the upgrade. */
  static async open(address: string, token: string | undefined, options: ClientOptions = {}): Promise<RawCalls> {
    const protocols = token === undefined ? [] : ['musig', `bearer.${token}`]
    const calls = new RawCalls(new WebSocket(new URL(CALLS_PATH, address), protocols, options))
    await once(calls.socket, 'open')
    calls.socket.send(HELLO)
    return calls
  }

  get isOpen(): boolean {
    return this.socket.readyState === WebSocket.OPEN
  }

  /** A call with a body is a POST. */
  ask(target: string, body?: object, credential = ''): Promise<RawResponse> {
    const id = ++this.lastId
    const head = formatCallHead({ id, method: body ? 'POST' : 'GET', target, type: body ? 'json' : 'none', credential })
    if (!this.isOpen) return Promise.resolve({ status: 0, text: '' })
    this.socket.send(head + (body ? JSON.stringify(body) : ''))
    return new Promise((resolve) => this.#open.set(id, resolve))
  }

  close(): void {
    this.socket.terminate()
  }

  #receive(reply: CallReply): void {
    const { id, kind, text } = reply
    this.replies.push(reply)
    if (kind === 'headers') return
    if (kind === 'piece' && this.confirmsPieces) this.socket.send(NEXT_PIECE)
    const texts = getOrAdd(this.#texts, id, () => [])
    texts.push(text)
    if (endsCall(kind)) this.#open.get(id)?.({ status: kind === 'end' ? 200 : Number(kind) || 0, text: texts.join('') })
  }
}
