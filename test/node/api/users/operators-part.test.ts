// runs in CI
/** No error that a user gets has the operators' part, on any route or stream. An operator gets it. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { text as readAll } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { messageFor } from '../../../../src/lib/node/api/error-response.js'
import { ROUTES } from '../../../../src/lib/node/api/routes.js'
import { unsentError } from '../../../../src/lib/node/api/send-json.js'
import { haltError } from '../../../../src/lib/node/execution/halt.js'
import { MachineEnded } from '../../../../src/lib/node/execution/threads/machine-thread.js'
import { queryFailure } from '../../../../src/lib/protocol/machines/query-answers.js'
import { transactionId } from '../../../../src/lib/protocol/model/transaction.js'
import { strangerAt } from '../../../../src/lib/system/caller.js'
import { transactionToJson } from '../../../../src/pure.js'
import { until } from '../../../until.js'
import { TOKEN } from '../../cluster-fixture.js'
import { RawCalls } from '../../raw-calls.js'
import { grantOwn, secretKeyOf, startUserCluster, type UserCluster } from './user-cluster.js'

/** Stands for another customer's key, value or transaction. */
const SECRET = 'xSECRETx'
const FATAL = { fatal: [{ txId: SECRET, reason: SECRET }], blocked: null }
const WATCH = '/api/watch?key=ann:1'

let cluster: UserCluster
let address: string
let user: string

test.before(async () => {
  cluster = await startUserCluster(1)
  address = present(cluster.addresses[0], 'an address')
  user = cluster.credentialOf('ann')
  await cluster.run(grantOwn('ann'), ['set', 'ann:1', 1])
})
test.after(() => cluster.stop())

