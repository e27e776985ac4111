// runs in CI
/** Clients that ask for much and read slowly get errors, and other clients are still served. */
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { until } from '../../until.js'
import { TOKEN } from '../cluster-fixture.js'
import { get, post, startCluster, submit } from '../replica/results/proof-fixture.js'

const SOURCE = `export function apply({ deps, payload }, state) {
  const text = 'x'.repeat(payload[0] * 1e6)
  for (const key of deps) state.set(key, text)
  return { ok: true, result: text }
}`
const KEYS = Array.from({ length: 20 }, (_, i) => `k${i}`)
const valuesPath = (count: number) => `/api/values?key=${KEYS.slice(0, count).join('&key=')}`

interface Failure {
  error?: { code: string; message: string; definite: boolean }
}

let cluster: Awaited<ReturnType<typeof startCluster>>
let url: string
const open: ClientRequest[] = []
const write = (deps: string[], megabytes: number) =>
  newTransaction(cluster.manifest, { deps, payload: Uint8Array.of(megabytes) })

/** Sends only the headers of a request, and resolves with the status without reading the body. */
function stall(path: string, method = 'GET', headers = {}): Promise<number | undefined> {
  return new Promise((resolve) => {
    const sent = request(url + path, { agent: false, method, headers }, ({ statusCode }: IncomingMessage) =>
      resolve(statusCode),
    )
    open.push(sent.on('error', () => resolve(undefined)))
    sent.flushHeaders()
  })
}

function disconnect(): void {
  for (const sent of open.splice(0)) sent.destroy()
}

test.before(async () => {
  cluster = await startCluster({}, { source: SOURCE })
  url = cluster.urls[0]
  for (let i = 0; i < KEYS.length; i += 4) await submit(url, write(KEYS.slice(i, i + 4), 1))
})
test.after.each(disconnect)
test.after(() => cluster.stop())

test('a read of too many bytes of values names the limit', async () => {
  assert.match(
    (await get<Failure>(url, valuesPath(17))).error?.message ?? '',
    `more than ${API_LIMITS.valuesBytes} bytes`,
  )
})

test('slow readers are refused at the limit, others are served, and the room returns', async () => {
  const statuses = await Promise.all(Array.from({ length: 9 }, () => stall(valuesPath(16))))
  assert.equal([...new Set(statuses)].sort(), [200, 503])
  assert.ok(statuses.filter((status) => status === 200).length * 16e6 <= API_LIMITS.inFlightBytes)
  assert.is((await get<{ value: string }>(url, '/api/query?path=k0')).value.length, 1e6)
  assert.is((await submit(url, write(['other'], 0))).status, 'executed')
  disconnect()
  await until('a large read is served again', async () => !(await get<Failure>(url, valuesPath(16))).error)
})

test('results that are too large for one response give an error with an open outcome', async () => {
  const response = await post(url, Array(600).fill(write(['other'], 1)), '&timeoutMs=60000')
  const { error } = (await response.json()) as Failure
  assert.equal([error?.code, error?.definite], ['BUSY', false])
})

test('bodies that arrive slowly are refused at the limit, and a small one is accepted', async () => {
  const headers = {
    authorization: `Bearer ${TOKEN}`,
    'content-type': 'application/json',
    'content-length': API_LIMITS.bodyBytes,
  }
  const length = Math.ceil(API_LIMITS.inFlightBytes / API_LIMITS.bodyBytes)
  assert.is(await Promise.race(Array.from({ length }, () => stall('/api/transactions', 'POST', headers))), 503)
  assert.is((await submit(url, write(['other'], 0))).status, 'executed')
})

test.run()
