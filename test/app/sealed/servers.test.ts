// runs in CI
// time limit: 300 s
/** The route `/sealed` between pages and companies, on real signers. */
import { randomBytes } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { frameOf, SIGNATURE_HEADER, statementOf } from '../../../src/lib/app/client/sealed/requests.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { inChunks } from '../../../src/lib/base/collections.js'
import { sha256OfText } from '../../../src/lib/base/hash.js'
import { Client } from '../../../src/lib/client/client.js'
import { signWith } from '../../../src/lib/client/signing-key.js'
import { until } from '../../until.js'
import { codeOf, failureOf } from '../notes-kit.js'
import { tryOpen } from './companies.js'
import { type CompanyServer, DealsService, keyOf, secretKeyOf } from './service.js'

const MIB = 2 ** 20
const service = new DealsService()
let north: CompanyServer
let south: CompanyServer
let ann: Awaited<ReturnType<CompanyServer['signIn']>>
let terms: Sealed

test.before(async () => {
  await service.start()
  ;[north, south] = await Promise.all([service.company('north', { accountBytes: 20 * MIB }), service.company('south')])
  ann = await north.signIn('ann')
  terms = await ann.seal('secret')
  await ann.submit('save', { id: 'a', readers: ['@south'], terms })
})
test.after.each(() => {
  north.instead = undefined
})
test.after(() => service.stop())

/** Passes north a request with a valid signature of these claims. */
async function send(method: string, key: string, claims: string, body: string | ReadableStream) {
  const statement = statementOf({ clusterId: service.clusterId, issuer: 'north' }, method, claims)
  const headers = { [SIGNATURE_HEADER]: `${claims} ${toHex(await signWith(secretKeyOf(key), statement))}` }
  const request = new Request(`${north.url}/sealed`, { method, headers, body, duplex: 'half' } as RequestInit)
  return north.issuer.respond(request, { user: 'ann', signedInAtMs: service.signedInAtMs })
}

const claimsOf = (caller: string, key: string, body: string, timeMs = Date.now()) =>
  `${caller} ${keyOf(key)} ${timeMs} ${body.length} ${sha256OfText(body)}`

test('a page needs its session, an enrolled key, and a signature for this server and cluster', async () => {
  await north.signIn('bob')
  assert.is(await tryOpen(ann, terms), 'secret')
  for (const impostor of [
    north.calledBy(ann.account, 'ann'),
    north.calledBy(ann.account, 'ann', 'bob'),
    north.calledBy(ann.account, 'bob', 'ann'),
    north.calledBy(ann.account, 'ann', 'ann', { issuer: 'south' }),
    north.calledBy(ann.account, 'ann', 'ann', { clusterId: 'another' }),
  ]) {
    assert.is(await tryOpen(impostor, terms), 'REJECTED')
    assert.match(await failureOf(() => impostor.seal(1)), 'not signed in')
  }
  assert.match(await failureOf(() => ann.transport.put(terms, Buffer.from('false'))), 'does not match')
})

test('a partner needs its own key, a recent request and a hold, and stores nothing', async () => {
  assert.is(await tryOpen(north.calledBy('@south', 'south-login'), terms), 'secret')
  assert.is(await tryOpen(north.calledBy('@west', 'west-login'), terms), 'NOT_FOUND')
  for (const name of ['@south', '@north'] as const)
    assert.is(await tryOpen(north.calledBy(name, 'west-login'), terms), 'REJECTED')
  assert.match(await failureOf(() => north.calledBy('@south', 'south-login').seal(1)), 'malformed')
  const old = claimsOf('@south', 'south-login', terms, Date.now() - 3_600_000)
  assert.is((await send('POST', 'south-login', old, terms)).status, 403)
  const ofAnother = claimsOf('@south', 'south-login', terms.replace('ann', 'bob'))
  assert.is((await send('POST', 'south-login', ofAnother, terms)).status, 400)
})

test('a request that holds back its body keeps no group that its caller has left', async () => {
  const bob = await north.signIn('bob')
  const later = await bob.seal('for the remaining members')
  await ann.submit('join', { group: 'team/red' })
  async function pull(stream: ReadableStreamDefaultController) {
    await ann.submit('quit', { group: 'team/red' })
    await bob.submit('save', { id: 'later', readers: ['team/red'], terms: later })
    stream.enqueue(Buffer.from(later))
  }
  const body = new ReadableStream({ pull }, { highWaterMark: 0 })
  const response = await send('POST', 'ann', claimsOf(ann.account, 'ann', later), body)
  assert.is(await response.text(), Buffer.from(frameOf(0, 404, 0)).toString())
})

test('a page opens a list in one request, and each value succeeds or fails alone', async () => {
  const bob = await north.signIn('bob')
  const numbers = Array.from({ length: 120 }, (_, i) => i)
  const values = await Promise.all(numbers.map(bob.seal))
  for (const [i, files] of [...inChunks(values, 15)].entries())
    assert.is(codeOf(await bob.submit('save', { id: `list${i}`, readers: i > 0 ? [ann.account] : [], files })), 'ok')
  let requests = 0
  north.instead = ({ url }) => {
    if (url.includes('session')) requests++
    return undefined
  }
  assert.equal(
    await Promise.all(values.map((sealed) => tryOpen(ann, sealed))),
    numbers.map((i) => (i < 15 ? 'NOT_FOUND' : i)),
  )
  assert.is(requests, 1)
})

