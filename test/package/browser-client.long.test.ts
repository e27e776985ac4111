// time limit: 600 s
/** The packed client and its example page in Chromium, against a cluster of real processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../commands/live-cluster.js'
import { freePorts } from '../free-ports.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { chromiumPath, withChromium } from './chromium.js'
import { Project } from './packed.js'

/** Defines the names that the steps of the test use in a page. */
const PRELUDE = `
import * as musig from 'musig-paxos/browser'
const { addresses, token, manifest: json } = JSON.parse(document.getElementById('settings').textContent)
const manifest = musig.readManifest(json)
const secretKey = new Uint8Array(32).fill(7)
Object.assign(globalThis, {
  addresses,
  patient: { timeoutMs: 60000 },
  culprits: [],
  seen: [],
  connect: (options) => new musig.Client({ addresses, manifest, token, onCulprit: ({ node }) => culprits.push(node), ...options }),
  opening: (name) => musig.newTransaction(manifest, { ...musig.openPayload(name, 100), secretKey }),
  payment: () => musig.newTransaction(manifest, { ...musig.transferPayload('ann', 'bob', 1), secretKey }),
  failure: (work) => work.then(() => 'no error', ({ code, message }) => code + ': ' + message),
})`

const cluster = new LiveCluster()
const folder = join(cluster.home, 'clusters', 'default')
const tokenFile = join(cluster.folder, 'page.token')

/** Runs the body of an async function in the page. */
const run = <T>(page: Page, body: string) => page.evaluate(`(async () => { ${body} })()`) as Promise<T>
const seenAtLeast = (page: Page, count: number) =>
  until(`the page has received ${count} transactions`, () => run(page, `return seen.length >= ${count}`), 120_000, 200)

async function usesExample(page: Page): Promise<void> {
  await page.getByText('Connected to').waitFor()
  await page.getByRole('button', { name: 'Open with 100' }).click()
  await page.getByText('Opened alice (verified).').waitFor()
  await page.getByRole('button', { name: 'Read the balance' }).click()
  await page.getByText(/^alice: .*100.* \(verified\)/).waitFor()
  await page.getByText(/on acct:alice: ok/).waitFor()
}

async function submitsAndReads(page: Page): Promise<void> {
  const outcome = await run(
    page,
    `globalThis.client = connect()
    const results = await client.submitAll([opening('ann'), opening('bob')], patient)
    globalThis.stop = await client.subscribe((result) => seen.push(result))
    const paid = await client.submit(payment(), patient)
    const { verified } = await client.read('acct:bob', patient)
    const file = await client.proveTransaction(await client.manifest(), paid.txId, patient)
    return [[...results, paid].map((one) => one.verified && one.receipt.ok), verified, file.type]`,
  )
  assert.equal(outcome, [[true, true, true], true, 'receipt'])
  await seenAtLeast(page, 1)
}

async function explainsRefusals(page: Page): Promise<void> {
  const failure = (work: string) => run<string>(page, `return failure(${work})`)
  assert.match(await failure(`connect({ token: 'wrong' }).subscribe(() => {})`), /token is unknown.*HTTP 401/)
  assert.match(await failure(`connect({ token: 'wrong' }).watch(['a'], () => {})`), /^BAD_INPUT.*HTTP 401/)
  const unsendable = await failure(`connect({ token: 'se/cret' }).subscribe(() => {})`)
  assert.match(unsendable, /characters that a browser cannot send/)
  assert.not.match(unsendable, /se\/cret/)
  assert.match(await failure(`client.subscribe(() => {}, { after: '0-1~${'0'.repeat(32)}' })`), /HTTP 410/)
  assert.match(await failure('client.exportState()'), /^UNSUPPORTED/)
  assert.match(await failure(`(async () => connect({ clusterFile: 'cluster.json' }))()`), /^BAD_INPUT: a web page/)
}

