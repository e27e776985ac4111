// runs in CI
// time limit: 240 s
/** Events, repeats, ranges, proofs and a removed index on four real signers. The tests share one cluster. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { descending, type Use } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { Client } from '../../src/lib/client/client.js'
import { pageSettingsOf } from '../../src/lib/client/page-settings.js'
import { readManifest } from '../../src/lib/protocol/model/manifest.js'
import { Bench } from '../commands/musig.js'
import { freshSeed } from '../fresh-seed.js'
import { isLongRun } from '../long-run.js'
import { publicKeyOf, secretKeyOf, timeoutMs } from '../node/api/users/user-cluster.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { until } from '../until.js'
import type { Bank } from './bank.js'
import { ALFA, bankFile, payoutsFrom, refsOf } from './bank-kit.js'
import { payments } from './bank-tables.js'
import { codeOf, failureOf } from './notes-kit.js'

const [EVENTS, KILLS] = isLongRun ? [2000, 20] : [200, 2]
const ANN = 'ann@north'
const AS_STAFF = { secretKey: secretKeyOf('staff'), timeoutMs }
const bench = new Bench()
const clusterFile = join(bench.home, 'clusters', 'default', 'cluster.json')
const tokenFile = join(bench.folder, 'page.token')
const opened: { close(): void }[] = []
let service: AppClient<Bank>

async function musig(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await bench.here(args)
  assert.is(code, 0, stdout + stderr)
  return stdout
}

/** Connects as a page does: with the role `user`, and with the present manifest alone. */
async function openPage() {
  const settings = pageSettingsOf(clusterFile)
  const proxies = await Promise.all(settings.addresses.map((address) => LyingProxy.start(address)))
  const client = new Client({
    addresses: proxies.map(({ url }) => url),
    manifest: readManifest(settings.manifest),
    token: readFileSync(tokenFile, 'utf8').trim(),
    user: { secretKey: secretKeyOf(ANN) },
  })
  opened.push(client, ...proxies)
  return { page: new AppClient<Bank>(client, { dataVersion: 1 }), proxies }
}

test.before(async () => {
  const values = bench.file('values.json', JSON.stringify({ issuers: { north: publicKeyOf('staff') } }))
  const size = ['-n', '4', '--tolerance', '1/3', '--pack', isLongRun ? '1' : '4', '--retention', '10s']
  await musig('cluster', 'up', ...size, '--machine', bankFile(1), '--initial-values', values)
  await musig(
    'access',
    'add',
    'page',
    '--role',
    'user',
    '--per-second',
    '0',
    '--file',
    join(clusterFile, '../access.json'),
    '--out',
    tokenFile,
  )
  service = new AppClient<Bank>(new Client({ clusterFile }), { dataVersion: 1 })
  const enrolment = { op: 'account.enrol', account: ANN, device: publicKeyOf(ANN), signedInAtMs: 1 }
  await service.client.submitJson(enrolment, { ...AS_STAFF, deps: 'auto' })
  const { page } = await openPage()
  await until('the signers know the token', async () => Boolean(await page.list('payment', [ANN])))
})

test.after.each(() => {
  for (const one of opened.splice(0)) one.close()
})

test.after(async () => {
  service?.close()
  await bench.here(['cluster', 'rm'])
  bench.remove()
})

