// runs in CI
/**
 * The explorer against a small cluster: the content of its pages and the requests that it rejects.
 * In a browser, pages stay up to date and untrusted text stays text.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { BrowserContext } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../../src/lib/tools/explorer/explorer-server.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { jsonOf } from '../../commands/musig.js'
import { isLongRun, longTest } from '../../long-run.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { act, formOf, overviewOf, secretHeader, signIn } from './opened.js'

const cluster = new LiveCluster()
let explorer: Explorer
let url = ''
/** The URL that includes the secret. */
let opened = ''
/** A key and a payload that would run a script, close an element and reverse the text direction. */
const KEY = '"><img src=x onerror=globalThis.hurt=1>'
const PAYLOAD = '</pre><script>globalThis.hurt=1</script>\u202eesrever'
let txId = ''

test.before(async () => {
  await cluster.up('append')
  ;({ txId } = await cluster.tx(['submit', PAYLOAD, '--deps', KEY]))
  await executedEverywhere(KEY, 1)
  explorer = new Explorer({ home: cluster.home, cluster: 'default' }, loadCrypto())
  opened = await explorer.listen()
  url = opened.replace(/#.*/, '')
})
test.after(async () => {
  explorer.close()
  await cluster.end()
})

/** The explorer may ask a signer that lags, and pending transactions are only on a list's first page. */
async function executedEverywhere(key: string, count: number): Promise<void> {
  const client = cluster.client()
  try {
    for (const from of [0, 1, 2, 3])
      await until(
        `signer ${from} executes`,
        async () => (await client.list({ key, from, limit: count })).length === count,
      )
  } finally {
    client.close()
  }
}

async function page(
  path: string,
  options: RequestInit = {},
): Promise<{ status: number; text: string; headers: Headers }> {
  const response = await fetch(new URL(path, url), { redirect: 'manual', headers: secretHeader(opened), ...options })
  return { status: response.status, text: await response.text(), headers: response.headers }
}

test('each page shows its content, and no data from the cluster becomes markup', async () => {
  const overview = await page('/')
  assert.match(overview.text, /<h1><strong>Healthy<.*Has a quorum, and stops if one more signer fails/)
  assert.ok(overview.text.includes(`href="/tx/${txId}"`))
  const one = await page(`/tx/${txId.slice(0, 8)}`)
  assert.match(
    one.text,
    /Succeeded.*Order: why the batch has this position.*class="score".*Tree: how the batch.*Signatures: who.*Protocol details/s,
  )
  const key = await page(`/key/${encodeURIComponent(KEY)}`)
  assert.ok(key.text.includes(`href="/tx/${txId}"`), 'the log of a key leads to its transactions')
  assert.match(
    (await page('/signer/3')).text,
    /Signer 3<.*Uptime.*Disk in use.*Clock skew.*signer-3.*http:\/\/127.*version.*public key/s,
  )
  for (const { text } of [overview, one, key]) assert.not.match(text, /<img|globalThis\.hurt=1<\/script>|\u202e/)
})

test('a search leads to the matching page, or reports that nothing was found', async () => {
  const sender = /sender=([0-9a-f]{8})/.exec((await page(`/tx/${txId}`)).text)?.[1] ?? ''
  const prefix = KEY.slice(0, 6)
  for (const [typed, place] of [
    [sender, `/transactions?sender=${sender}`],
    [prefix, `/transactions?prefix=${encodeURIComponent(prefix)}`],
    [txId.slice(0, 10), `/tx/${txId.slice(0, 10)}`],
    ['2', '/signer/2'],
    ['signer-3', '/signer/3'],
    ['Signer 3', '/signer/3'],
    [KEY, `/key/${encodeURIComponent(KEY)}`],
    ['', '/'],
  ] as const)
    assert.is((await page(`/search?q=${encodeURIComponent(typed)}`)).headers.get('location'), place)
  for (const query of [`sender=${sender}`, `prefix=${encodeURIComponent(prefix)}`])
    assert.ok((await page(`/transactions?${query}`)).text.includes(`href="/tx/${txId}"`), query)
  for (const query of ['sender=000000', 'prefix=nothing'])
    assert.match((await page(`/transactions?${query}`)).text, /No stored transaction matches/)
  assert.match((await page('/search?q=nothing')).text, /Nothing matches “nothing”/)
  assert.match((await page('/key/nothing')).text, /No transaction has used this key/)
  assert.is((await page('/tx/00000000')).status, 404)
  assert.is((await page('/signer/99')).status, 400)
  assert.is((await page('/elsewhere')).status, 404)
  assert.is((await page('/%ff')).status, 404)
  assert.is((await page('/key/%ff')).status, 400)
})

test('the links to earlier pages list each transaction once, and keep the search', async () => {
  const lines = Array.from({ length: 23 }, (_, i) => JSON.stringify({ deps: ['paged'], payload: `p${i}` }))
  await cluster.good(['tx', 'submit', '--batch', '-'], lines.join('\n'))
  await executedEverywhere('paged', lines.length)
  for (const first of ['/transactions?prefix=pag', '/key/paged']) {
    const one = (await page(first)).text
    const two = (await page(/href="([^"]*)">Earlier/.exec(one)?.[1]?.replaceAll('&amp;', '&') ?? '')).text
    const ids = [one, two].map((text) => text.match(/href="\/tx\/\w+/g) ?? [])
    assert.equal([...ids.map(({ length }) => length), new Set(ids.flat()).size], [20, 3, 23], first)
    assert.not.match(two, />Earlier</)
  }
})

test('other sites cannot read the explorer, and only the page opened with the secret can make changes', async () => {
  assert.is((await page('/', { headers: { origin: 'http://elsewhere.example' } })).status, 403)
  assert.is((await page('/', { method: 'PUT' })).status, 405)
  const post = (path: string, token: string, body = '{"payload":"p","deps":"a"}') =>
    page(path, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json', authorization: `Bearer ${token}` },
    })
  const secret = opened.replace(/.*secret=/, '')
  assert.is((await post('/do/submit', 'x'.repeat(48))).status, 401)
  assert.is((await post('/do/elsewhere', secret)).status, 404)
  assert.is((await post('/do/submit', secret, '[1')).status, 400)
  assert.match((await post('/do/kill', secret, '{"signer":"-1"}')).text, /the signer must be a whole number, not “-1”/)
  assert.match((await post('/do/submit', secret)).text, /"path":"\/tx\/[0-9a-f]{64}"/)
  assert.match(
    (await page('/')).headers.get('content-security-policy') ?? '',
    /^default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-[^']+'; worker-src 'self'; connect-src 'self'; .* frame-ancestors 'none'$/,
  )
})

test('another user of the machine sees nothing, and the cookie of a visitor allows no action', async () => {
  const paths = ['/', `/tx/${txId}`, '/transactions', '/data', `/proof/${txId}`, `/search?q=${txId}`]
  const cookie = (await page('/sign-in', { method: 'POST' })).headers.get('set-cookie')?.split(';')[0] ?? ''
  const wrong = [{}, { cookie: cookie.replace(/=.*/, `=${'0'.repeat(48)}`) }, secretHeader('0'.repeat(48))]
  for (const headers of wrong) {
    for (const path of paths) {
      const { status, text } = await page(path, { headers })
      assert.equal([status, text.includes(txId)], [401, false], path)
    }
    assert.is((await page('/sign-in', { method: 'POST', headers })).status, 401)
    assert.not.match((await page('/', { method: 'PUT', headers })).text, 'data-run="')
  }
  assert.match((await page(`${await overviewOf(opened)}tx/${txId}`, { headers: { cookie } })).text, 'Succeeded')
  for (const base of ['', `/~${'0'.repeat(32)}`])
    assert.is((await page(`${base}/tx/${txId}`, { headers: { cookie } })).status, 401, 'the cookie needs its path')
  const headers = { cookie, authorization: `Bearer ${cookie.replace(/.*=/, '')}`, 'content-type': 'application/json' }
  assert.is((await page('/do/submit', { method: 'POST', headers, body: '{"payload":"p","deps":"a"}' })).status, 401)
})

test('cluster up --explorer shows the cluster until Ctrl-C, which leaves it running', async () => {
  // With this PATH the command finds no browser.
  const env = { PATH: cluster.folder }
  const up = await cluster.process(['cluster', 'up', '--explorer', '--json'], { env, stopAt: /"explorer"/ })
  assert.is(up.code, 0, up.stderr)
  assert.match(String(jsonOf(up)['explorer']), /^http:\/\/127\.0\.0\.1:\d+\/#secret=[0-9a-f]{48}$/)
  assert.is((await cluster.document(['cluster', 'status']))['ready'], true)
})

if (chromiumPath === undefined) {
  if (isLongRun)
    skipped(
      1,
      'no chromium on this machine: the explorer’s pages were not opened in one (apt-get install chromium)',
      'chromium',
    )
} else {
  test('a server at another port gets neither the cookie nor its path from the browser', async () => {
    const received: string[] = []
    const other = createServer(({ rawHeaders }, response) => {
      received.push(...rawHeaders)
      response.end('another server')
    }).listen(0, '127.0.0.1')
    await once(other, 'listening')
    const work = async (browser: BrowserContext) => {
      const tab = await browser.newPage()
      await signIn(tab, opened)
      await tab.goto(`${url}search?q=${txId}`, { waitUntil: 'commit' })
      await tab.getByText('Succeeded').first().waitFor()
      await tab.locator('[data-check].good').first().waitFor({ state: 'attached' })
      await tab.evaluate(`location.href = 'http://127.0.0.1:${(other.address() as AddressInfo).port}/'`)
      await tab.getByText('another server').waitFor()
      assert.not.match(received.join('\n'), /^cookie$|\/~/im)
    }
    await withChromium(work, { offline: false }).finally(() => other.close().closeAllConnections())
  })

  test('a tab that stays open lets the next server at the port plant no page in the browser', async () => {
    const stopping = new Explorer({ home: cluster.home, cluster: 'default' }, loadCrypto())
    const address = await stopping.listen(0)
    const paths: string[] = []
    const next = createServer(({ url: path = '' }, response) => {
      if (path === '/favicon.ico') return void response.end()
      if (paths.push(path) > 1) return void response.writeHead(302, { location: '/planted' }).end()
      response.end('<div id="content" data-live><meta http-equiv="refresh" content="0;url=/planted"></div>')
    })
    const work = async (browser: BrowserContext) => {
      const tab = await browser.newPage()
      await signIn(tab, address)
      stopping.close()
      await once(next.listen(Number(new URL(address).port), '127.0.0.1'), 'listening')
      await until('three requests of the tab', () => paths.length >= 3)
      assert.not.match(paths.join(), 'planted')
      await tab.getByText('The explorer has stopped').waitFor()
    }
    await withChromium(work, { offline: false }).finally(() => {
      stopping.close()
      next.close().closeAllConnections()
    })
  })

  longTest(
    'in a browser, pages stay up to date, ids are links, and the authorized page can submit and kill',
    async () => {
      const work = async (browser: BrowserContext) => {
        const overview = await overviewOf(opened)
        const able = await browser.newPage()
        await able.goto(url)
        await able.getByRole('heading', { name: 'Sign in' }).waitFor()
        await signIn(able, opened)
        const tab = await browser.newPage()
        const said: string[] = []
        tab.on('console', (message) => said.push(message.text()))
        tab.on('pageerror', (error) => said.push(String(error)))
        await tab.goto(url)
        const next = await cluster.tx(['submit', 'another', '--deps', 'a'])
        await tab.locator(`a[href$="/tx/${next.txId}"]`).waitFor()
        assert.ok(await tab.getByRole('button', { name: 'Submit' }).isVisible(), 'a further tab has the actions')
        await tab.getByRole('searchbox').fill(txId.slice(0, 12))
        await tab.keyboard.press('Enter')
        await tab.getByText('globalThis.hurt=1').first().waitFor()
        assert.is(await tab.evaluate('globalThis.hurt'), undefined)
        await tab.goBack()
        // The address without the secret is refused, and its sign-in page then leads to the overview.
        assert.equal([tab.url(), said.map((text) => /\b401\b/.test(text))], [overview, [true]])
        await able.bringToFront()
        assert.is(able.url(), overview, 'the secret does not stay in the address')
        await able.getByLabel('payload').fill('from the page')
        await able.getByLabel('deps').fill('a')
        assert.is((await act(formOf(able, 'Submit'))).message, 'The transaction succeeded. Show the result')
        await able.getByText('from the page', { exact: true }).first().waitFor()
        await able.goto(`${overview}signer/3`)
        const posts: string[] = []
        able.on('request', (request) => request.method() === 'POST' && posts.push(request.url()))
        await able.getByRole('button', { name: 'Evict' }).click()
        await able.getByRole('button', { name: 'Cancel' }).click()
        assert.equal(await act(formOf(able, 'Kill')), {
          consequence:
            'Signer 3 will be down until you restart it. Without it, the cluster has no quorum, and commits nothing.',
          message: 'Signer 3 was killed.',
        })
        assert.equal(posts, [`${overview}do/kill`], 'a cancelled action is not sent')
        await able.getByText('not responding').first().waitFor()
      }
      await withChromium(work, { offline: false })
    },
  )
}

test('while a signer is down, a batch has its page and a sender is found', async () => {
  await cluster.musig(['cluster', 'kill', '3'])
  const { text } = await page(`/tx/${txId}`)
  const [, batchId] = /href="\/certificate\/(\w+)/.exec(text) ?? []
  const [, sender] = /sender=(\w+)/.exec(text) ?? []
  assert.is((await page(`/tx/${batchId}`)).status, 200)
  assert.is((await page(`/search?q=${sender}`)).headers.get('location'), `/transactions?sender=${sender}`)
})

test('the page for a stopped cluster says so and shows how to start it', async () => {
  await cluster.good(['cluster', 'down'])
  // The previous poll may be a second old.
  await new Promise((resolve) => setTimeout(resolve, 1_100))
  const { status, text } = await page('/')
  assert.is(status, 200)
  assert.match(
    text,
    /Down<\/strong>: signers 0–3 are down<.*To start the signers that are down, run: musig cluster up</,
  )
  assert.not.match(text, /class="link" d=/, 'no link of an earlier poll is drawn')
})

test.run()
