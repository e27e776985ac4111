// runs in CI
/** A developer looks into a running application: with dry runs as an account, and with the explorer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { Client } from '../../../src/lib/client/client.js'
import { draftNew } from '../../../src/lib/tools/cluster/submission/submit-one.js'
import { listPage } from '../../../src/lib/tools/explorer/transaction-list-pages.js'
import { failureOf, notesFile } from '../../app/notes-kit.js'
import { isLongRun, longTest } from '../../long-run.js'
import { publicKeyOf, secretKeyOf, startUserCluster, timeoutMs } from '../../node/api/users/user-cluster.js'
import { chromiumPath } from '../../package/chromium.js'
import { complaints } from '../../package/complaints.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { OpenedExplorer } from './opened.js'

const ROWS = isLongRun ? 50_000 : 300
const HOSTILE = '"><img src=x onerror=hurt=1>\u202e#?%:*'

const explorer = new OpenedExplorer()
const { cluster } = explorer
let client: Client

async function submit(sender: string, payload: object) {
  const result = await client.submitJson(payload, { deps: 'auto', secretKey: secretKeyOf(sender), timeoutMs })
  assert.ok(result.receipt.ok, JSON.stringify(result.receipt))
  return result
}

const runAs = (account: string, payload: object, ...flags: string[]) =>
  cluster.musig(['tx', 'submit', JSON.stringify(payload), '--account', account, ...flags])
const get = (path = '') => explorer.read(path.replaceAll('&amp;', '&'))
const keyLinksIn = (html: string) => html.match(/(?<=href=")\/key\/[^"]*/g) ?? []

test.before(async () => {
  const counter = Array.from({ length: ROWS }, (_, value) => ({ name: `c${100_000 + value}`, value }))
  const note = [
    {
      scope: 'team/red',
      id: HOSTILE.replace('\u202e', ''),
      slug: '',
      tags: [HOSTILE],
      rank: 7,
      stars: 0,
      [HOSTILE]: 1,
    },
  ]
  const values = cluster.file(
    'values.json',
    JSON.stringify({ issuers: { north: publicKeyOf('login') }, rows: { counter, note } }),
  )
  await cluster.good(['cluster', 'up', '-n', '1', '--machine', notesFile(1), '--initial-values', values])
  client = cluster.client()
  await submit('login', { op: 'account.enrol', account: 'ann@north', device: publicKeyOf('ann'), signedInAtMs: 1 })
  await submit('ann', { op: 'write', id: 'first' })
  await submit('login', { op: 'account.ban', account: 'eve@north', atMs: 1 })
  await explorer.listen()
})
test.after(async () => {
  client?.close()
  await explorer.end()
})

test('a dry run acts as an account, with or without a device, and stores nothing', async () => {
  const { digest } = await client.stateDigest()
  const { stdout } = await runAs('ann@north', { op: 'erase', id: 'first' }, '--dry-run', '--deps', 'auto')
  assert.match(stdout, `Keys: device:${publicKeyOf('ann')}`)
  assert.match(stdout, /in:ann@north:note:first: \{.*→ nothing/)
  assert.match((await runAs('new@north', { op: 'whoAmI' }, '--dry-run')).stdout, 'Succeeds with "new@north"')
  assert.match((await runAs('new@north', { op: 'write', id: 'x' }, '--dry-run')).stdout, 'new@north:note:x: nothing →')
  assert.is((await client.stateDigest()).digest, digest)
})

test('an account cannot be given to a real submission, and must be able to sign in', async () => {
  for (const [message, account, ...flags] of [
    ['add --dry-run', 'ann@north'],
    ['leave out', 'ann@north', '--dry-run', '--deps', 'a'],
    ['banned', 'eve@north', '--dry-run'],
    ['no issuer', 'ann@west', '--dry-run'],
    ['must look like', '', '--dry-run'],
  ] as const) {
    const { code, stderr } = await runAs(account, { op: 'whoAmI' }, ...flags)
    assert.is(code, 2, stderr)
    assert.match(stderr, message)
  }
})

test('a user can neither act as an account nor list entries', async () => {
  const users = await startUserCluster(1)
  try {
    const draft = draftNew(users.manifest, { deps: [], payload: utf8('[]') })
    const options = { account: 'ann@north', timeoutMs }
    assert.match(await failureOf(() => users.clientOf('bob').dryRun(draft, options)), 'the role “user”')
    assert.match(await failureOf(() => users.clientOf('bob').entries()), 'the role “user”')
  } finally {
    await users.stop()
  }
})

test('tables and keys come in pages', async () => {
  for (const path of ['/data?table=counter', '/data?prefix=in:private:']) {
    const first = await get(path)
    const second = await get(/href="([^"]*)">Next/.exec(first)?.[1])
    const expected = Array.from({ length: 100 }, (_, i) => `/key/in%3Aprivate%3Acounter%3Ac${100_000 + i}`)
    assert.equal([...keyLinksIn(first), ...keyLinksIn(second)], expected)
  }
  const page = await get('/data')
  for (const link of ['table=counter', 'table=locker', 'table=note.byRank', 'prefix=device%3A'])
    assert.match(page, `"/data?${link}"`)
  assert.is(keyLinksIn(await get('/data?table=note&scope=team/red')).length, 1)
})

