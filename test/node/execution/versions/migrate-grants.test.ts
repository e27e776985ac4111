/** A migration's changes of grants pass through a scratch table in the value store (GRANT-6). */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withChangedGrants } from '../../../../src/lib/node/execution/versions/migrate-grants.js'
import { LevelValueStore } from '../../../../src/lib/node/storage/leveldb-value-store.js'
import type { EntryGroups } from '../../../../src/lib/node/storage/value-store.js'
import type { StoredEntry } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
let store: LevelValueStore
let batches = 0

test.before(async () => {
  store = await LevelValueStore.open(folder, { failed() {} })
  await store.startFrom()
})

test.after(async () => {
  await store.close()
  rmSync(folder, { recursive: true })
})

const reader = (i: number) => `musig:reader:${i.toString(16).padStart(64, '0')}`
const change = (i: number, grant: string, isGranted = true): StoredEntry => [
  reader(i),
  JSON.stringify([grant, isGranted]),
]
const changesOfOne = (isGranted: boolean) => Array.from({ length: 300 }, (_, i) => change(0, `k${i}`, isGranted))

async function migrate(migrated: EntryGroups, existing: StoredEntry[] = []): Promise<StoredEntry[]> {
  await store.replace(withChangedGrants(migrated, [existing], store), { number: batches, batchId: '00'.repeat(32) })
  batches++
  const view = store.view()
  const entries: StoredEntry[] = []
  for await (const group of view.entries()) entries.push(...group)
  await view.close()
  return entries
}

test('the last change of a grant counts, and lists without a change stay exactly as they were', async () => {
  const kept: StoredEntry[] = [
    [reader(4), '["z","a"]'],
    [`${reader(4)} secret`, 'true'],
  ]
  const entries = await migrate(
    [
      [change(1, 'a b\0'), ['key', '1'], change(2, 'x'), change(3, 'y', false), change(5, 'z', false)],
      [change(2, 'x', false), change(3, 'y'), change(1, 'old', false)],
    ],
    [[reader(1), '["kept","old"]'], [reader(2), '["x"]'], ...kept],
  )
  assert.equal(entries, [['key', '1'], [reader(1), '["a b\\u0000","kept"]'], [reader(3), '["y"]'], ...kept])
})

test('only the final list must be within the limit', async () => {
  assert.match(
    await migrate([changesOfOne(true)], [[reader(0), '["k1","x"]']]).then(String, String),
    'would have 301 grants',
  )
  assert.equal(await migrate([changesOfOne(true), changesOfOne(false).slice(1)]), [[reader(0), '["k0"]']])
})

test('the heap does not grow with the number of readers', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  async function measureHeap(): Promise<number> {
    await store.flush()
    collectGarbage()
    return process.memoryUsage().heapUsed
  }
  const readers = 30_000
  let growth = Number.NaN
  async function* migrated() {
    const before = await measureHeap()
    for (let first = 0; first < readers; first += 1000)
      yield Array.from({ length: 1000 }, (_, i) => change(first + i, `${first + i}`.padEnd(120, '-')))
    growth = (await measureHeap()) - before
  }
  let lists = 0
  for await (const group of withChangedGrants(migrated(), [], store)) lists += group.length
  assert.is(lists, readers)
  assert.ok(growth < 100 * readers, `the heap has grown by ${growth} bytes`)
})

test.run()
