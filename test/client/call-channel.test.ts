// runs in CI
/** A customer's client uses one socket for each signer, and HTTP where that does not work. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { Client, type ClientOptions } from '../../src/lib/client/client.js'
import { ticketFor } from '../../src/lib/client/issue-tickets.js'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import {
  grantOwn,
  publicKeyOf,
  secretKeyOf,
  startUserCluster,
  timeoutMs,
  type UserCluster,
} from '../node/api/users/user-cluster.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { OBSTACLES, SocketRelay } from './socket-relay.js'

const UPGRADE = 'GET /api/calls'
const folder = mkdtempSync(join(tmpdir(), 'musig-channel-'))
const site = createServer(({ url }, response) => {
  if (url === '/policy') response.setHeader('content-security-policy', `connect-src 'self' ${relay.url}`)
  response.end()
})
const clients: Client[] = []
let [origin, token] = ['', '']
let cluster: UserCluster
let relay: SocketRelay

test.before(async () => {
  await once(site.listen(0, '127.0.0.1'), 'listening')
  origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
  const access = join(folder, 'access.json')
  token = await addToken(access, { name: 'page', role: 'user', origins: [origin], perSecond: 0 })
  cluster = await startUserCluster(1, { access })
  relay = await SocketRelay.start(present(cluster.addresses[0], 'an address'))
  await cluster.run(grantOwn('ann'), ['set', 'ann:name', 'Ann'])
})
test.after.each(() => {
  for (const client of clients.splice(0)) client.close()
  relay.reset()
})
test.after(async () => {
  site.close()
  relay.close()
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

function connect(options: Partial<ClientOptions> = {}, { url } = relay): Client {
  const user = { secretKey: secretKeyOf('ann') }
  const client = new Client({ addresses: [url], manifest: cluster.manifest, token, user, ...options })
  clients.push(client)
  return client
}

async function writeAndRead(client: Client, value: unknown): Promise<void> {
  const { verified } = await client.submitJson([['set', 'ann:a', value]], { deps: 'auto', timeoutMs })
  assert.equal([verified, await client.query('ann:a', { timeoutMs })], [true, value])
}

/** On a busy machine, the first calls may use HTTP while the socket is opening. */
async function connectOverSocket(options?: Partial<ClientOptions>): Promise<Client> {
  let client = connect(options)
  await until('a client has used only its socket', async () => {
    await client.query('ann:name', { timeoutMs })
    if (relay.firstLines.join() === UPGRADE) return true
    relay.reset()
    client = connect(options)
    return false
  })
  return client
}

test('writes and any number of concurrent reads share one socket, and a large request uses HTTP', async () => {
  const client = await connectOverSocket()
  await writeAndRead(client, 1)
  const listings = await Promise.all(Array.from({ length: 200 }, (_, i) => client.query(`ann:${i}*`, { timeoutMs })))
  assert.equal([listings.length, relay.firstLines], [200, [UPGRADE]])
  await writeAndRead(client, 'x'.repeat(40_000))
  assert.equal(relay.firstLines, [UPGRADE, 'POST /api/deps'])
})

test('a new ticket is used on the open socket', async () => {
  const realNow = Date.now
  let tickets = 0
  const fetchTicket = () => {
    tickets++
    return ticketFor(token, { publicKey: publicKeyOf('ann'), account: 'ann', expiresAtMs: Date.now() + 60_000 })
  }
  const client = await connectOverSocket({ token: undefined, user: { secretKey: secretKeyOf('ann'), fetchTicket } })
  tickets = 0
  Date.now = () => realNow() + 61_000
  try {
    assert.is(await client.query('ann:name', { timeoutMs }), 'Ann')
  } finally {
    Date.now = realNow
  }
  assert.equal([tickets, relay.firstLines], [1, [UPGRADE]])
})

