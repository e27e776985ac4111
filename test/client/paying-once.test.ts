// runs in CI
/** The recipe of building/without-the-library.md, *Paying once across a crash*, with a typo and a lying signer. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import { MusigError, present } from '../../src/lib/base/errors.js'
import { checkMachineFile } from '../../src/lib/node/execution/state-machine-loader.js'
import { asError, withDocument } from '../node/lying-proxy.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

const SHOP = `import 'musig:sandbox'
const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export const check = (transaction) => (parse(transaction).amount > 0 ? undefined : 'the amount must be positive')
export function apply(transaction, state) {
  const { orderId, amount } = parse(transaction)
  const key = 'paid:' + transaction.client.toHex() + ':' + orderId
  if (state.get(key)) return { ok: true, result: state.get(key) }
  if (amount > 100) return { ok: false, reason: 'too much' }
  state.set(key, { amount })
  return { ok: true, result: { amount } }
}`
const options = { timeoutMs: 60_000 }
const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
let cluster: ProxiedCluster

test.before(async () => {
  const machineFile = join(folder, 'shop.mjs')
  writeFileSync(machineFile, SHOP)
  const settings = { machine: await checkMachineFile(machineFile), timeBoundMs: 60_000 }
  cluster = await startProxiedCluster('paying-once', settings, ({ configs }) => {
    for (const config of configs) Object.assign(config, { machineFile })
  })
})
test.after.each(() => cluster.reset())
test.after(async () => {
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

const payment = (orderId: number, amount: number) =>
  ({ payload: utf8(JSON.stringify({ orderId, amount })), deps: 'auto', secretKey: new Uint8Array(32).fill(1) }) as const

async function refusalOf(call: Promise<unknown>): Promise<[code: string, definite: boolean, hasReason: boolean]> {
  const error = await call.catch((thrown: unknown) => thrown)
  assert.ok(error instanceof MusigError)
  return [error.code, error.definite, error.message.includes('the amount must be positive')]
}

function lieAboutKeys(fields: object): void {
  cluster.liar.lies = {
    async respond({ pathname }, forward) {
      const response = await forward()
      return pathname === '/api/deps' ? withDocument(response, (found: object) => ({ ...found, ...fields })) : response
    },
  }
}

test('prepare reports what check refuses, also in a group, but not what apply would decline', async () => {
  const { client } = cluster.connect()
  for (const refusal of await Promise.all([1, 2, 3].map((id) => refusalOf(client.prepare(payment(id, -5), options)))))
    assert.equal(refusal, ['REJECTED', true, true])
  assert.ok((await client.prepare(payment(1, 500), options)).signature)
  assert.ok((await client.prepare(payment(1, -5), { ...options, check: false })).signature)
  assert.equal(await refusalOf(client.submitNew(payment(1, -5), options)), ['REJECTED', false, true])
})

test('one signer cannot stop a payment by expecting a rejection', async () => {
  lieAboutKeys({ deps: ['wrong'], rejection: { kind: 'invalid', reason: 'no' } })
  const { client } = cluster.connect()
  assert.ok((await client.submit(await client.prepare(payment(4, 5), options), options)).receipt?.ok)
})

test('after a prepared transaction has lacked a key, another signer finds the keys', async () => {
  lieAboutKeys({ deps: ['wrong'] })
  const { client } = cluster.connect()
  const pay = async () => client.submit(await client.prepare(payment(5, 5), options), { ...options, to: 0 })
  assert.ok(await client.lackedKey(await pay(), options))
  assert.ok((await pay()).receipt?.ok)
})

test('a missing key does not leave the client with a signer that fails its searches', async () => {
  lieAboutKeys({ deps: ['wrong'] })
  const { client } = cluster.connect()
  const result = await client.submit(await client.prepare(payment(7, 5), options), { ...options, to: 0 })
  assert.ok(await client.lackedKey(result, options))
  let searches = 0
  present(cluster.proxies[1], 'a proxy').lies.respond = async ({ pathname }, forward) => {
    if (pathname === '/api/deps') searches++
    return asError(await forward(), 503, 'BUSY')
  }
  for (let i = 0; i < 3; i++) assert.match((await client.prepare(payment(7, 5), options)).deps.join(), 'paid:')
  assert.is(searches, 1)
})

test('a signer that delays writes and then passes them on is skipped', async () => {
  const { client } = cluster.connect()
  const [now, time] = [Date.now, Date.now()]
  // The turn must not end by itself.
  Date.now = () => time
  try {
    const slow = client.presentSigner
    present(cluster.proxies[slow], 'a proxy').lies.respond = async ({ pathname }, forward) => {
      if (pathname !== '/api/transactions') return forward()
      return sleep(1_050, asError({ status: 0, headers: {}, body: '' }, 503, 'BUSY'))
    }
    for (const id of [8, 9, 10]) await client.submitNew(payment(id, 5), options)
    assert.is.not(client.presentSigner, slow)
  } finally {
    Date.now = now
  }
})

test('a replaced payment that a signer proposes after all does not pay again', async () => {
  const { client } = cluster.connect()
  const replaced = await client.prepare(payment(6, 5), options)
  await client.submitNew(payment(6, 7), options)
  assert.equal((await client.submit(replaced, options)).receipt, { ok: true, result: { amount: 7 } })
})

test.run()