async function overHttp(credential: string, path: string, body?: object, accept = '*/*'): Promise<string> {
  const response = await fetch(new URL(path, address), {
    headers: { authorization: `Bearer ${credential}`, 'content-type': 'application/json', accept },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  return response.text()
}

function openWatch(credential: string): WebSocket {
  return new WebSocket(new URL(WATCH, address), ['musig', `bearer.${credential}`]).on('error', () => {})
}

/** Returns the response of each route that is open to users, except watches, over each transport. */
async function askRoutes(credential: string): Promise<Record<string, string>> {
  const calls = await RawCalls.open(address, credential)
  const texts: Record<string, string> = {}
  for (const { method, path, forUsers, needsHttp, handler } of ROUTES) {
    if (!forUsers || needsHttp || handler === 'websocket') continue
    for (const form of method === 'POST' ? ['one', 'list', 'parts'] : ['one']) {
      const prepared = await cluster.operator.prepare({
        deps: ['ann:1'],
        payload: utf8('[]'),
        secretKey: secretKeyOf('ann'),
      })
      const transaction = transactionToJson(prepared)
      const body = method === 'GET' ? undefined : form === 'one' ? { transaction } : { transactions: [transaction] }
      const query = `path=ann:1&key=ann:1&fresh&timeoutMs=50${form === 'parts' ? '&packed=parts' : ''}`
      const target = `${path.replace('{id}', transactionId(cluster.manifest.clusterId, prepared))}?${query}`
      texts[`${path} ${form}`] = await overHttp(credential, target, body)
      texts[`${path} ${form} call`] = (await calls.ask(target, body)).text
    }
  }
  calls.close()
  return texts
}

/** Returns the refusal of a watch in each of its three forms. */
async function askWatches(credential: string): Promise<Record<string, string>> {
  const [, handshake] = await once(openWatch(credential), 'unexpected-response')
  return {
    handshake: await readAll(handshake as IncomingMessage),
    plain: await overHttp(credential, WATCH),
    events: await overHttp(credential, WATCH, undefined, 'text/event-stream'),
  }
}

const askAll = async (credential: string) => ({ ...(await askRoutes(credential)), ...(await askWatches(credential)) })
const withSecret = (texts: Record<string, string>) => Object.keys(texts).filter((name) => texts[name]?.includes(SECRET))

/** Replaces properties until the returned function is called. */
function replace(target: object, values: Record<string, unknown>): () => void {
  const before = Object.getOwnPropertyDescriptors(target)
  for (const [name, value] of Object.entries(values)) Object.defineProperty(target, name, { value, configurable: true })
  return () => {
    for (const name of Object.keys(values)) Reflect.deleteProperty(target, name)
    Object.defineProperties(target, before)
  }
}

const halt = haltError('MACHINE_FAILED', 'cannot go on', FATAL)
const damage = new MusigError('STORE_FAILED', `the value of ${SECRET} is damaged`)
const ERRORS: Record<string, MusigError> = {
  'a halt': halt,
  'a wrapped halt': new MusigError('BUSY', `in other words: ${halt.message}`, { cause: halt }),
  'a failure that a halt has caused': new MusigError('INTERNAL', SECRET, { cause: halt }),
  'a failure of the store': damage,
  'a wrapped failure of the store': unsentError(Object({ method: 'POST' }), damage) as MusigError,
  'the end of a worker': new MachineEnded('application.mjs', 'crashed', Object({ call: 'apply', txId: SECRET })),
  'a broken invariant': new MusigError('INTERNAL', `broken invariant: ${SECRET}`),
}

for (const [name, error] of Object.entries(ERRORS))
  test(`only operators learn the cause of ${name}`, async () => {
    const fail = () => Promise.reject(error)
    const undo = [
      replace(cluster.replica, { readBarrier: fail }),
      replace(cluster.replica.executor.runtime, { check: fail, query: fail, dryRun: fail }),
    ]
    const [ofUser, ofOperator] = await Promise.all([askAll(user), askAll(TOKEN)]).finally(() => {
      for (const one of undo) one()
    })
    assert.equal(withSecret(ofUser), [])
    for (const reached of ['/api/query one', '/api/values one call', 'handshake', 'plain', 'events'])
      assert.match(ofOperator[reached] ?? '', SECRET, reached)
    assert.not.match(messageFor(strangerAt('127.0.0.1'), error), SECRET)
  })

test('a user gets the error that the application throws in a query', async () => {
  const undo = replace(cluster.replica.executor.runtime, { query: () => Promise.reject(queryFailure('no such page')) })
  const { error } = JSON.parse(await overHttp(user, '/api/query?path=ann:1').finally(undo))
  assert.equal([error.detail, error.message], ['query-failed', 'the state machine failed in a query: no such page'])
})

for (const state of [FATAL, { fatal: [], blocked: SECRET }])
  test(`a halted signer tells only operators why it ${state.blocked ? 'is blocked' : 'has halted'}`, async () => {
    const undo = replace(cluster.replica.executor.queue, { isHalted: true, halt: state })
    const [ofUser, ofOperator] = await Promise.all([askRoutes(user), askRoutes(TOKEN)]).finally(undo)
    assert.equal(withSecret(ofUser), [])
    for (const form of ['one', 'one call', 'list', 'list call', 'parts', 'parts call']) {
      assert.match(ofUser[`/api/transactions ${form}`] ?? '', '"detail":"halted"')
      assert.match(ofOperator[`/api/transactions ${form}`] ?? '', SECRET)
    }
  })

// This test comes last, because it leaves the signer unusable.
test('a signer that diverges tells only operators what differs, also in open watches and waits', async () => {
  const { executor, results } = cluster.replica
  const open = async (credential: string, txId: string) => {
    const socket = openWatch(credential)
    await once(socket, 'message')
    const events = await fetch(new URL(WATCH, address), { headers: { authorization: `Bearer ${credential}` } })
    const waiting = overHttp(credential, `/api/deps/${txId}?timeoutMs=60000`)
    await until('the request waits', () => executor.waiting.waitedFor().includes(txId))
    return { ends: Promise.all([once(socket, 'close').then(([, reason]) => String(reason)), events.text(), waiting]) }
  }
  const [ofUser, ofOperator] = [await open(user, 'a'.repeat(64)), await open(TOKEN, 'b'.repeat(64))]
  const subject = { type: 'value', epoch: 0, key: SECRET, height: 1 } as const
  results.divergence.record({ subject, key: SECRET, ownDigest: '', certifiedDigest: '', epoch: 0, signers: [] })
  for (const text of await ofOperator.ends) assert.match(text, SECRET)
  for (const text of await ofUser.ends) {
    assert.match(text, 'has diverged')
    assert.not.match(text, SECRET)
  }
  const refusals = await askAll(user)
  assert.equal(withSecret(refusals), [])
  assert.match(refusals['/api/query one'] ?? '', '"detail":"diverged"')
})

test.run()
