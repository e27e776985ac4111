/**
 * The exchange in which a node on loopback proves that it knows its token, before a client sends that
 * token (reference/connections.md, *Other users of a machine*). Any user can listen on the port of a
 * node that is down. The proof covers a nonce and both ends of the connection, so such a listener can
 * neither replay an old proof nor get one from a node that is up.
 */
import { createHmac, randomBytes } from 'node:crypto'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'

const TAG = 'musig/v1/connection-proof'
const EXPECTATION = /^musig-proof=([0-9a-f]{32})$/

export interface Challenge {
  /** The first request on the connection. */
  request: string
  /** Whether the head of the response has the proof. It is checked once, so its timing reveals nothing of use. */
  isMetBy(head: string): boolean
}

/** Returns a new challenge for the server at the other end of a connected socket. */
export function challengeFor(socket: Socket, token: string): Challenge {
  const nonce = randomBytes(16).toString('hex')
  const proof = proofOf(token, nonce, localEnd(socket), remoteEnd(socket))
  return {
    request: `OPTIONS * HTTP/1.1\r\nhost: localhost\r\nexpect: musig-proof=${nonce}\r\n\r\n`,
    isMetBy: (head) => head.includes(`\r\nmusig-proof: ${proof}\r\n`),
  }
}

/** Makes a server answer challenges. Node.js hands a request with an expectation to no other listener. */
export function answerChallenges(server: Server, token: string): Server {
  return server.on('checkExpectation', ({ headers, socket }, response) => {
    const [, nonce] = EXPECTATION.exec(headers.expect ?? '') ?? []
    if (nonce === undefined) response.writeHead(417)
    else response.writeHead(204, { 'musig-proof': proofOf(token, nonce, remoteEnd(socket), localEnd(socket)) })
    response.end()
  })
}

function proofOf(token: string, nonce: string, client: string, server: string): string {
  return createHmac('sha256', token).update([TAG, nonce, client, server].join(' ')).digest('hex')
}

function localEnd({ localAddress, localPort }: Socket): string {
  return `${localAddress}:${localPort}`
}

function remoteEnd({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`
}