test('a back end that is killed, and misses a retention period, books each event once and in order', async () => {
  const books = bench.file('books.txt', '')
  const booked = () => readFileSync(books, 'utf8').split('\n').slice(0, -1)
  const expected: string[] = []
  const { clusterId } = await service.client.manifest()
  /** Sends 100 operations at once, and returns the id of one of their transactions. */
  async function append(): Promise<string> {
    const sending = payoutsFrom(expected.length, 100).map(async (event) => {
      const outcome = await service.submit('change', { steps: [event] }, AS_STAFF)
      assert.ok(outcome.ok, JSON.stringify(outcome))
      expected[Number(outcome.result) - 1] = `${clusterId}:${String(outcome.result).padStart(15, '0')} ${event.ref}`
      return outcome.txId
    })
    return String((await Promise.all(sending))[0])
  }
  async function bookAndDie(count: number): Promise<void> {
    const program = fileURLToPath(new URL('bank-back-end.ts', import.meta.url))
    const child = spawn(process.execPath, ['--import', 'tsx', program, clusterFile, books], { stdio: 'inherit' })
    const ended = once(child, 'exit')
    await until(`${count} events are booked`, () => booked().length >= count).finally(() => child.kill('SIGKILL'))
    assert.equal(await ended, [null, 'SIGKILL'])
  }
  const random = new SeededRandom(freshSeed())
  for (let kills = 0; kills < KILLS; kills++) {
    const count = expected.length + random.pick([1, 10, 30, 60])
    const appended = append()
    if (kills === KILLS / 2) await untilPruned(await appended)
    await Promise.all([appended, bookAndDie(count)])
    await service.submit('change', { steps: [booked().length] }, AS_STAFF)
  }
  await bookAndDie(EVENTS)
  assert.is(expected.length, EVENTS)
  assert.equal(booked(), expected)
})

async function untilPruned(txId: string): Promise<void> {
  for (const from of [0, 1, 2, 3]) {
    async function isPruned(): Promise<boolean> {
      // An idle cluster prunes nothing.
      await service.submit('clock', {}, AS_STAFF)
      return /no longer has the batch|pruned/.test(await failureOf(() => service.proveOutcome(txId, { from })))
    }
    await until('the signer has pruned the transaction', isPruned, 90_000, 500)
  }
}

test('a reader outlasts an outage, ends with its signal or its client, and never skips an event', async () => {
  const { page, proxies } = await openPage()
  const ending = new AbortController()
  const warning = () => {
    // The outage lasts until the reader has noticed it.
    for (const proxy of proxies) proxy.lies = {}
  }
  const first = page.events('payout', ANN, { signal: ending.signal, timeoutMs, warning })
  const second = page.events('payout', ANN, { after: 1, timeoutMs })
  const event = { to: ANN, ref: 'own' } as const
  await service.submit('change', { steps: [event] }, AS_STAFF)
  assert.equal((await first.next()).value, {
    number: 1,
    cursor: `${(await page.client.manifest()).clusterId}:000000000000001`,
    event,
  })
  for (const { lies } of proxies) lies.respond = () => Promise.reject(new Error('the signer is down'))
  await service.submit('change', { steps: [event] }, AS_STAFF)
  for (const reader of [first, second]) assert.is((await reader.next()).value?.number, 2)
  const waiting = [first.next(), second.next()]
  ending.abort()
  assert.ok((await waiting[0])?.done)
  assert.match(await failureOf(() => page.events('payout', ANN, { after: 3, timeoutMs }).next()), 'has only 2 events')
  page.client.close()
  assert.ok((await waiting[1])?.done)

  const slow = service.events('payout', ALFA, { after: EVENTS, timeoutMs })
  await service.submit('change', { steps: payoutsFrom(0, 1) }, AS_STAFF)
  await slow.next()
  await service.submit('change', { steps: [...payoutsFrom(0, 2), EVENTS + 2] }, AS_STAFF)
  assert.match(await failureOf(() => slow.next()), `pass after: ${EVENTS + 2}`)
})

test('right keys save the search, and wrong or impossible ones change no outcome', async () => {
  const { page, proxies } = await openPage()
  const hasSearched = () => proxies.some(({ requests }) => requests.some((path) => path.startsWith('/api/deps')))
  const input = { ref: 'a', day: 1 }
  const right: Use<Bank>[] = [...payments.keysOf({ ...input, account: ANN }), ['payment.byDay', [ANN, 1, 'a']]]
  const impossible: Use<Bank>[][] = [
    ['x'.repeat(200)],
    [['payment.byDay', [ANN, -1, 'a']]],
    payoutsFrom(0, 70).map(({ ref }) => ref),
  ]
  for (const [i, uses] of [right, [], ...impossible].entries()) {
    assert.equal(await page.submit('pay', input, { uses, id: `uses-${i}`, timeoutMs }), { ok: true, result: i + 1 })
    assert.is(hasSearched(), uses !== right)
  }
})

