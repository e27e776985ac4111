/**
 * Dial-back requests (`GET /link?knock=`). Of two signers, the one with the smaller public key
 * dials. While their link is missing, the other signer asks to be dialled. The request ends the
 * dialler's back-off, and its result tells the requester why the link is missing. Between hosts,
 * TLS proves which signer sent it.
 */
import { setMaxListeners } from 'node:events'
import { request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { describeConnectionFailure } from '../../system/connection-failure.js'
import { LINK_PATHS } from './accept-incoming-connections.js'
import type { HandshakeContext } from './handshake.js'
import { describeUpgradeStatus, linkAgent } from './link-dialler.js'
import { Semaphore } from './semaphore.js'

const NO_CONTENT = 204

/** Limits the repeated requests of this process, so that they do not slow down its dials. */
const repeats = new Semaphore(4)

const NOT_DIALLED =
  'reachable, but it has not connected back; its own status and log say why, such as a failed lookup of this signer’s host name, a wrong address or a blocked port'

export interface DialBackOptions {
  context: HandshakeContext
  limitMs: number
  isLinked(signer: number): boolean
  /** Called with the reason why the link to a signer is missing. */
  failed(signer: number, reason: string): void
}

export class DialBacks {
  /** The signers to which a request is waiting or in flight. */
  readonly #pending = new Set<number>()
  readonly #stopping = new AbortController()
  /**
   * By signer: why its latest incoming handshake failed, if one failed since the previous request.
   */
  readonly #handshakeFailures = new Map<number, string>()

  constructor(private readonly options: DialBackOptions) {
    // Each request in flight listens to the signal.
    setMaxListeners(0, this.#stopping.signal)
  }

  /** Asks a signer to dial this one, unless a request to that signer is pending. */
  request(signer: number, url: URL, isRepeat: boolean): void {
    if (this.#pending.has(signer)) return
    this.#pending.add(signer)
    if (!isRepeat) return void this.#requestAndReport(signer, url)
    const release: () => void = repeats.acquire(() => void this.#requestAndReport(signer, url).then(() => release()))
  }

  /** Reports that a signer did dial, and that the handshake failed. */
  onHandshakeFailed(signer: number, reason: string): void {
    if (!this.#isMissing(signer)) return
    this.#handshakeFailures.set(signer, reason)
    this.options.failed(signer, reason)
  }

  /** Aborts all dial-back requests. */
  stop(): void {
    this.#stopping.abort()
  }

  #isMissing(signer: number): boolean {
    return !this.#stopping.signal.aborted && !this.options.isLinked(signer)
  }

  async #requestAndReport(signer: number, url: URL): Promise<void> {
    const failure = this.#isMissing(signer) ? await this.#send(signer, url) : undefined
    if (this.#isMissing(signer))
      this.options.failed(signer, failure ?? this.#handshakeFailures.get(signer) ?? NOT_DIALLED)
    this.#handshakeFailures.delete(signer)
    this.#pending.delete(signer)
  }

  /**
   * Resolves with the reason for a failure, or with undefined if the signer accepted the request.
   */
  #send(signer: number, url: URL): Promise<string | undefined> {
    const { context, limitMs } = this.options
    const headers = { connection: 'Upgrade', upgrade: 'websocket' }
    const agent = linkAgent(url, signer, context, limitMs)
    const options = { headers, agent: agent ?? false, signal: this.#stopping.signal }
    const path = `${LINK_PATHS.signer}?knock=${context.self.index}`
    const call = agent
      ? secureRequest(new URL(path, `https://${url.host}`), options)
      : request(new URL(path, url), options)
    return new Promise((resolve) => {
      // Start the timer only when the socket exists, because the agent limits the time before that.
      call.on('socket', () => {
        const timer = setTimeout(
          () => call.destroy(new Error(`timeout: no response within ${limitMs} ms`)),
          limitMs,
        ).unref()
        call.on('close', () => clearTimeout(timer))
      })
      call.on('response', (response) => {
        const { statusCode = 0 } = response
        resolve(statusCode === NO_CONTENT ? undefined : describeUpgradeStatus(statusCode))
        response.destroy()
      })
      call.on('upgrade', ({ statusCode = 0 }, socket) => {
        resolve(describeUpgradeStatus(statusCode))
        socket.destroy()
      })
      call.on('error', (error) => resolve(describeConnectionFailure(error, url)))
      call.end()
    })
  }
}
