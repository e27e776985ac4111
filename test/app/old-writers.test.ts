// runs in CI
// time limit: 300 s
/** An old page's client and an old back end keep writing on four signers while an upgrade turns euros into cents. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { App, Outcome } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import { type Page, storedKey } from '../../src/lib/app/machine/keys.js'
import { Client } from '../../src/lib/client/client.js'
import { Bench } from '../commands/musig.js'
import { publicKeyOf, secretKeyOf, timeoutMs } from '../node/api/users/user-cluster.js'
import { hasRelease, sourcesOfRelease } from '../old-release.js'
import { until } from '../until.js'
import { bundleOfText, codeOf } from './notes-kit.js'

const ANN = 'ann@north'
const AS_STAFF = { secretKey: secretKeyOf('staff'), timeoutMs }
const bench = new Bench()
const clusterFile = join(bench.home, 'clusters/default/cluster.json')
const clients: Client[] = []

const ROWS_IN_CENTS =
  'for (const one of [claims, paid]) one.migrate(2, (old) => ({ ...old, amount: 100 * old.amount }));'
const TIMERS_IN_CENTS = 'due.migrate(2, (id, euros) => [id, 100 * euros]);'

/** Version 2 has cents, and version 3 has lost that migration. Like a strict schema, `exactly` refuses further fields. */
const bundle = (
  version: number,
  library = '../../src/app.js',
  migrations = version === 2 ? ROWS_IN_CENTS + TIMERS_IN_CENTS : '',
) =>
  bundleOfText(`import { anyKey, defineApp, eventLog, table, timer } from ${JSON.stringify(library)}
const claims = table('claim', ({ id }) => ['public', id])
const notes = table('note', ({ id }) => ['public', id])
const paid = eventLog('paid', () => 'public')
function exactly({ id, amount, ...others }) {
  if (Object.keys(others).length > 0) throw new Error('unknown fields')
  return { id, amount }
}
const due = timer('due', (_, id, amount) => claims.put({ id, amount }))
${migrations}
const operations = {
  schedule: anyKey(exactly, ({ timeMs }, { id, amount }) => due.set(timeMs + 86_400_000, id, amount)),
  claim: anyKey(exactly, (_, claim) => claims.put(claim)),
  withdraw: anyKey(exactly, (_, { id }) => claims.delete('public', id)),
  note: anyKey(exactly, (_, { id }) => notes.put({ id })),
  review: anyKey(exactly, (_, { id }) => notes.put({ id, isClaimed: claims.get('public', id) !== undefined })),
  pay: anyKey(exactly, (_, payment) => paid.append(payment)),
}
export const { apply, onTimer, keysOf, query, migrate, ${migrations.includes('due') ? 'migrateTimer,' : ''} dataVersion } = defineApp({ dataVersion: ${version}, tables: [], operations })`)

async function musig(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await bench.here(args)
  assert.is(code, 0, stdout + stderr)
}

function connect(dataVersion: number | [number, number], options: object = {}): AppClient<App> {
  const client = new Client({ clusterFile, ...options })
  clients.push(client)
  return new AppClient(client, { dataVersion })
}

/** The first bundle is a stored one of 0.10.0, which knows nothing of its callers' versions. */
async function startCluster(): Promise<{ page: AppClient<App>; backEnd: AppClient<App> }> {
  const stored = bundle(1, join(sourcesOfRelease(bench, 'efe4b274'), 'app.ts'))
  const values = bench.file('values.json', JSON.stringify({ issuers: { north: publicKeyOf('staff') } }))
  await musig('cluster', 'up', '-n', '4', '--pack', '4', '--machine', stored, '--initial-values', values)
  const tokenFile = join(bench.folder, 'page.token')
  const files = ['--file', join(clusterFile, '../access.json'), '--out', tokenFile]
  await musig('access', 'add', 'page', '--role', 'user', '--per-second', '0', ...files)
  const backEnd = connect(1)
  const enrolment = { account: ANN, device: publicKeyOf(ANN), signedInAtMs: 1 }
  assert.is(codeOf(await backEnd.submit('account.enrol', enrolment, AS_STAFF)), 'ok')
  const page = connect(1, { token: readFileSync(tokenFile, 'utf8').trim(), user: { secretKey: secretKeyOf(ANN) } })
  const canRead = () => page.list('note', ['public']).then(Boolean, () => false)
  await until('the signers know the token', canRead, timeoutMs)
  return { page, backEnd }
}

/** Repeats each call until `stop`, and lists the codes of its outcomes. */
function keepWriting(calls: Record<string, (id: string) => Promise<Outcome<unknown>>>) {
  const codes = new Map(Object.keys(calls).map((name): [string, string[]] => [name, []]))
  let isRunning = true
  const loops = Object.entries(calls).map(async ([name, call]) => {
    for (let i = 0; isRunning; i++) codes.get(name)?.push(await call(`${name} ${i}`).then(codeOf, String))
  })
  return {
    codes,
    async awaitProgress(): Promise<void> {
      const before = [...codes.values()].map(({ length }) => length)
      const hasProgressed = () => [...codes.values()].every(({ length }, i) => length > Number(before[i]) + 2)
      await until('every writer has gone on', hasProgressed, timeoutMs)
    },
    stop(): Promise<unknown> {
      isRunning = false
      return Promise.all(loops)
    },
  }
}

