/** A user's module as the source of a benchmark's transactions. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'
import type { DepsFinder } from '../../../src/lib/client/submitting/deps-finder.js'
import { prepareTransaction, type Submission } from '../../../src/lib/client/submitting/submit-new.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { BENCH_DEFAULTS, type BenchSettings } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { LoadGenerator } from '../../../src/lib/tools/bench/load-generator.js'
import { openWorkload } from '../../../src/lib/tools/bench/workload-module.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-workload-'))
test.after(() => rmSync(folder, { recursive: true }))

const manifest = { clusterId: '00'.repeat(32), machine: `sha256:${'00'.repeat(32)}/keyed` } as Manifest
const finder = { suggest: () => Promise.reject(new MusigError('BUSY', 'no room')) } as unknown as DepsFinder

/** Runs a workload until it has submitted twenty transactions, all of which fail. */
async function run(source: string, changes: Partial<BenchSettings> = {}) {
  const workload = join(mkdtempSync(join(folder, 'run #')), 'workload.mjs')
  writeFileSync(workload, source)
  const [sent, end] = [[] as Transaction[], new AbortController()]
  const client = {
    manifest: async () => manifest,
    prepare: (content: Submission) => prepareTransaction({ manifest, finder, timeoutMs: 1 }, content),
    async submit(transaction: Transaction) {
      if (sent.push(transaction) === 20) end.abort()
      return nextTurn({ receipt: { ok: false, reason: `reason ${sent.length}` }, phases: {} })
    },
  } as unknown as Client
  const settings = { ...BENCH_DEFAULTS, clients: 2, entries: 1, seed: '', workload, ...changes }
  const load = new LoadGenerator(client, await openWorkload(client, manifest, settings, end.signal), settings)
  return { sent, result: await load.run(Number.POSITIVE_INFINITY, end.signal) }
}

test('setup runs first, and transactions are numbered, encoded and signed', async () => {
  const { sent, result } = await run(`let key
    export const setup = async (client) => { key = (await client.manifest()).machine }
    export const transaction = (i) =>
      i % 2 ? { payload: Buffer.from('raw'), deps: [] } : { payload: { i }, deps: [key], secretKey: Buffer.alloc(32) }`)
  assert.equal(
    sent.slice(0, 3).map(({ payload, deps, signature }) => [Buffer.from(payload).toString(), deps, signature?.length]),
    [
      ['{"i":0}', [manifest.machine], 64],
      ['raw', [], undefined],
      ['{"i":2}', [manifest.machine], 64],
    ],
  )
  assert.is(result.firstFailure, 'reason 1')
})

test('an error while finding the keys is counted, and the benchmark goes on', async () => {
  const { result } = await run(`export const transaction = (i) => ({ payload: 1, deps: i < 3 ? 'auto' : [] })`)
  assert.equal([result.errors, result.firstFailure], [{ BUSY: 3 }, 'no room'])
})

test('a mistake in the module ends the benchmark, and says where it is', async () => {
  const fifth = (value: string) => `export const transaction = (i) => (i === 4 ? ${value} : { payload: 1, deps: [] })`
  const cases: [string, RegExp][] = [
    ['export {', /cannot load the workload .*workload.mjs/],
    ['export default () => {}', /must export a function “transaction”/],
    [`${fifth('0')}; export const setup = () => Promise.reject('no funds')`, /failed in setup: no funds/],
    [fifth('missing'), /transaction\(4\): missing is not defined/],
    [fifth('undefined'), /transaction\(4\): it must return an object/],
    [fifth('{ payload: NaN, deps: [] }'), /transaction\(4\): .*NaN/],
    [fifth('{ payload: 1, deps: "a" }'), /transaction\(4\): deps must be an array/],
    [fifth('{ payload: 1, deps: [], secretKey: Buffer.alloc(3) }'), /transaction\(4\): .*32/],
    [fifth('{ payload: 1, deps: [], key: 1 }'), /transaction\(4\): “key” is not one of .*depsIfNone/],
  ]
  for (const [source, message] of cases) {
    const error = await run(source).catch((thrown) => thrown)
    assert.is(error.code, 'BAD_INPUT', source)
    assert.match(error.message, message)
  }
})

test.run()
