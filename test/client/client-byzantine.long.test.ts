// runs in CI
/**
 * Clients of Byzantine or unresponsive signers, and the state that a signer retains for
 * disconnected clients.
 */
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import { MusigError } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'

let files: ClusterFiles
let signer: RunningSigner
const at = (server: Server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const listening = (server: Server) => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))

test.before(async () => {
  files = await clusterFiles(1, 'client-liars')
  signer = await startSigner(files, 0)
})
test.after(async () => {
  await signer.stop()
  files.remove()
})

test('a signer that accepts connections but never responds does not keep a client from the other signers', async () => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume())
  await listening(silent)
  const client = new Client({ addresses: [at(silent), files.addresses[0] ?? ''], token: TOKEN, verify: false })
  const codes: string[] = []
  for (const work of [
    () => client.list({ timeoutMs: 8000 }),
    () => client.submit(putDocument(files.manifest, 'd', {}), { timeoutMs: 8000 }),
  ])
    codes.push(
      await work().then(
        () => 'answered',
        (error: MusigError) => error.code,
      ),
    )
  client.close()
  silent.close()
  assert.equal(codes, ['answered', 'answered'])
})

test('a response that is not an object causes a documented error, not a TypeError', async () => {
  const liar = createHttpServer((_, response) => response.end('null'))
  await listening(liar)
  const client = new Client({ addresses: [at(liar)], token: TOKEN, verify: false })
  const errors: unknown[] = []
  for (const work of [
    () => client.query('doc:d'),
    () => client.list(),
    () => client.submitAll([putDocument(files.manifest, 'x', {})]),
  ])
    errors.push(await work().catch((error: unknown) => (error instanceof MusigError ? error.code : String(error))))
  client.close()
  liar.closeAllConnections()
  liar.close()
  assert.equal(errors, ['BAD_ENCODING', 'BAD_ENCODING', 'BAD_ENCODING'])
})

test('a message that is not a transaction is not delivered to a subscriber, whose process it would crash', async () => {
  const liar = createHttpServer()
  new WebSocketServer({ server: liar }).on('connection', (socket) => socket.send('null'))
  await listening(liar)
  const client = new Client({ addresses: [at(liar)], token: TOKEN, verify: false })
  const uncaught: string[] = []
  const note = (error: Error) => uncaught.push(error.message)
  process.on('uncaughtException', note)
  await client.subscribe(({ txId }) => void txId)
  await sleep(300)
  client.close()
  liar.closeAllConnections()
  liar.close()
  process.off('uncaughtException', note)
  assert.equal(uncaught, [])
})

test('a signer retains nothing from finished requests', async () => {
  const { any } = AbortSignal
  const lasting = new Set<AbortSignal>()
  AbortSignal.any = (signals) => {
    const all = [...signals]
    for (const signal of all) lasting.add(signal)
    return any(all)
  }
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const { txId } = await client.submit(putDocument(files.manifest, 'kept', {}))
  for (let i = 0; i < 500; i++) await client.wait(txId)
  client.close()
  AbortSignal.any = any
  const kept = [...lasting].map((signal) => {
    const symbol = Object.getOwnPropertySymbols(signal).find((each) => String(each).includes('kDependantSignals'))
    return symbol ? ((signal as unknown as Record<symbol, Set<unknown> | null>)[symbol]?.size ?? 0) : 0
  })
  assert.ok(Math.max(0, ...kept) < 100, `${Math.max(...kept)} entries for 500 requests`)
})

test.run()