async function amountsOfClaims(app: AppClient<App>): Promise<unknown[]> {
  const amounts: unknown[] = []
  for (let after: string | null | undefined; after !== null; ) {
    const page: Page<unknown> = await app.list('claim', ['public'], { after, timeoutMs })
    amounts.push(...page.rows.map((row) => Object(row).amount))
    after = page.next
  }
  return amounts
}

async function changeUnit(): Promise<void> {
  const { page, backEnd } = await startCluster()
  const payOnce = (app: AppClient<App>) => app.submit('pay', { id: 'rent', amount: 6 }, { ...AS_STAFF, id: 'once' })
  assert.equal(await payOnce(backEnd), { ok: true, result: 1 })
  assert.is(codeOf(await backEnd.submit('schedule', { id: 'later', amount: 600 }, AS_STAFF)), 'ok')
  const forgetful = await bench.here(['machine', 'upgrade', bundle(2, undefined, ROWS_IN_CENTS), '--yes'])
  assert.match(forgetful.stderr.replace(/\s+/g, ' '), 'a pending timer “due” has the argument 600')
  const [claimKey, noteKey] = [
    (id: string) => storedKey('claim', ['public', id]),
    (id: string) => storedKey('note', ['public', id]),
  ]
  const load = keepWriting({
    'claim of the page': (id) => page.submit('claim', { id, amount: 600 }, { id: id.replaceAll(' ', '-'), timeoutMs }),
    'claim of the back end': (id) => backEnd.submit('claim', { id, amount: 600 }, AS_STAFF),
    'claim with its keys': (id) => backEnd.submit('claim', { id, amount: 600 }, { ...AS_STAFF, deps: [claimKey(id)] }),
    'note of the page': (id) => page.submit('note', { id }, { uses: [claimKey(id), noteKey(id)], timeoutMs }),
    'note with its keys': (id) => backEnd.submit('note', { id }, { ...AS_STAFF, deps: [claimKey(id), noteKey(id)] }),
  })
  try {
    await load.awaitProgress()
    await musig('machine', 'upgrade', bundle(2), '--yes')
    await load.awaitProgress()
  } finally {
    await load.stop()
  }
  const current = connect(2)
  const pending = await current.client.query('musig:timer:due:*', { timeoutMs })
  assert.match(JSON.stringify(pending), '"id":["later",60000]')
  const amounts = await amountsOfClaims(current)
  assert.equal([...new Set(amounts)], [60_000])
  const accepted = [...load.codes].flatMap(([name, codes]) =>
    codes.filter((code) => name.startsWith('claim') && code === 'ok'),
  )
  assert.is(amounts.length, accepted.length)
  for (const [name, codes] of load.codes)
    assert.equal([...new Set(codes)], name.startsWith('claim') ? ['ok', 'VERSION_MISMATCH'] : ['ok'], name)

  // The stored bundle has remembered this id. Any program gets its result, and nothing is paid twice.
  for (const app of [backEnd, current, connect(3)]) assert.equal(await payOnce(app), { ok: true, result: 1 })
  const attempt = async (app: AppClient<App>, operation: string) =>
    codeOf(await app.submit(operation, { id: 'late', amount: 6 }, AS_STAFF))
  for (const operation of ['pay', 'withdraw', 'review'])
    assert.is(await attempt(backEnd, operation), 'VERSION_MISMATCH')
  assert.is(await attempt(connect(3), 'note'), 'VERSION_MISMATCH')
  for (const app of [current, connect([1, 2]), connect([2, 3])]) assert.is(await attempt(app, 'claim'), 'ok')
  const unversioned = await current.client.submitJson(
    { op: 'claim', id: 'late', amount: 6 },
    { ...AS_STAFF, deps: 'auto' },
  )
  assert.ok(unversioned.receipt.ok)

  // A caller that lists its keys is judged by the migrations in the code alone.
  const { stderr } = await bench.here(['machine', 'upgrade', bundle(2, undefined, ''), '--yes'])
  const withKeys = await backEnd.submit('claim', { id: 'late', amount: 6 }, { ...AS_STAFF, deps: [claimKey('late')] })
  assert.is(codeOf(withKeys), 'VERSION_MISMATCH')
  assert.match(stderr, 'the table “claim”')

  await musig('machine', 'upgrade', bundle(3), '--yes')
  const codes = [await attempt(backEnd, 'claim'), await attempt(backEnd, 'note'), await attempt(current, 'claim')]
  assert.equal(codes, ['VERSION_MISMATCH', 'ok', 'ok'])
}

test.after(async () => {
  for (const client of clients) client.close()
  await bench.here(['cluster', 'rm'])
  bench.remove()
})

if (hasRelease(1))
  test('no old writer stores a value in the wrong unit, and operations on other tables go on', changeUnit)

test.run()