test('signers push a range, and its list reports an upgrade that removes the index', async () => {
  const { page, proxies } = await openPage()
  const pushing = new Set<LyingProxy>()
  for (const proxy of proxies)
    proxy.lies.stream = (message) => {
      if (message.includes(`"steps":[[["in:${ANN}:payment.byDay:`)) pushing.add(proxy)
      return [message]
    }
  const [rising, falling, warnings]: [string[], string[], string[]] = [[], [], []]
  const live = { timeoutMs, warning: ({ code }: { code: string }) => warnings.push(code) }
  const showIn = (shown: string[]) => (rows: Parameters<typeof refsOf>[0]) => shown.push(refsOf(rows).join())
  const down = { min: descending(10), max: descending(11) }
  await page.watchList('payment.byDay', [ANN], showIn(rising), { ...live, min: 10, max: 11 })
  await page.watchList('payment.latest', [ANN], showIn(falling), { ...live, ...down })
  for (const day of [9, 12, 10, 11]) await page.submit('pay', { ref: `${day}`, day }, { timeoutMs })
  await until('both lists are right', () => rising.at(-1) === '10,11' && falling.at(-1) === '11,10')
  await until('three signers have pushed the range', () => pushing.size >= 3)
  assert.equal(refsOf(await page.list('payment.latest', [ANN], { ...down, timeoutMs })), ['11', '10'])

  await musig('machine', 'upgrade', bankFile(2))
  await until('the list reports an error', () => warnings.includes('NOT_FOUND'))
  assert.is(rising.at(-1), '10,11')
  assert.match(await failureOf(() => page.list('payment.byDay', [ANN], live)), 'no list “payment.byDay”')
  assert.match(await failureOf(() => page.watchList('payment.byDay', [ANN], showIn(rising), live)), 'no list')
  await page.submit('pay', { ref: 'new', day: 11 }, { timeoutMs })
  await until('the other list goes on', () => falling.at(-1) === '11,new,10')
})

test('a double click executes once, and its proofs verify offline although a signer hides the upgrade', async () => {
  const { page, proxies } = await openPage()
  for (const { lies } of proxies.slice(0, 1))
    lies.respond = async (url, forward) => {
      const response = await forward()
      return url.search.startsWith('?until=') ? { ...response, body: '{"reconfigurations":[]}' } : response
    }
  const verify = (file: object, ...flags: string[]) =>
    musig('verify', 'proof', bench.file('proof.json', JSON.stringify(file)), ...flags)
  const clicks = await Promise.all([0, 1].map((to) => page.submit('clock', {}, { id: 'click', to, timeoutMs })))
  assert.equal(clicks[0], clicks[1])
  for (const outcome of clicks) {
    assert.ok(outcome.ok)
    const text = await verify(await page.proveOutcome(outcome, { from: 0, timeoutMs }))
    assert.match(text, new RegExp(`^time +${outcome.result.date}, as the application`, 'm'))
  }
  const failure = await page.submit('pay', { ref: 'late', day: -1 }, { id: 'late', timeoutMs })
  assert.is(codeOf(failure), 'CLOSED')
  assert.match(await verify(await page.proveOutcome(failure, { timeoutMs })), /FAILED.*^time /ms)
  assert.match(await failureOf(() => page.proveOutcome({ ...failure })), 'pass the original')
  const { values } = JSON.parse(await verify(await page.prove('payment', [ANN, '9'], { timeoutMs }), '--json'))
  assert.equal(values[0].value, { account: ANN, count: 1, day: 9, ref: '9' })
})

test.run()
