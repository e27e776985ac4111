// runs in CI
// time limit: 300 s
/** Runs the application and the back end that building/events.md shows, on real signers. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { mock } from 'node:test'
import { buildSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openClientKey } from '../../../src/index.js'
import { handleEvents } from '../../../src/lib/app/client/handle-events.js'
import { ACCOUNT_HEADER, PUBLIC_KEY_HEADER } from '../../../src/lib/app/client/login-routes.js'
import { RowReader } from '../../../src/lib/app/client/row-reader.js'
import { outcomeOf } from '../../../src/lib/app/machine/failures.js'
import { storedKey } from '../../../src/lib/app/machine/keys.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { packageFolder } from '../../../src/lib/system/package-folder.js'
import { until } from '../../until.js'
import { bundleOfText, codeOf, failureOf } from '../notes-kit.js'
import { type CompanyServer, DealsService, keyOf } from './service.js'

const MAIN = `import { readFileSync } from 'node:fs'
import { clusterFileOf } from 'musig-paxos'
import { folderStore, Issuer } from 'musig-paxos/app/login'
import { decideClaims } from './src/server/decider.js'
const sealed = { store: folderStore('south'), partners: { north: process.argv[2] } }
const access = { secretKey: Buffer.from('south-login'.padEnd(32)), token: readFileSync('users.token', 'utf8') }
await decideClaims('default', new Issuer({ cluster: clusterFileOf('default'), name: 'south', ...access, sealed }))`
const BANK = { iban: 'DE89370400440532013000' }

const service = new DealsService()
const at = (path: string) => join(service.home, path)
let north: CompanyServer
let ann: Awaited<ReturnType<CompanyServer['signIn']>>
let secretKey: Uint8Array
let backEnd: ChildProcess
let output = ''

function writeProject(): void {
  const manual = readFileSync(join(packageFolder, 'docs/building/events.md'), 'utf8')
  for (const [, path = '', code = ''] of manual.matchAll(/```ts\n\/\/ (src\/\S+)\n(.*?)```/gs)) {
    mkdirSync(dirname(at(path)), { recursive: true })
    writeFileSync(at(path), code)
  }
  mkdirSync(at('node_modules'))
  symlinkSync(packageFolder, at('node_modules/musig-paxos'))
  symlinkSync(join(packageFolder, 'node_modules/zod'), at('node_modules/zod'))
  const stdin = { contents: MAIN, resolveDir: service.home }
  buildSync({ stdin, outfile: at('main.mjs'), bundle: true, format: 'esm', packages: 'external' })
}

function startBackEnd(): void {
  backEnd = spawn(process.execPath, ['main.mjs', north.url], { cwd: service.home })
  backEnd.stderr?.on('data', (text) => (output += text))
}

const file = (id: string, bank: string) => ann.client.submitJson({ op: 'file', id, bank }, { deps: 'auto' })
const prints = (pattern: RegExp) =>
  until(
    () => `${pattern} is in: ${output}`,
    () => pattern.test(output),
    60_000,
  )

async function reject(number: number, id: string): Promise<string> {
  const payload = { op: 'decide', number, account: ann.account, id, isApproved: false }
  return codeOf(outcomeOf((await service.client().client.submitJson(payload, { deps: 'auto', secretKey })).receipt))
}

async function decisionOf(id: string): Promise<unknown> {
  const read = async () =>
    Object(await ann.client.query(storedKey('claim', [ann.account, id]), { fresh: true })).isApproved
  await until(
    () => `${id} is decided: ${output}`,
    async () => (await read()) !== undefined,
    60_000,
    200,
  )
  return read()
}

test.before(async () => {
  process.env['MUSIG_HOME'] = service.home
  writeProject()
  await service.musig('keys gen --kind client --insecure --name south-staff')
  ;({ secretKey } = await openClientKey('south-staff'))
  const machine = bundleOfText(`export * from ${JSON.stringify(at('src/machine/machine.ts'))}`)
  await service.start('', { machine, rows: { staff: [{ publicKey: toHex(nodeEd25519.publicKey(secretKey)) }] } })
  north = await service.company('north')
  ann = await north.signIn('ann')
})
test.after(() => {
  backEnd?.kill('SIGKILL')
  return service.stop()
})

test('a failed outcome is tried again, a signal ends the loop, and a wrong position throws', async () => {
  await file('absent', `ann@north#${'0'.repeat(64)}`)
  await file('malformed', await ann.seal({ iban: 'DE1' }))
  const { client } = service.client()
  const stop = new AbortController()
  const seen: unknown[] = []
  const handler = ({ number }: { number: number }) => (number === 2 ? stop.abort() : { ok: seen.push(number) > 1 })
  const reports = { warning: () => seen.push('warning'), recovered: () => seen.push('recovered') }
  await handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', handler, {
    ...reports,
    signal: stop.signal,
  })
  assert.equal(seen, [1, 'warning', 1, 'recovered'])
  assert.match(
    await failureOf(() => handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', handler, { after: 3 })),
    'only 2',
  )
  await handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', () => ({ ok: false }), {
    warning: () => client.close(),
  })
})

test('unusable values block nothing, and a repeat changes nothing', async () => {
  startBackEnd()
  await file('good', await ann.seal(BANK))
  assert.equal(await Promise.all(['absent', 'malformed', 'good'].map(decisionOf)), [false, false, true])
  assert.is(await reject(3, 'good'), 'NOT_NEXT')
})

test('the back end waits for a holder, notices a decision by hand, and goes on after a kill', async () => {
  north.instead = ({ method }) => (method === 'POST' ? new Response(null, { status: 502 }) : undefined)
  for (const id of ['by-hand', 'late']) await file(id, await ann.seal(BANK))
  await prints(/the event 4 .* tried again/)
  assert.is(await reject(4, 'by-hand'), 'ok')
  await prints(/the event 5 .* tried again/)
  backEnd.kill('SIGKILL')
  await once(backEnd, 'exit')
  north.instead = undefined
  startBackEnd()
  assert.is(await decisionOf('late'), true)
})

test('a client that is already closed ends the loop', async () => {
  const { client } = service.client()
  client.close()
  await handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', () => {}, {
    warning: ({ message }) => assert.unreachable(message),
  })
})

test('a loop that could not start reports its recovery without waiting for an event', async () => {
  const { client } = service.client()
  const watch = mock.method(client, 'watch')
  watch.mock.mockImplementationOnce(() => Promise.reject(new MusigError('UNREACHABLE', 'the signers are down')))
  const seen: string[] = []
  const reports = { warning: () => seen.push('warning'), recovered: () => seen.push('recovered') }
  const loop = handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', () => seen.push('event'), reports)
  await until(
    () => `it has recovered: ${seen}`,
    () => seen.length > 1,
    15_000,
  ).finally(() => client.close())
  await loop
  assert.equal(seen, ['warning', 'recovered'])
})

test('with two back ends, each event takes effect once', async () => {
  backEnd.kill('SIGKILL')
  for (const id of ['a', 'b', 'c']) await file(id, await ann.seal(BANK))
  const clients = [1, 2].map(() => service.client().client)
  const decided: number[] = []
  const loops = clients.map((client) => {
    async function decide({ number, event: { id } }: { number: number; event: { id: string } }) {
      const payload = { op: 'decide', number, account: ann.account, id, isApproved: true }
      const outcome = outcomeOf((await client.submitJson(payload, { deps: 'auto', secretKey })).receipt)
      if (outcome.ok) decided.push(number)
      return outcome
    }
    return handleEvents(new RowReader(client, [1, 1]), 'filed', 'company/south', decide, {
      warning: ({ message }) => (output += message),
    })
  })
  await until(
    () => `all are decided, not only ${decided}: ${output}`,
    () => decided.length >= 3,
    60_000,
  ).finally(() => {
    for (const client of clients) client.close()
  })
  await Promise.all(loops)
  assert.equal(decided.sort(), [6, 7, 8])
})

test('without the signers, a server responds with 503', async () => {
  await service.musig('cluster down')
  const headers = { [PUBLIC_KEY_HEADER]: keyOf('ann'), [ACCOUNT_HEADER]: ann.account }
  const request = new Request(`${north.url}/ticket`, { method: 'POST', headers })
  assert.is((await north.issuer.respond(request, { user: 'ann', signedInAtMs: service.signedInAtMs })).status, 503)
  assert.match(await failureOf(() => ann.seal(BANK)), 'cannot reach the signers; try again later')
})

test.run()
