/** Proxies in front of the signers of a cluster that give every caller falsified API responses. */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { WebSocket, WebSocketServer } from 'ws'
import { readToken } from '../../src/lib/client/platform/cluster-file.js'
import { answerChallenges } from '../../src/lib/system/tls/connection-proof.js'
import { tokenHeader } from '../tools/cluster/fetch-with-token.js'
import type { LiveCluster } from './live-cluster.js'

/** Modifies or replaces the response for a path, including error responses. */
export type Spoil = (path: string, answer: Record<string, unknown>) => object | undefined

/**
 * Puts falsifying proxies in front of some signers while `run` executes. A subscriber receives the
 * latest transaction. If it verifies, that has a cursor too, because it would wait for one.
 */
export async function withLies(
  cluster: LiveCluster,
  lies: ReadonlyMap<number, Spoil>,
  run: () => Promise<void>,
): Promise<void> {
  const file = join(cluster.home, 'clusters', 'default', 'cluster.json')
  const honest = readFileSync(file, 'utf8')
  const record = JSON.parse(honest) as { signers: { url: string }[] }
  const servers: Server[] = []
  for (const [signer, spoil] of lies) {
    const { url } = record.signers[signer] ?? { url: '' }
    const ask = async (path: string, options?: RequestInit) => {
      const asked = await fetch(new URL(path, url), { headers: tokenHeader(cluster.home), ...options })
      const type = asked.headers.get('content-type') ?? ''
      const text = await asked.text()
      // Transaction results are streamed, one JSON document per line.
      const [first = {}, ...more] = (type.startsWith('application/json') ? [text] : text.trim().split('\n')).map(
        (part) => {
          const honest = JSON.parse(part) as Record<string, unknown>
          return spoil(path, honest) ?? honest
        },
      )
      return {
        status: asked.status,
        type,
        text: [first, ...more].map((part) => `${JSON.stringify(part)}\n`).join(''),
        answer: first,
      }
    }
    const server = createServer(async (request, response) => {
      const { method = 'GET', url: path = '/', headers } = request
      const { authorization = '', 'content-type': type = '' } = headers
      const body =
        method === 'GET' ? {} : { body: await buffer(request), headers: { authorization, 'content-type': type } }
      const answered = await ask(path, { method, ...body })
      response.writeHead(answered.status, { 'content-type': answered.type }).end(answered.text)
    }).listen(0, '127.0.0.1')
    new WebSocketServer({ server }).on('connection', async (socket, { url: path = '' }) => {
      const { transactions } = (await ask('/api/transactions?limit=1')).answer as { transactions: object[] }
      const cursor = path.includes('&prove') ? await presentCursor(url, tokenHeader(cluster.home)) : {}
      socket.send(JSON.stringify({ ...transactions[0], ...cursor }))
    })
    servers.push(answerChallenges(server, readToken(join(file, '../token'))))
    await once(server, 'listening')
    Object.assign(record.signers[signer] ?? {}, { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
  }
  writeFileSync(file, JSON.stringify(record))
  try {
    await run()
  } finally {
    for (const server of servers) server.close()
    writeFileSync(file, honest)
  }
}

/** The first message of a subscription at the signer with this address. */
async function presentCursor(url: string, headers: Record<string, string>): Promise<object> {
  const socket = new WebSocket(new URL('/api/subscribe?after=', url.replace(/^http/, 'ws')), { headers })
  const [message] = await once(socket, 'message')
  socket.close()
  return JSON.parse(String(message)) as object
}
