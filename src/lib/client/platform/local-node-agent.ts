/** Connections to a node of a local cluster, which carry nothing until it has proved the cluster's token. */
import { Agent, type AgentOptions, type ClientRequestArgs } from 'node:http'
import { Socket, type TcpNetConnectOpts } from 'node:net'
import { type Challenge, challengeFor } from '../../system/tls/connection-proof.js'
import { ConnectionFailed } from './http-response.js'

const MAX_HEAD_BYTES = 4_096
const NO_PROOF =
  'the program at this port does not know the token in the cluster’s folder, so it got no request; stop that program, or restart the cluster if you have changed the token'

type Written = (error?: Error | null) => void

export class LocalNodeAgent extends Agent {
  readonly #token: () => string

  /** `token` returns the cluster's current token. */
  constructor(token: () => string, options: AgentOptions = {}) {
    super(options)
    this.#token = token
  }

  override createConnection(options: ClientRequestArgs): Socket {
    const target = options as TcpNetConnectOpts
    return new ChallengingSocket(target, this.#token).connect(target)
  }
}

/**
 * Holds back what is written to it until the proof has arrived. The request has its socket from the
 * start, so its time limit and its cancellation also end the wait for the proof.
 */
class ChallengingSocket extends Socket {
  #challenge: Challenge | undefined
  #head = ''
  #isProved = false
  /** A stream starts no further write before this one is done. */
  #heldWrite: (() => void) | undefined

  constructor(options: TcpNetConnectOpts, token: () => string) {
    super(options)
    this.once('connect', () => {
      this.#challenge = challengeFor(this, token())
      super._write(this.#challenge.request, 'latin1', (error) => error && this.destroy(error))
    })
  }

  override _write(chunk: unknown, encoding: BufferEncoding, done: Written): void {
    if (this.#isProved) super._write(chunk, encoding, done)
    else this.#heldWrite = () => this._write(chunk, encoding, done)
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Written): void {
    if (this.#isProved) super._writev?.(chunks, done)
    else this.#heldWrite = () => this._writev(chunks, done)
  }

  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    if (this.#isProved || chunk === null) return super.push(chunk, encoding)
    this.#head += chunk.toString('latin1')
    if (!this.#head.includes('\r\n\r\n') && this.#head.length < MAX_HEAD_BYTES) return true
    this.#isProved = this.#challenge?.isMetBy(this.#head) === true
    if (this.#isProved) this.#heldWrite?.()
    else this.destroy(new ConnectionFailed(NO_PROOF, false))
    this.#heldWrite = undefined
    return true
  }
}
