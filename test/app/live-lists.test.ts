// runs in CI
/** `watchList` against real signers that run the library. */
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { App } from '../../src/lib/app/define-app.js'
import { AppClient } from '../../src/lib/app-client/app-client.js'
import { Client } from '../../src/lib/client/client.js'
import { secretKeyOf, startUserCluster, timeoutMs } from '../node/api/users/user-cluster.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { until } from '../until.js'

/** A transaction lists calls of `state`, as in the other tests of users. */
const APPLICATION = `import { defineApp } from './app.ts'
const app = defineApp({ dataVersion: 1, tables: [], operations: {} })
export const { keysOf } = app
export function apply({ payload }, state) {
  for (const [method, ...rest] of JSON.parse(new TextDecoder().decode(payload))) state[method](...rest)
  return { ok: true, result: null }
}`

const set = (id: string, value: unknown) => ['set', `in:public:note:${id}`, value]

async function withSigners(
  n: number,
  query: string,
  check: (setting: Awaited<ReturnType<typeof start>>) => Promise<void>,
) {
  const setting = await start(n, query)
  await check(setting).finally(setting.stop)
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
  const cluster = await startUserCluster(n, { code: String(outputFiles[0]?.text) })
  await cluster.run(['grant', 'all', 'in:public:', { prefix: true }])
  const proxies = await Promise.all(cluster.addresses.map((address) => LyingProxy.start(address)))
  const [addresses, user] = [proxies.map(({ url }) => url), { secretKey: secretKeyOf('ann') }]
  const client = new Client({ addresses, manifest: cluster.manifest, token: cluster.tokens.page, user })
  const app = new AppClient<App>(client)
  return {
    run: cluster.run,
    client,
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
        const page = await new AppClient<App>(cluster.operator).list('note' as never, ['public'] as never, {
          limit,
          fresh: true,
          timeoutMs,
        })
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
  withSigners(4, 'export const { query } = app', async ({ run, client, follow, proxies, requests }) => {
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

test.run()
