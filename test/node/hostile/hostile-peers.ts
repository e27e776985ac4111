/** Attacks by anonymous peers. A signer serves anyone who has a key as a peer. */

import { randomBytes } from 'node:crypto'
import { WebSocket } from 'ws'
import type { Id } from '../../../src/lib/base/bytes.js'
import { PEER_PACK, pack } from '../../../src/lib/node/links/framing.js'
import { DiallerHandshake, peerIdentity } from '../../../src/lib/node/links/handshake.js'
import { LINK_HEADERS } from '../../../src/lib/protocol/contract/capabilities.js'
import { encodeMessage, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { Attack, Connection, Target } from './attacks.js'

/** Logs in as a peer that was never seen before; `welcomed` is called once it is served. */
function login({ address, index, manifest }: Target, welcomed: (webSocket: WebSocket) => void): Connection {
  const linkSecretKey = Uint8Array.from(randomBytes(32))
  const self = peerIdentity(nodeEd25519.publicKey(linkSecretKey))
  const dialler = new DiallerHandshake({ self, manifest, ed25519: nodeEd25519, linkSecretKey }, index)
  const webSocket = new WebSocket(new URL('/peer', address), { perMessageDeflate: false, headers: LINK_HEADERS })
  let answers = 0
  webSocket.on('open', () => webSocket.send(dialler.hello()))
  webSocket.on('message', (data: Buffer) => {
    answers++
    if (answers === 1) webSocket.send(dialler.proof(new Uint8Array(data)))
    if (answers === 2) welcomed(webSocket)
  })
  webSocket.on('error', () => {})
  return {
    ended: new Promise((resolve) => webSocket.on('close', (code, reason) => resolve(`${code} ${reason}`.trim()))),
    cut: () => webSocket.terminate(),
  }
}

function every(webSocket: WebSocket, ms: number, send: () => void): void {
  const timer = setInterval(send, ms)
  webSocket.on('close', () => clearInterval(timer))
}

/**
 * How long a peer stays if the signer has no reason to disconnect it, and how often it sends a
 * request.
 */
const STAY_MS = 3000
const ASK_MS = 50
/** The close reason if more peers connect than the signer serves. */
const FULL = '4000 .*serves \\d+ peers already'

/**
 * `ids` are executed batches, as large as they may be. `onResponse` is called with the size of each
 * message that a requesting peer reads.
 */
export function peerAttacks(clusterId: Id, ids: readonly Id[], onResponse: (bytes: number) => void): Attack[] {
  const codec = messageCodec(clusterId)
  const asked = pack([
    encodeMessage(codec, { type: 'fetch', ids: [...ids] }),
    encodeMessage(codec, { type: 'sync', executed: 0, digest: '00'.repeat(32), from: 0 }),
  ])
  const ask = (webSocket: WebSocket) =>
    every(webSocket, ASK_MS, () => {
      for (const message of asked) webSocket.send(message)
    })
  return [
    {
      name: 'peers that ask for everything, again and again',
      atOnce: 16,
      perSecond: 20,
      open: (target) =>
        login(target, (webSocket) => {
          webSocket.on('message', ({ length }: Buffer) => onResponse(length))
          ask(webSocket)
          setTimeout(() => webSocket.terminate(), STAY_MS)
        }),
      ends: /^1006$/,
    },
    {
      name: 'peers that ask, and read nothing',
      atOnce: 16,
      perSecond: 20,
      open: (target) =>
        login(target, (webSocket) => {
          webSocket.pause()
          ask(webSocket)
        }),
      ends: /^(1006|4004)/,
    },
    {
      name: 'more peers than are served',
      atOnce: 80,
      perSecond: 100,
      open: (target) => login(target, (webSocket) => setTimeout(() => webSocket.terminate(), STAY_MS)),
      ends: new RegExp(`^1006$|${FULL}`),
    },
    {
      name: 'reconnect storm of peers',
      atOnce: 4,
      perSecond: 50,
      open: (target) => login(target, (webSocket) => webSocket.terminate()),
      ends: /^1006$/,
    },
    {
      name: 'peers that send what is no message',
      atOnce: 8,
      perSecond: 40,
      open: (target) =>
        login(target, (webSocket) => {
          every(webSocket, ASK_MS, () => webSocket.send(randomBytes(4000)))
        }),
      ends: /^(4001|1006)/,
    },
    {
      name: 'oversize frame of a peer',
      atOnce: 8,
      perSecond: 20,
      open: (target) => login(target, (webSocket) => webSocket.send(new Uint8Array(PEER_PACK.bytes + 1))),
      ends: /^(1009|1006)/,
    },
  ]
}
