/**
 * Proxies that simulate a very busy machine: some submissions are lost before a signer reads them,
 * and some responses are lost on the way back.
 */
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { readToken } from '../../src/lib/client/platform/cluster-file.js'
import { answerChallenges } from '../../src/lib/system/tls/connection-proof.js'

/**
 * Of every `EVERY` submissions, request number `REQUEST_LOST` and response number `ANSWER_LOST` are
 * lost.
 */
const [EVERY, REQUEST_LOST, ANSWER_LOST] = [8, 3, 6]

/**
 * Creates `clusters/NAME` from `clusters/default`, with a lossy proxy in front of the signers.
 * Returns a function that stops the proxies.
 */
export async function behindLosers(
  home: string,
  name: string,
  proxyOf: (url: URL, signer: number) => Server | undefined = loser,
): Promise<() => void> {
  const folder = join(home, 'clusters', name)
  cpSync(join(home, 'clusters', 'default'), folder, { recursive: true, filter: (path) => !path.endsWith('store') })
  const file = join(folder, 'cluster.json')
  const record = JSON.parse(readFileSync(file, 'utf8'))
  const servers: Server[] = []
  for (const signer of record.signers) {
    const server = proxyOf(new URL(signer.url), signer.index)
    if (!server) continue
    answerChallenges(server, readToken(join(folder, 'token')))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    signer.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    servers.push(server)
  }
  writeFileSync(file, JSON.stringify({ ...record, name }))
  return () => {
    for (const server of servers) server.close().closeAllConnections()
  }
}

function loser({ hostname, port, host }: URL): Server {
  let handedIn = 0
  return createServer((near, response) => {
    const { method = '', url = '' } = near
    if (method === 'POST') handedIn++
    if (method === 'POST' && handedIn % EVERY === REQUEST_LOST) return
    const isMute = method === 'POST' && handedIn % EVERY === ANSWER_LOST
    const far = request({ hostname, port, method, path: url, headers: { ...near.headers, host } }, (answer) => {
      if (isMute) return void answer.resume()
      response.writeHead(answer.statusCode ?? 500, answer.headers)
      answer.pipe(response)
    })
    far.on('error', () => response.destroy())
    near.pipe(far)
  })
}
