// runs in CI
/**
 * Tests the protocol of keyed programs (reference/outside-the-sandbox.md, *Keyed programs*), and
 * migrations of both kinds of file.
 */

import { appendFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { migrateEntries, migrateSnapshot } from '../../../../src/lib/node/execution/keyed/keyed-migration.js'
import type { PooledKeyedRuntime } from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import type { StoredEntry } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, codeOf, startPooled } from './runtime-bench.js'

/** The payload of a transaction is the program's response, unless it has one of these fields. */
interface Payload {
  print?: string
  reason?: string
  echo?: true
  value?: unknown
  error?: string
}

const program = (functions: string[]) => `#!${process.execPath}
const payloadOf = ({ payload }) => JSON.parse(Buffer.from(payload, 'hex'))
const calls = {
  describe: () => ({ value: { interface: 'keyed', functions: ${JSON.stringify(functions)} } }),
  check: ({ transaction }) => ({ value: payloadOf(transaction).reason ?? null }),
  apply({ transaction, position, values }) {
    const { print, echo, ...response } = payloadOf(transaction)
    if (print) console.log(print)
    return echo ? { value: { receipt: { ok: true, result: { position, values } } } } : response
  },
  keysOf: ({ path }) => ({ value: path.startsWith('list:') ? path.slice(5).split(',') : null }),
  query: ({ values }) => ({ value: values.length > 0 ? values : null }),
  migrate: ({ key, value }) => (key === 'bad' ? { error: 'no way' } : { value: [[key + '2', { z: 1, was: value }]] }),
  migrateSnapshot: ({ snapshot }) => ({ value: [['hex', snapshot]] }),
}
require('readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const request = JSON.parse(line)
  console.log(JSON.stringify({ id: request.id, ...calls[request.call](request) }))
})`
const complete = program(['check', 'keysOf', 'query', 'migrate', 'migrateSnapshot'])
const ok = { ok: true, result: 1 }
const writing = (writes: unknown, receipt: unknown = ok): Payload => ({ value: { receipt, writes } })

async function withBench(source: string, work: (bench: Bench<PooledKeyedRuntime, Payload>) => Promise<void>) {
  const runtime = await startPooled(await codeOf(source, 'machine'), { workers: 1 })
  await work(new Bench(runtime)).finally(() => runtime.close())
}

async function collect(groups: AsyncIterable<readonly StoredEntry[]>): Promise<StoredEntry[] | string> {
  const entries: StoredEntry[] = []
  try {
    for await (const group of groups) entries.push(...group)
  } catch (error) {
    return String(error)
  }
  return entries
}

async function* groupsOf(...groups: StoredEntry[][]) {
  yield* groups
}

test('a program receives the values of its keys, and its writes follow the rules of a module', () =>
  withBench(complete, async (bench) => {
    const scripts: Payload[] = [
      writing({ a: { y: 1, x: 2 }, b: 'b', c: 3 }),
      writing({ c: null }),
      writing({ a: 0, z: 0, y: 0 }),
      writing({ a: 0 }, { ok: false, reason: 'no' }),
      writing([1]),
      { value: ok },
      { error: 'a bug' },
      { reason: 'invalid' },
      { echo: true },
    ]
    const batch = bench.start(scripts.map((script) => ({ deps: ['a', 'b', 'c'], script })))
    await bench.runtime.idle()
    const failed = (reason: string) => ({ ok: false, reason })
    const position = { batchId: batch.batchId, index: 8, heights: { a: 1, b: 1, c: 1 }, txId: batch.txId(8) }
    assert.equal(batch.receipts, [
      ok,
      ok,
      failed('the transaction uses the key “y”, which is not among its dependency keys'),
      failed('no'),
      ...Array(3).fill(failed('the state machine failed')),
      failed('invalid'),
      { ok: true, result: { position, values: { a: { x: 2, y: 1 }, b: 'b' } } },
    ])
    const answers = await Promise.all(
      ['list:c,b', 'list:c', 'a', 'b*'].map((path) => bench.runtime.query(path, undefined, OWN_WORK)),
    )
    assert.equal(answers, [
      [['b', 'b']],
      undefined,
      { x: 2, y: 1 },
      { entries: [{ key: 'b', value: 'b' }], next: null },
    ])
  }))

test('a stray print is fatal for its own transaction, and functions that are not listed are not called', () =>
  withBench(program([]), async (bench) => {
    const scripts = [writing({}), { ...writing({}), print: 'here' }, writing({})]
    const batch = bench.start(scripts.map((script) => ({ deps: [], script })))
    await bench.runtime.idle()
    assert.equal(batch.finished, [0, 2])
    assert.match(batch.fatal.get(1) ?? '', 'here')
    assert.equal(
      await bench.runtime.check(
        batch.tasks.map(({ transaction }) => transaction),
        OWN_WORK,
      ),
      [],
    )
    assert.is(await bench.runtime.query('list:a', undefined, OWN_WORK), undefined)
  }))

test('no further worker starts from a program file that has changed', async () => {
  const code = await codeOf(program([]), 'machine')
  const errors: string[] = []
  const log = { info() {}, warn() {}, error: ({ err }: { err?: unknown }) => void errors.push(String(err)) }
  const bench = new Bench<PooledKeyedRuntime, Payload>(await startPooled(code, { log }))
  appendFileSync(code.file, '\n')
  const batch = bench.start([{ deps: [], script: { print: 'here' } }])
  await until('the error', () => errors.length > 0).finally(() => bench.runtime.close())
  assert.match(errors[0] ?? '', 'is not the state machine of the manifest')
  assert.is(batch.fatal.size, 0)
})

test('a program migrates entries and snapshots, and a failure names the key', async () => {
  const code = await codeOf(complete, 'machine')
  assert.equal(await collect(migrateEntries(code, groupsOf([['a', '1']], [['b', '[2]']]))), [
    ['a2', '{"was":1,"z":1}'],
    ['b2', '{"was":[2],"z":1}'],
  ])
  assert.match(String(await collect(migrateEntries(code, groupsOf([['bad', '1']])))), 'the key “bad”: no way')
  assert.equal(await collect(migrateSnapshot(code, Uint8Array.of(1, 255))), [['hex', '"01ff"']])
})

test('a module migrates in parts, and without a migration it keeps entries but refuses snapshots', async () => {
  const apply = 'export function apply() {}\n'
  const [plain, growing] = [
    await codeOf(apply),
    await codeOf(
      `${apply}export function* migrate(key) { for (let i = 0; i < 30; i++) yield [key + i, 'x'.repeat(1e5)] }`,
    ),
  ]
  const keys = (await collect(migrateEntries(growing, groupsOf([['a', '1']])))) as StoredEntry[]
  assert.equal(
    keys.map(([key]) => key),
    Array.from({ length: 30 }, (_, i) => `a${i}`),
  )
  assert.equal(await collect(migrateEntries(plain, groupsOf([['a', '1']]))), [['a', '1']])
  assert.match(String(await collect(migrateSnapshot(plain, Uint8Array.of()))), 'give it the function migrateSnapshot')
})

test.run()