test('a file of 16 MiB is copied and erased without a call, and a refusal reads no body', async () => {
  const content = randomBytes(16 * MIB)
  const file = await ann.sealFile(new File([content], 'scan.pdf'))
  await ann.submit('save', { id: 'file', readers: ['@south'], files: [file] })
  await until('the copy', async () => (await south.store.heads([file])).size === 1)
  assert.ok(content.equals(Buffer.from(await (await south.issuer.sealed.openFile(file)).arrayBuffer())))

  assert.match(await failureOf(() => ann.sealFile(new File([content, 'x'], 'a'))), 'has 16777217 bytes')
  assert.match(await failureOf(() => ann.sealFile(new File([content], 'a'))), 'quota')
  for (const [bytes, status] of [
    [1000 * MIB, 413],
    [10 * MIB, 507],
  ]) {
    const unreadable = new ReadableStream({ pull: (stream) => stream.error() }, { highWaterMark: 0 })
    assert.is(
      (await send('PUT', 'ann', `ann@north ${keyOf('ann')} 0 ${bytes} ${'0'.repeat(64)}`, unreadable)).status,
      status,
    )
  }

  const download = () => send('POST', 'ann', claimsOf(ann.account, 'ann', file), file)
  const unread = await Promise.all(Array.from({ length: 33 }, download))
  assert.is(unread.filter(({ status }) => status === 429).length, 1)
  await Promise.all(unread.map(({ body }) => body?.cancel()))
  await until('the places are free', async () => (await tryOpen(ann, terms)) === 'secret', 60_000, 200)

  await ann.submit('remove', { id: 'file' })
  for (const { store } of [north, south]) await until('the erasure', async () => (await store.heads([file])).size === 0)
})

test('a caller refuses a redirection, a false, oversized or stalled value, and a page in the place of the route', async () => {
  const stalled = () => new Response(new ReadableStream({ start: (stream) => stream.enqueue(frameOf(0, 200, 9)) }))
  const answers: [() => Response, RegExp][] = [
    [() => Response.redirect(`${south.url}/sealed`, 307), /redirect/],
    [() => new Response(Buffer.concat([frameOf(0, 200, 1), Buffer.from('x')])), /something other/],
    [() => new Response(Buffer.from(frameOf(0, 200, 17 * MIB))), /malformed/],
    [() => new Response('', { status: 404 }), /keeps no sealed values/],
  ]
  for (const [answer, error] of answers) {
    north.instead = answer
    assert.match(await failureOf(() => ann.open(terms, (value) => value)), error)
  }
  north.instead = stalled
  const impatient = north.calledBy(ann.account, 'ann', 'ann', { patience: { waitMs: 300, bytesPerMs: 64 } })
  assert.is(await tryOpen(impatient, terms), 'UNREACHABLE')
  north.instead = () => new Response('<!doctype html>')
  assert.match(await failureOf(() => ann.seal(1)), 'responds with 200')
})

test('the status names a partner that cannot be reached', async () => {
  const { failingPartners, problems } = await north.issuer.sealed.sync()
  assert.equal(failingPartners, ['west'])
  assert.match(problems.join(), /^cannot copy from the partner west: cannot reach/)
})

test('a partner’s address that answers with a web page, or with nothing, fails the probe', async () => {
  for (const page of ['<!doctype html><title>North</title>', '{}', '']) {
    north.instead = () => new Response(page)
    assert.equal((await south.issuer.sealed.sync()).failingPartners, ['north', 'west'])
  }
  north.instead = undefined
  assert.equal((await south.issuer.sealed.sync()).failingPartners, ['west'])
})

test('an enrolment and a sign-out hide the time of their login, and a sign-out that overtakes it ends only earlier logins', async () => {
  const { issuer } = north
  const login = (ageMs: number) => ({ user: 'cy', signedInAtMs: service.signedInAtMs - ageMs })
  const { submitJson } = Client.prototype
  const fields: unknown[] = []
  let overtake: (() => Promise<void>) | undefined
  Client.prototype.submitJson = async function (this: Client, ...given: Parameters<Client['submitJson']>) {
    fields.push(...Object.values(Object(given[0])))
    if (Object(given[0]).op === 'account.enrol') {
      await overtake?.()
      overtake = undefined
    }
    return submitJson.apply(this, given)
  } as Client['submitJson']
  try {
    assert.is(codeOf(await issuer.ticket(login(9), keyOf('first of cy'))), 'ok')
    overtake = () => issuer.signOutEverywhere(login(8))
    assert.is(codeOf(await issuer.ticket(login(9), keyOf('lost by cy'))), 'SIGNED_OUT')
    overtake = () => issuer.signOutEverywhere(login(5))
    assert.is(codeOf(await issuer.ticket(login(0), keyOf('last of cy'))), 'ok')
  } finally {
    Client.prototype.submitJson = submitJson
  }
  const isLoginTime = (value: unknown) =>
    Number(value) >= login(10).signedInAtMs && Number(value) <= service.signedInAtMs
  assert.equal(fields.filter(isLoginTime), [])
  assert.equal(
    (await issuer.devicesOf('cy')).map(({ publicKey }) => publicKey),
    [keyOf('last of cy')],
  )
  assert.is(codeOf(await issuer.ticket(login(6), keyOf('another of cy'))), 'SIGNED_OUT')
  assert.is(codeOf(await issuer.ticket(login(5), keyOf('another of cy'))), 'ok')
  await issuer.forget('cy')
  assert.is(codeOf(await issuer.ticket(login(5), keyOf('forgotten by cy'))), 'SIGNED_OUT')
})

test.run()
