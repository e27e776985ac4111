// runs in CI
// time limit: 300 s
/** `watchList` against real signers that run the library. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { BrowserContext } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/lib/app/client/app-client.js'
import type { App } from '../../src/lib/app/machine/define-app.js'
import { Client } from '../../src/lib/client/client.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { freePorts } from '../free-ports.js'
import { publicKeyOf, secretKeyOf, startUserCluster, timeoutMs } from '../node/api/users/user-cluster.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'

/** A transaction lists calls of `state`, as in the other tests of users. */
const APPLICATION = `import { defineApp } from './app.ts'
const app = defineApp({ dataVersion: 1, tables: [], operations: {} })
export const { keysOf } = app
export function apply({ payload }, state) {
  for (const [method, ...rest] of JSON.parse(new TextDecoder().decode(payload))) state[method](...rest)
  return { ok: true, result: null }
}`

const PLAIN_QUERY = 'export const { query } = app'

/** Shows the rows of a list in the page, with one line for each change. */
const PAGE = `import { AppClient } from './dist/app-client.js'
import { Client, readManifest } from './dist/browser.js'
const { manifest, ...settings } = SETTINGS
const user = { secretKey: new Uint8Array(32).fill(7) }
const app = new AppClient(new Client({ ...settings, manifest: readManifest(manifest), user }), { dataVersion: 1 })
app.watchList('note', ['public'], ({ rows }) => document.body.append(rows + '\\n'), { timeoutMs: ${timeoutMs} })`

const set = (id: string, value: unknown) => ['set', `in:public:note:${id}`, value]

async function withSigners(
  n: number,
  query: string,
  check: (setting: Awaited<ReturnType<typeof start>>) => Promise<void>,
) {
  const setting = await start(n, query)
  await check(setting).finally(setting.stop)
}

/** Repeats a change until one is shown without a query. On a busy machine, a list may use hints for a while. */
function untilPushed(requests: () => string[], change: () => Promise<void>): Promise<void> {
  const countQueries = () => requests().filter((request) => !request.startsWith('/api/watch')).length
  async function isPushed(): Promise<boolean> {
    const before = countQueries()
    await change()
    return countQueries() === before
  }
  return until('a change needs no query', isPushed, 120_000, 500)
}

function dropSockets(proxies: readonly LyingProxy[]): void {
  for (const proxy of proxies) {
    proxy.reset()
    proxy.lies.upgrade = (socket) => socket.destroy()
  }
}

async function start(n: number, query: string) {
  const stdin = {
    contents: `${APPLICATION}\n${query}`,
    resolveDir: fileURLToPath(new URL('../../src', import.meta.url)),
  }
  const { outputFiles } = await build({
    stdin,
    bundle: true,
    write: false,
    format: 'esm',
    banner: { js: "import 'musig:sandbox'" },
  })
  const [port] = await freePorts(1)
  const origin = `http://localhost:${port}`
  const cluster = await startUserCluster(n, { code: String(outputFiles[0]?.text), tolerance: { a: 1, b: 3 }, origin })
  await cluster.run(['grant', 'all', 'in:public:', { prefix: true }])
  const proxies = await Promise.all(cluster.addresses.map((address) => LyingProxy.start(address)))
  const [addresses, user] = [proxies.map(({ url }) => url), { secretKey: secretKeyOf('ann') }]
  const client = new Client({ addresses, manifest: cluster.manifest, token: cluster.tokens.page, user })
  const app = new AppClient<App>(client, { dataVersion: 1 })
  return {
    run: cluster.run,
    client,
    app,
    site: { port, origin },
    settings: { addresses, manifest: manifestToJson(cluster.manifest), token: cluster.tokens.page },
    proxies,
    requests: () => proxies.flatMap(({ requests }) => requests),
    /** Returns a function that waits until the list shows what `list` returns, and then returns its rows. */
    async follow(limit: number) {
      let shown = ''
      const show = (page: unknown) => {
        shown = JSON.stringify(page)
      }
      await app.watchList('note' as never, ['public'] as never, show, { limit, timeoutMs })
      return async () => {
        const page = await new AppClient<App>(cluster.operator, { dataVersion: 1 }).list(
          'note' as never,
          ['public'] as never,
          {
            limit,
            fresh: true,
            timeoutMs,
          },
        )
        await until(
          () => `the list shows ${JSON.stringify(page)}, not ${shown}`,
          () => shown === JSON.stringify(page),
        )
        return page.rows
      }
    },
    async stop() {
      client.close()
      for (const proxy of proxies) proxy.close()
      await cluster.stop()
    },
  }
}