test('a socket that was closed is replaced', async () => {
  const client = await connectOverSocket()
  relay.reset()
  await writeAndRead(client, 2)
  assert.ok(relay.firstLines.includes(UPGRADE))
})

test('behind a faulty proxy, a write is executed once over HTTP, and the socket is not tried again at once', async () => {
  await Promise.all(
    OBSTACLES.map(async (obstacle, i) => {
      const faulty = await SocketRelay.start(present(cluster.addresses[0], 'an address'))
      faulty.obstacle = obstacle
      try {
        const key = `ann:once${i}`
        const payload = new TextEncoder().encode(
          JSON.stringify([
            ['get', key],
            ['set', key, 1],
          ]),
        )
        const transaction = await cluster.operator.prepare({ deps: [key], payload, secretKey: secretKeyOf('ann') })
        const client = connect({}, faulty)
        const { receipt, verified } = await client.submit(transaction, { timeoutMs })
        assert.equal([receipt, verified], [{ ok: true, result: [null, null] }, true], obstacle)
        assert.is(await client.query(key, { timeoutMs }), 1)
        assert.is(faulty.firstLines.filter((line) => line === UPGRADE).length, 1, obstacle)
      } finally {
        faulty.close()
      }
    }),
  )
})

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
else
  test('a page uses one socket and no preflight request, and HTTP behind a faulty proxy or a security policy', async () => {
    const entryPoints = [fileURLToPath(new URL('../../dist/browser.js', import.meta.url))]
    const { outputFiles } = await build({ entryPoints, bundle: true, globalName: 'musig', write: false })
    const settings = {
      addresses: [relay.url],
      manifest: manifestToJson(cluster.manifest),
      token,
      key: [...secretKeyOf('ann')],
    }
    const script = `${outputFiles[0]?.text}
      async function visit(value) {
        const { manifest, key, ...rest } = ${JSON.stringify(settings)}, timeoutMs = ${timeoutMs}
        const client = new musig.Client({ ...rest, manifest: musig.readManifest(manifest), user: { secretKey: new Uint8Array(key) } })
        const { verified } = await client.submitJson([['set', 'ann:page', value]], { deps: 'auto', timeoutMs })
        return verified && client.query('ann:page', { timeoutMs }).finally(() => client.close())
      }
      function follow(start) {
        const { manifest, key, ...rest } = ${JSON.stringify(settings)}
        const client = new musig.Client({ ...rest, manifest: musig.readManifest(manifest), user: { secretKey: new Uint8Array(key) } })
        return start(client).then(() => 'started', ({ message }) => message).finally(() => client.close())
      }`
    await withChromium(
      async (browser) => {
        const page = await browser.newPage()
        await page.goto(origin)
        await page.addScriptTag({ content: script })
        // On a busy machine, the first calls may use HTTP while the socket is opening.
        await until('a visit has used only its socket', async () => {
          relay.reset()
          assert.is(await page.evaluate(`visit('€'.repeat(9000)).then((value) => value.length)`), 9000)
          return relay.firstLines.join() === UPGRADE
        })
        for (const obstacle of ['refuses the upgrade', 'passes only requests', 'never answers the upgrade'] as const) {
          relay.obstacle = obstacle
          assert.is(await page.evaluate(`visit('${obstacle}')`), obstacle)
        }
        relay.reset()
        await page.goto(`${origin}/policy`)
        await page.addScriptTag({ content: script })
        assert.is(await page.evaluate(`visit('policy')`), 'policy')
        // A watch can use an event stream, but a subscription needs the socket.
        const watch = `(client) => client.watchQuery('ann:*', () => {}, { timeoutMs: ${timeoutMs} })`
        assert.is(await page.evaluate(`follow(${watch})`), 'started')
        const advice = `add ${relay.url.replace('http', 'ws')} to connect-src in the page’s Content-Security-Policy`
        assert.match(await page.evaluate<string>('follow((client) => client.subscribe(() => {}))'), advice)
      },
      { offline: false },
    )
  })

test.run()
