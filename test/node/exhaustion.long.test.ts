// runs in CI
// time limit: 300 s
/** A signer process with a small heap and few descriptors outlasts clients that use them up. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import { newTransaction } from '../../src/lib/inspect/public/transactions.js'
import { machineFileName } from '../../src/lib/node/execution/machine-code.js'
import { keyedName } from '../../src/lib/protocol/machines/state-machine-versions.js'
import { until } from '../until.js'
import { flagsOf } from './bundle-signer.js'
import { clusterFiles, TOKEN } from './cluster-fixture.js'

const BUNDLE = fileURLToPath(new URL('../../dist/signer.js', import.meta.url))
const OPTIONS = { timeoutMs: 120_000 }

const folder = mkdtempSync(join(tmpdir(), 'musig-exhaustion-'))
const [machineFile, queries] = [join(folder, 'machine.mjs'), join(folder, 'queries')]
writeFileSync(queries, '')
writeFileSync(
  machineFile,
  `import { appendFileSync } from 'node:fs'
  export function apply({ deps: [key], payload }, state) {
    const kind = Buffer.from(payload).toString()
    state.set(key, kind === 'value' ? key + '○'.padEnd(1_000_000) : kind)
    return { ok: true, result: kind === 'receipt' ? [key, 'x'.repeat(60_000), Array(1000).fill({})] : null }
  }
  export const keysOf = (path) => (path === 'slow' ? [] : undefined)
  export function query() {
    appendFileSync(${JSON.stringify(queries)}, '.')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
    return 1
  }`,
)
const files = await clusterFiles(1, 'exhaustion', undefined, 0, {
  machine: keyedName(await machineFileName(machineFile)),
})
const [address = ''] = files.addresses
const client = new Client({ addresses: [address], token: TOKEN, manifest: files.manifest })
const transactionOf = (key: string, kind: string) =>
  newTransaction(files.manifest, { deps: [key], payload: utf8(kind) })
let signer: ChildProcess | undefined
let output = ''

function start(descriptors: number): ChildProcess {
  const flags = flagsOf({ ...present(files.configs[0], 'the signer'), machineFile })
  const command = [process.execPath, '--max-old-space-size=128', BUNDLE, ...flags]
  signer = spawn('sh', ['-c', `ulimit -n ${descriptors} && exec "$@"`, 'sh', ...command])
  for (const stream of [signer.stdout, signer.stderr])
    stream?.on('data', (text) => (output = (output + text).slice(-3000)))
  return signer
}

async function untilRunning(what: string, ask: () => Promise<boolean> | boolean): Promise<void> {
  await until(
    what,
    () => {
      assert.ok(signer?.exitCode === null && signer.signalCode === null, output)
      return ask()
    },
    OPTIONS.timeoutMs,
  )
}

async function restart(): Promise<void> {
  if (signer?.kill('SIGKILL')) await once(signer, 'close')
  start(256)
  await untilRunning('the start', async () => (await client.status()).health === 'ready')
}

/** Submits one batch, and returns the id of its last transaction. */
async function submit(prefix: string, length: number, kind: string): Promise<string> {
  const batch = Array.from({ length }, (_, i) => transactionOf(`${prefix}${i}`, kind))
  const last = (await client.submitAll(batch, { ...OPTIONS, wait: 'none' })).at(-1)
  assert.ok(last && !(last instanceof Error), String(last))
  return last.txId
}

const untilCommitted = (transactions: number) =>
  untilRunning('the commits', async () => (await client.status()).transactions >= transactions)

test.after(() => {
  signer?.kill('SIGKILL')
  client.close()
  files.remove()
  rmSync(folder, { recursive: true, force: true })
})

test('a signer refuses to start with too few descriptors', async () => {
  assert.equal(await once(start(100), 'close'), [2, null])
  assert.match(output, 'may open only 100 files')
})

test('batches that write and overwrite more than the heap holds survive a kill', async () => {
  await restart()
  await submit('a', 80, 'value')
  await untilCommitted(80)
  await client.wait(await submit('a', 80, 'tiny'), OPTIONS)
  await restart()
  await untilCommitted(160)
  assert.equal([await client.query('a0'), await client.query('a79')], ['tiny', 'tiny'])
})

test('batches whose receipts exceed the heap are executed, proved and replayed', async () => {
  const ids = [await submit('b', 500, 'receipt'), await submit('c', 500, 'receipt')]
  await untilCommitted(160 + 1000)
  await restart()
  const { receipt, verified } = await client.wait(ids[0] ?? '', OPTIONS)
  assert.equal([receipt?.ok && (receipt.result as string[])[0], verified], ['b499', true])
})

test('queries whose clients have disconnected do not run', async () => {
  const signal = AbortSignal.timeout(1000)
  const ask = () => fetch(`${address}/api/query?path=slow&timeoutMs=300000`, { signal })
  await Promise.allSettled(Array.from({ length: 40 }, ask))
  assert.is(await client.query('slow', OPTIONS), 1)
  assert.ok(readFileSync(queries).length < 40)
})

test('idle connections neither end the signer nor lock out a writer', async () => {
  const sockets = Array.from({ length: 400 }, () => connect(Number(new URL(address).port), '127.0.0.1'))
  for (const socket of sockets) socket.on('error', () => {}).resume()
  await untilRunning('the displacement', () => sockets.filter(({ closed }) => closed).length >= 300)
  const writer = new Client({ addresses: [address], token: TOKEN, verify: false })
  try {
    assert.ok((await writer.submit(transactionOf('d', 'value'), OPTIONS)).receipt?.ok)
    const { limits = [] } = await writer.status()
    const [descriptors, memory] = ['file-descriptors', 'memory'].map((name) => limits.find((one) => one.name === name))
    assert.ok(
      descriptors?.max === 256 && descriptors.used < 200 && memory && memory.used > 2 ** 25,
      JSON.stringify(limits),
    )
  } finally {
    writer.close()
    for (const socket of sockets) socket.destroy()
  }
})

test.run()
