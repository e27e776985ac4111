// runs in CI
/** Every call of a client works with a timeout of any length, and refuses one that is no duration. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import { ClusterFolder } from '../../src/lib/tools/cluster/cluster-folder.js'
import { clusterFileOf } from '../../src/lib/tools/cluster/home-folder.js'
import { Bench } from '../commands/musig.js'

const bench = new Bench()
const MACHINE = `import 'musig:sandbox'
export function apply(_, state) {
  state.set('k', (state.get('k') ?? 0) + 1)
  return { ok: true }
}`
const CONTENT = { deps: ['k'], payload: new TextEncoder().encode('{}') }
const overflows: Error[] = []
let client: Client
let txId: string

test.before(async () => {
  process.on('warning', (warning) => warning.name === 'TimeoutOverflowWarning' && overflows.push(warning))
  const up = await bench.musig(['cluster', 'up', '-n', '1', '--machine', bench.file('machine.mjs', MACHINE)])
  assert.is(up.code, 0, up.stderr)
  client = new Client({ clusterFile: clusterFileOf('default', { home: bench.home }) })
  txId = (await client.submitNew(CONTENT)).txId
})

test.after(async () => {
  client?.close()
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

const ignore = () => {}
const CALLS: Record<string, (options: { timeoutMs: number }) => Promise<unknown>> = {
  submit: async (options) => client.submit(await client.prepare(CONTENT), options),
  submitAll: async (options) => {
    const [outcome] = await client.submitAll([await client.prepare(CONTENT)], options)
    if (outcome instanceof Error) throw outcome
  },
  submitNew: (options) => client.submitNew(CONTENT, options),
  submitJson: (options) => client.submitJson({}, { deps: 'auto', ...options }),
  prepare: (options) => client.prepare({ ...CONTENT, deps: 'auto' }, options),
  findKeysInOrder: async (options) => client.findKeysInOrder([await client.prepare(CONTENT)], options),
  dryRun: async (options) => client.dryRun(await client.prepare(CONTENT), options),
  wait: (options) => client.wait(txId, options),
  show: (options) => client.show(txId, options),
  list: (options) => client.list(options),
  listPage: (options) => client.listPage(options),
  query: (options) => client.query('k', options),
  staleQuery: (options) => client.query('k', { fresh: false, ...options }),
  entries: (options) => client.entries({}, options),
  manifest: (options) => client.manifest({ from: 0, ...options }),
  status: (options) => client.status(options),
  proveTransaction: async (options) => client.proveTransaction(await genesis(), txId, options),
  proveValues: async (options) => client.proveValues(await genesis(), ['k'], options),
  exportState: async (options) => {
    const ending = new AbortController()
    await client.exportState({ ...options, signal: ending.signal })
    ending.abort()
  },
  watch: async (options) => (await client.watch(['k'], ignore, options))(),
  watchQuery: async (options) => (await client.watchQuery('k', ignore, options))(),
  setFaults: ({ timeoutMs }) => client.setFaults(0, [], timeoutMs),
}

async function genesis() {
  const folder = new ClusterFolder(bench.home, 'default')
  return folder.manifest(folder.read(), 0)
}

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error: unknown) =>
      error instanceof MusigError && error.code === 'BAD_INPUT' ? error.message : `failed: ${error}`,
  )

for (const [name, call] of Object.entries(CALLS))
  test(`${name} works with any long timeout, and refuses one that is no duration`, async () => {
    for (const timeoutMs of [60_000.5, 10 ** 9, 2 ** 31 - 1, Number.POSITIVE_INFINITY])
      assert.is(await codeOf(call({ timeoutMs })), 'done', `${timeoutMs}`)
    for (const timeoutMs of [Number.NaN, -1, '5000' as unknown as number])
      assert.match(await codeOf(call({ timeoutMs })), /^timeoutMs is .*, or Infinity$/)
    assert.equal(overflows.splice(0), [])
  })

test('the durations of faults and orders have a limit', async () => {
  const endless = Number.POSITIVE_INFINITY
  assert.match(await codeOf(client.setFaults(0, [], undefined, endless)), /^durationMs is Infinity; give/)
  assert.match(await codeOf(client.ignoreSigner(0, 'ab', endless)), /^seconds is Infinity; give/)
})

test.run()
