/** Which reads share a request, and what becomes of them if it fails. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { RequestGrouper } from '../../src/lib/client/connections/request-grouper.js'
import { KEY_GROUPS } from '../../src/lib/client/reading/key-requester.js'
import { Unsupported } from '../../src/lib/contract/capabilities.js'

const LONG_MS = 600_000
type Respond = (keys: readonly string[]) => Promise<Map<string, string>>
const withAll: Respond = async (keys) => new Map(keys.map((key) => [key, 'grouped']))

function grouperWith(respond: Respond) {
  const requests: (readonly string[])[] = []
  const alone = async (key: string) => {
    requests.push([key])
    if (key === 'refused') throw new MusigError('BAD_INPUT', 'refused')
    return 'alone'
  }
  const grouper = new RequestGrouper<string, string>({
    ...KEY_GROUPS,
    send: (keys) => {
      requests.push(keys)
      return respond(keys)
    },
  })
  const read = (...keys: string[]) =>
    Promise.all(keys.map((key) => grouper.read(key, LONG_MS, () => alone(key)).catch(({ code }: MusigError) => code)))
  return { requests, read }
}

test('concurrent reads share a request, which names each key once', async () => {
  const { requests, read } = grouperWith(withAll)
  assert.equal(await read('a', 'b', 'a'), ['grouped', 'grouped', 'grouped'])
  assert.equal(requests, [['a', 'b']])
})

test('a read neither joins a request in flight nor waits for its end', async () => {
  const { read } = grouperWith(() => new Promise(() => {}))
  void read('a', 'b')
  await nextTurn()
  assert.equal(await read('a'), ['alone'])
})

test('a request has at most 64 keys, and a URL that proxies accept', async () => {
  const { requests, read } = grouperWith(withAll)
  await read(...Array.from({ length: 100 }, (_, i) => `k${i}`))
  assert.equal(
    requests.splice(0).map(({ length }) => length),
    [64, 36],
  )
  await read(...Array.from({ length: 64 }, (_, i) => `${'é'.repeat(60)}${i}`))
  for (const keys of requests) assert.ok(encodeURIComponent(keys.join()).length < 4096)
})

test('a key that the node left out is read alone', async () => {
  const { read } = grouperWith((keys) => withAll(keys.slice(1)))
  assert.equal(await read('a', 'b'), ['alone', 'grouped'])
})

test('a refused key fails only its own read', async () => {
  const { read } = grouperWith(() => Promise.reject(new MusigError('BAD_INPUT', 'refused')))
  assert.equal(await read('a', 'refused'), ['alone', 'BAD_INPUT'])
})

test('an unreachable node is not asked again for each key', async () => {
  const { requests, read } = grouperWith(() => Promise.reject(new MusigError('UNREACHABLE', 'down')))
  assert.equal(await read('a', 'b'), ['UNREACHABLE', 'UNREACHABLE'])
  assert.is(requests.length, 1)
})

test('a node that is too old gets no further groups', async () => {
  const { requests, read } = grouperWith(() => Promise.reject(new Unsupported('partial-values', ['signer 0'])))
  assert.equal([...(await read('a', 'b')), ...(await read('c', 'd'))], Array(4).fill('alone'))
  assert.equal(requests, [['a', 'b'], ['a'], ['b'], ['c'], ['d']])
})

test.run()