test('signers push what `list` returns, on the connections of the watched rows, and else send hints', () =>
  withSigners(4, PLAIN_QUERY, async ({ run, client, follow, proxies, requests }) => {
    const pushed = new Set<LyingProxy>()
    for (const proxy of proxies)
      proxy.lies.stream = (message) => {
        if (message.includes('"steps":[[["in:public:note:')) pushed.add(proxy)
        return [message]
      }
    let row: unknown
    const showRow = ({ value }: { value: unknown }) => {
      row = value
    }
    const [rows] = await Promise.all([follow(2), client.watch(['in:public:note:a'], showRow, { timeoutMs })])
    await run(set('b', { z: 1, 10: 'é', a: [null] }), set('c', 3), set('d', 4))
    assert.is((await rows()).length, 2)
    await run(['delete', 'in:public:note:b'], set('a', 1))
    assert.equal(await rows(), [1, 3])
    await until('the row arrives', () => row === 1)
    // On a busy machine, the list may have used hints for a while.
    await until('three signers have pushed the page', () => pushed.size >= 3)
    assert.ok(requests().some((request) => request.includes('key=') && request.includes('page=')))
    await run(set('a', 'x'.repeat(70_000)), set('b', 'y'.repeat(70_000)))
    assert.is((await rows()).length, 2)
    assert.ok(requests().some((request) => request.startsWith('/api/watch?path=')))
  }))

test('an application that rewrites its pages gets no stored rows pushed', () =>
  withSigners(
    1,
    `export function query(path, values) {
      const answer = app.query(path, values)
      return answer.rows ? { ...answer, rows: answer.rows.map((row) => 2 * row) } : answer
    }`,
    async ({ run, follow, proxies }) => {
      const messages: string[] = []
      for (const { lies } of proxies) lies.stream = (message) => (messages.push(message) ? [message] : [])
      const rows = await follow(5)
      await run(set('a', 21))
      assert.equal(await rows(), [42])
      assert.not.match(messages.join(), '"steps":[')
    },
  ))

test('among seven signers, a list stays right whichever two forge it, and ends with its grant', () =>
  withSigners(7, PLAIN_QUERY, async ({ run, app, proxies, requests }) => {
    const grant = [publicKeyOf('ann'), 'in:ann@shop:', { prefix: true }]
    const write = (value: unknown) => ['set', 'in:ann@shop:note:a', value]
    await run(['grant', ...grant], write('true 0'))
    const [written, shown, warnings] = [['true 0'], [] as unknown[], [] as string[]]
    await app.watchList('note' as never, ['ann@shop'] as never, ({ rows }) => shown.push(...rows), {
      timeoutMs,
      warning: ({ code }) => warnings.push(code),
    })
    async function change(...calls: unknown[][]): Promise<void> {
      written.push(`true ${written.length}`)
      await run(write(written.at(-1)), ...calls)
      await until('the list shows the change', () => shown.at(-1) === written.at(-1))
    }
    await untilPushed(requests, change)
    for (const liars of [
      [0, 1],
      [2, 3],
    ]) {
      for (const [index, { lies }] of proxies.entries())
        lies.stream = (message) => [liars.includes(index) ? message.replaceAll('true ', 'forged ') : message]
      await untilPushed(requests, change)
    }
    dropSockets(proxies)
    await untilPushed(requests, change)
    const messages: string[] = []
    for (const { lies } of proxies) lies.stream = (message) => (messages.push(message) ? [message] : [])
    await run(['revoke', ...grant], write('SECRET'))
    await until('the customer is told', () => warnings.includes('BAD_INPUT'))
    await change(['grant', ...grant])
    assert.not.match(messages.join(), 'SECRET')
    assert.equal(shown, written)
  }))

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
else
  test('Chromium gets a list pushed over sockets and event streams, and with a signer gone', () =>
    withSigners(4, PLAIN_QUERY, async ({ run, proxies, requests, settings, site }) => {
      const stdin = { contents: PAGE, resolveDir: fileURLToPath(new URL('../..', import.meta.url)) }
      const define = { SETTINGS: JSON.stringify(settings) }
      const { outputFiles } = await build({ stdin, define, bundle: true, platform: 'browser', write: false })
      const server = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<body>'))
      await once(server.listen(site.port, '127.0.0.1'), 'listening')
      const inBrowser = async (browser: BrowserContext) => {
        const page = await browser.newPage()
        const errors: Error[] = []
        page.on('pageerror', (error) => errors.push(error))
        const frames: string[] = []
        page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => frames.push(String(payload))))
        await page.goto(site.origin)
        await page.addScriptTag({ content: String(outputFiles[0]?.text) })
        let [count, expected] = [0, '\n']
        const isShown = async () => (await page.textContent('body')) === expected
        async function change(): Promise<void> {
          await run(set('a', ++count), set('b', 'é€'))
          expected += `${count},é€\n`
          await until('the page shows each change once', isShown)
        }
        await until(() => `the page shows the empty list ${errors}`, isShown)
        await untilPushed(requests, change)
        assert.ok(frames.some((frame) => frame.includes('"steps":[')))
        dropSockets(proxies)
        await untilPushed(requests, change)
        proxies.find((proxy) => proxy.requests.some((request) => request.includes('page=')))?.close()
        await untilPushed(requests, change)
        assert.equal(errors, [])
      }
      await withChromium(inBrowser, { offline: false }).finally(() => server.close())
    }))

test.run()
