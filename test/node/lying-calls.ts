/** The side of a `LyingProxy` that serves calls over a WebSocket, with the same lies as over HTTP. */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { WebSocket } from 'ws'
import { PARTS_TYPE, REACHED_HEADER } from '../../src/lib/protocol/contract/api-constants.js'
import {
  BODY_TYPES,
  formatReply,
  HELLO,
  HELLO_ID,
  type ReplyKind,
  readCallHead,
  readCancellation,
} from '../../src/lib/protocol/contract/calls.js'

/** In characters, of which each has at most three bytes. */
const PIECE_LENGTH = 16 * 1024

/** A response of the node, or one that takes its place. */
export interface ProxiedResponse {
  status: number
  headers: IncomingHttpHeaders
  body: string
}

export type ProxiedRequest = Pick<IncomingMessage, 'method' | 'url' | 'headers'>

export function serveCalls(
  client: WebSocket,
  upgrade: IncomingMessage,
  respond: (request: ProxiedRequest, content: Buffer) => Promise<ProxiedResponse>,
): void {
  const offered = /bearer\.(\S+)/.exec(upgrade.headers['sec-websocket-protocol'] ?? '')?.[1]
  let authorization = offered ? `Bearer ${offered}` : upgrade.headers.authorization
  const open = new Set<number>()
  const send = (id: number, kind: ReplyKind, whole = '', reached = '') => {
    const characters = whole.length > PIECE_LENGTH ? [...whole] : undefined
    while (characters?.length)
      client.send(
        formatReply({ id, kind: 'piece', reached: '', text: characters.splice(0, PIECE_LENGTH / 2).join('') }),
      )
    client.send(formatReply({ id, kind, reached, text: characters ? '' : whole }))
  }
  const reply = (
    id: number,
    { status, headers: { [REACHED_HEADER]: reached = '', ...headers }, body }: ProxiedResponse,
  ) => {
    send(id, 'headers', JSON.stringify(headers))
    if (headers['content-type'] !== PARTS_TYPE) return send(id, `${status}`, body, String(reached))
    for (const line of body.split('\n').slice(0, -1)) send(id, 'part', line)
    send(id, 'end')
  }
  client.on('error', () => {})
  client.on('message', (message: Buffer) => {
    const lineEnd = message.indexOf('\n')
    const head = lineEnd < 0 ? undefined : readCallHead(String(message.subarray(0, lineEnd)))
    if (!head) {
      const cancelled = readCancellation(String(message))
      if (cancelled !== undefined && open.delete(cancelled)) send(cancelled, 'lost')
      if (String(message) === HELLO) send(HELLO_ID, 'headers', '{}')
      return
    }
    const { id, method, target, type, credential } = head
    if (credential) authorization = `Bearer ${credential}`
    const given = { authorization, origin: upgrade.headers.origin, 'content-type': BODY_TYPES[type] }
    const headers = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
    open.add(id)
    respond({ method, url: target, headers }, message.subarray(lineEnd + 1)).then(
      (response) => open.delete(id) && reply(id, response),
      () => client.terminate(),
    )
  })
}