test('a row links to its history, which names the account, and hostile text stays text', async () => {
  const table = await get('/data?table=note')
  assert.match(table, '<th scope="col">stars</th>')
  const [ofAnn, hostile] = keyLinksIn(table)
  const history = await get(ofAnn)
  for (const page of [history, await get(/\/tx\/\w+/.exec(history)?.[0])]) assert.match(page, '>ann@north</a>')
  const searches = ['prefix', 'table', 'table=note&scope'].map((name) => `/data?${name}=${encodeURIComponent(HOSTILE)}`)
  for (const page of [table, ...(await Promise.all([hostile, '/data?prefix=in:team', ...searches].map(get)))]) {
    assert.match(page, '&lt;img src=x')
    assert.not.match(page, /<img|\u202e/)
  }
})

test('a timer that only set itself again does not look like one that ran', async () => {
  await submit('ann', { op: 'promote', id: 'first' })
  // This timer lacks the key of the device's grants at first.
  await submit('ann', { op: 'inviteLater' })
  await until('all timers have run', async () => Object(await client.query('musig:timer:*')).entries.length === 0)
  const { transactions } = await client.listPage({ limit: 50 })
  const firings = transactions.filter((one) => one.client === null && one.receipt?.ok)
  // The promotion runs three times, and sets itself again after the first two.
  assert.is(firings.filter((one) => one.onlySetTimerAgain === false).length, 3 + 1)
  const postponed = firings.find((one) => one.onlySetTimerAgain)
  assert.ok(postponed)
  assert.match(await get('/transactions'), 'Set again')
  assert.match(await get(`/tx/${postponed.txId}`), 'only set itself again, and changed nothing else')
  const { onlySetTimerAgain: _, ...forgotten } = postponed
  const filter = { before: undefined, sender: undefined, prefix: undefined }
  assert.match(listPage('default', { transactions: [forgotten], next: null }, filter), 'Fired')
})

test('an operation that was sent twice with one id does not look as if it had run twice', async () => {
  for (let i = 0; i < 2; i++) await submit('ann', { op: 'whoAmI#once' })
  assert.equal((await get('/transactions?prefix=app.id:')).match(/(?<=>)(?:Repeat|Succeeded)/g), [
    'Repeat',
    'Succeeded',
  ])
})

test('a change that a timer has undone does not count, and one of equal length does', async () => {
  const code = `import 'musig:sandbox'
    const step = (state, value) => {
      state.set('a', value < 2 ? 1 : 2)
      if (value < 3) state.setTimer('t', { atMs: 0, deps: ['a'], value: value + 1 })
      return { ok: true, result: null }
    }
    export const apply = (_, state) => step(state, 0)
    export const onTimer = ({ value }, state) => step(state, value)
    export const query = () => 'the same for every path'`
  const { operator, run, stop } = await startUserCluster(1, { code })
  try {
    await run()
    const effects = async () => (await operator.list()).flatMap((one) => one.onlySetTimerAgain ?? []).reverse()
    await until('three firings', async () => (await effects()).length === 3)
    assert.equal(await effects(), [true, false, false])
    assert.equal(await operator.entries({ prefix: 'a' }), { entries: [{ key: 'a', text: '2' }], next: null })
  } finally {
    await stop()
  }
})

if (chromiumPath === undefined) skipped(1, 'there is no Chromium', 'chromium')
else
  longTest('in a browser, the pages are accessible, and run no text as a script', () =>
    explorer.inBrowser(async (page) => {
      for (const name of ['Data', 'counter', 'Next', 'note']) {
        await page.getByRole('link', { name, exact: true }).click()
        await page.waitForLoadState()
        assert.equal(await complaints(page), [], name)
      }
      assert.is(await page.locator('img').count(), 0)
      await page.goto(`${explorer.url}transactions`)
      const badge = await page.getByText('Set again').first().boundingBox()
      assert.ok(badge && badge.x + badge.width < Number(page.viewportSize()?.width), 'long keys hide the status')
    }),
  )

test.run()
