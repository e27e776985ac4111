/**
 * Attacks with a stolen signer key: on an authenticated link, by reconnecting, and at the address
 * where the signer used to listen.
 */
import { createServer } from 'node:http'
import { type RawData, type WebSocket, WebSocketServer } from 'ws'
import { decodeCbor } from '../../../src/lib/base/cbor.js'
import { pack } from '../../../src/lib/node/links/framing.js'
import { LINK_LIMITS } from '../../../src/lib/node/links/transport-options.js'
import { maxMessageBytes } from '../../../src/lib/protocol/model/cluster-size-limits.js'
import { encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { type Attack, type Connection, diallerOf, link, type Outcome, type Target } from './attacks.js'
import type { Hostile } from './under-attack.js'

/** Logs in; `welcomed` is called once the link is open. */
function login(target: Target, welcomed: (webSocket: WebSocket) => void): Connection {
  const dialler = diallerOf(target)
  let answers = 0
  return link(
    target.address,
    (webSocket) => webSocket.send(dialler.hello()),
    (message, webSocket) => {
      answers++
      if (answers === 1) webSocket.send(dialler.proof(message))
      if (answers === 2) welcomed(webSocket)
    },
  )
}

/**
 * A rejection is expected while the previous link is still open. The signer whose key was stolen is
 * down.
 */
const ALSO = 'another session of signer \\d+ is alive|another session with the same key connected first'

/** An attack on a link. It uses one connection at a time, because there is only one link. */
function onLink(name: string, ends: string, welcomed: (webSocket: WebSocket) => void): Attack {
  return {
    name,
    atOnce: 1,
    perSecond: 5,
    open: (target) => login(target, welcomed),
    ends: new RegExp(`${ends}|${ALSO}`),
  }
}

/** The cluster under attack has five signers. */
const OVERSIZE_FRAME = new Uint8Array(maxMessageBytes(5) + 2 ** 20)

export const LINK_ATTACKS: readonly Attack[] = [
  onLink('oversize frame on a link', '^(1009|1006)', (webSocket) => webSocket.send(OVERSIZE_FRAME)),
  onLink('endless fragments on a link', '^(1008|1009|1006)', (webSocket) => {
    const timer = setInterval(() => webSocket.send(new Uint8Array(2 ** 18), { binary: true, fin: false }), 10)
    webSocket.on('close', () => clearInterval(timer))
  }),
  onLink('tiny fragments on a link', '^(1008|1006)', (webSocket) => {
    const timer = setInterval(() => {
      for (let i = 0; i < 500; i++) webSocket.send(new Uint8Array(1), { binary: true, fin: false })
    }, 10)
    webSocket.on('close', () => clearInterval(timer))
  }),
  { ...onLink('reconnect storm', '^1006', (webSocket) => webSocket.terminate()), atOnce: 4, perSecond: 50 },
]

/**
 * Requests these batches repeatedly and reads nothing, not even pongs. Its requests keep the link
 * alive.
 */
export class SlowReader implements Hostile {
  readonly #outcome: Outcome = { opened: 0, endings: new Map() }
  readonly #connection: Connection
  #requests = 0

  constructor(target: Target, ids: readonly string[], everyMs: number) {
    const question = encodeMessage(messageCodec(target.manifest.clusterId), { type: 'fetch', ids: [...ids] })
    this.#connection = login(target, (webSocket) => {
      this.#outcome.opened++
      webSocket.pause()
      const timer = setInterval(() => {
        this.#requests++
        for (const message of pack([question])) webSocket.send(message)
      }, everyMs)
      webSocket.on('close', () => clearInterval(timer))
    })
  }

  /** Whether more was requested than the send queue and the socket's buffers hold. */
  get isAtFullStrength(): boolean {
    return this.#requests * LIMITS.messageBytes > 2 * LINK_LIMITS.linkQueueBytes
  }

  async halt(): Promise<Outcome> {
    this.#connection.cut()
    await this.#connection.ended
    return this.#outcome
  }

  stop(): Promise<Outcome> {
    return this.halt()
  }
}

/**
 * Listens at a signer's former address and closes every connection after its hello. Records when
 * each signer dialled, by `performance.now()`.
 */
export class FalseAcceptor {
  readonly dials = new Map<number, number[]>()
  readonly #server = createServer()

  async listen(address: string): Promise<void> {
    new WebSocketServer({ server: this.#server }).on('connection', (webSocket) => {
      webSocket.on('error', () => {})
      webSocket.on('message', (hello: RawData) => {
        const dialler = diallerIn(hello)
        const times = this.dials.get(dialler) ?? []
        this.dials.set(dialler, [...times, performance.now()])
        webSocket.terminate()
      })
    })
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(Number(new URL(address).port), '127.0.0.1', resolve)
    })
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
  }
}

function diallerIn(hello: RawData): number {
  const fields = decodeCbor(new Uint8Array(hello as Buffer), 4096)
  const self = fields instanceof Map ? fields.get('self') : undefined
  return self instanceof Map ? Number(self.get('index')) : Number.NaN
}