/** Signer 0 reports 999 wherever the truth is 100. */
async function rejectsForgeries(page: Page): Promise<void> {
  const liar = await LyingProxy.start(await run(page, 'return addresses[0]'))
  const forge = (text: string) => text.replace(/(balance\\?":)100\b/g, '$1999')
  liar.lies = {
    respond: (_, forward) => forward().then((response) => ({ ...response, body: forge(response.body) })),
    stream: (message) => [forge(message)],
  }
  try {
    const outcomes = await run<Record<string, [string, number[]]>>(
      page,
      `const outcomes = {}
      for (const verify of [false, true]) {
        const attempt = async (name, work) => {
          const misled = connect({ addresses: ['${liar.url}', ...addresses.slice(1)], verify })
          outcomes[name + verify] = [JSON.stringify(await work(misled)), culprits.splice(0)]
          misled.close()
        }
        await attempt('submit ', async (misled) => (await misled.submit(opening('s' + verify), { ...patient, to: 0 })).receipt)
        await attempt('read ', (misled) => misled.query('acct:alice', { ...patient, fresh: false }))
        await attempt('subscribe ', (misled) => new Promise((resolve, reject) =>
          misled.subscribe(({ receipt }) => resolve(receipt), { keys: ['acct:t' + verify] })
            .then(() => client.submit(opening('t' + verify), patient)).catch(reject)))
      }
      return outcomes`,
    )
    for (const name of ['submit', 'read', 'subscribe']) {
      assert.match(outcomes[`${name} false`]?.[0] ?? '', /\b999\b/, `${name}: the forgery works without verification`)
      const [text = '', culprits = []] = outcomes[`${name} true`] ?? []
      assert.match(text, /\b100\b/, name)
      assert.equal(
        culprits.filter((node) => node !== 0),
        [],
      )
    }
  } finally {
    liar.close()
  }
}

async function failsOver(page: Page): Promise<void> {
  await run(page, `stop(); seen.length = 0; await connect().subscribe((one) => seen.push(one), { keys: ['acct:ann'] })`)
  await run(page, `await connect().watch(['acct:ann'], (one) => { globalThis.watched = one }, patient)`)
  await cluster.good(['cluster', 'kill', '0'])
  const ids = await run<string[]>(
    page,
    `const ids = []
    for (let i = 0; i < 3; i++) ids.push((await connect().submit(payment(), { ...patient, to: 0 })).txId)
    return ids`,
  )
  await seenAtLeast(page, 3)
  await until('the watch has the balance', () => run(page, 'return watched.verified && watched.value.balance === 96'))
  assert.equal(
    await run(page, 'return seen.map(({ txId, verified }) => [txId, verified])'),
    ids.map((id) => [id, true]),
  )
  assert.match(await run(page, `return JSON.stringify(await connect().query('acct:bob', patient))`), /\b104\b/)
}

/** Even with the token, a page of another origin can neither read nor write. */
async function refusesOtherOrigins(browser: BrowserContext, port: number, html: string, script: string) {
  const page = await browser.newPage()
  await page.goto(`http://127.0.0.1:${port}/`)
  await page.setContent(html.replace(/<script type="module".*/, ''))
  await page.addScriptTag({ content: script })
  for (const work of [`query('acct:bob')`, `submit(opening('eve'), { timeoutMs: 2000 })`, 'subscribe(() => {})'])
    assert.match(await run(page, `return failure(connect().${work})`), /^(UNREACHABLE|TIMED_OUT)/, work)
  const submission = `connect().submit(opening('eve'), { timeoutMs: 2000 })`
  assert.is(await run(page, `return ${submission}.catch(({ definite }) => definite)`), false)
  await cluster.refused(['query', 'acct:eve'], 2, 'NOT_FOUND', /acct:eve/)
}

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
else
  test('a page submits, reads, subscribes, fails over, and rejects forged results', async () => {
    const project = new Project(['esbuild'])
    const [port = 0] = await freePorts(1)
    const origin = `http://localhost:${port}`
    await cluster.good(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--pack', '5', '--machine', 'ledger'])
    await cluster.good([
      'access',
      'add',
      'page',
      '--role=submit',
      '--origin',
      origin,
      '--file',
      join(folder, 'access.json'),
      '--out',
      tokenFile,
    ])
    const example = join(project.installed, 'examples', 'web-client', 'serve.mjs')
    const server = spawn(process.execPath, [example, folder, tokenFile, String(port)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    try {
      await once(server.stdout, 'data')
      const { signers } = JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8'))
      for (const { url } of signers)
        await until(
          'the signer knows the origin',
          async () => (await fetch(`${url}/healthz`, { headers: { origin } })).ok,
        )
      const stdin = { contents: PRELUDE, resolveDir: project.folder }
      const script =
        (await build({ stdin, bundle: true, platform: 'browser', write: false })).outputFiles[0]?.text ?? ''
      const inBrowser = async (browser: BrowserContext) => {
        const page = await browser.newPage()
        const [errors, urls]: [string[], string[]] = [[], []]
        page.setDefaultTimeout(120_000)
        page.on('pageerror', (error) => errors.push(String(error)))
        page.on('request', (request) => urls.push(request.url()))
        page.on('websocket', (socket) => urls.push(socket.url()))
        await page.goto(origin)
        await usesExample(page)
        await page.addScriptTag({ content: script })
        for (const step of [submitsAndReads, explainsRefusals, rejectsForgeries, failsOver]) await step(page)
        await refusesOtherOrigins(browser, port, await (await fetch(origin)).text(), script)
        assert.equal(errors, [])
        const token = readFileSync(tokenFile, 'utf8').trim()
        assert.ok(urls.some((url) => url.startsWith('ws:')) && !urls.some((url) => url.includes(token)))
      }
      await withChromium(inBrowser, { offline: false })
    } finally {
      server.kill()
      project.remove()
    }
  })

test.after(() => cluster.end())
test.run()
