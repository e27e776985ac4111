// runs in CI
/** A node that prepares an upgrade reaches the state of one that does not, or fails where that one fails. */
import { rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { KeyedCalls } from '../../../../src/lib/node/execution/keyed/keyed-calls.js'
import { migrateIn } from '../../../../src/lib/node/execution/keyed/keyed-migration.js'
import { PooledKeyedRuntime } from '../../../../src/lib/node/execution/keyed/pooled-keyed-runtime.js'
import { type MachineCode, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { installMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import { MachineThread } from '../../../../src/lib/node/execution/threads/machine-thread.js'
import { IncrementalMigration } from '../../../../src/lib/node/execution/versions/incremental-migration.js'
import { InstalledVersion } from '../../../../src/lib/node/execution/versions/installed-version.js'
import { migratedEntries, oldStateIn } from '../../../../src/lib/node/execution/versions/migrate-entries.js'
import { Preparation } from '../../../../src/lib/node/execution/versions/preparation.js'
import { requestPreparation } from '../../../../src/lib/node/execution/versions/preparation-request.js'
import type { LevelValueStore } from '../../../../src/lib/node/storage/leveldb-value-store.js'
import type { PreparationStatus } from '../../../../src/lib/protocol/contract/machine-status.js'
import type { StoredEntry, StoredValue } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { keyedName, QUICKJS3_RULES } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun } from '../../../long-run.js'
import { until } from '../../../until.js'
import { newFolder, openValues } from '../keyed/runtime-bench.js'

const FIRST = "import 'musig:sandbox'\nexport const apply = () => ({ ok: true, result: null })\n"
/** Adds a unique index of codes, fails on a negative code, and drops some rows and timers. */
const SECOND = `${FIRST}export const dataVersion = 2
export function migrate(key, code, { grant }) {
  if (code === 'grant') grant('all', key)
  if (code === 'log') console.log('migrated')
  if (code < 0) throw new Error('the code is negative')
  return code % 7 === 0 ? [] : [[key, { code }], ['code:' + code, key]]
}
export const migrateTimer = (timer) => (timer.value % 3 ? { ...timer, name: 'new-' + timer.name } : null)`

type Write = [key: string, value: StoredValue]

const positionOf = (number: number) => ({ number, batchId: number.toString(16).padStart(64, '0') })
const nameOf = ({ digest, sandbox }: MachineCode, rules?: number) => keyedName(digest, sandbox, rules)

class Store {
  batches = 0

  private constructor(
    readonly folder: string,
    public values: LevelValueStore,
  ) {}

  static async open(folder = newFolder()): Promise<Store> {
    return new Store(folder, await openValues(folder))
  }

  commit(...writes: Write[]): void {
    this.values.commit({ ...positionOf(this.batches++), receipts: [], writes: new Map(writes) })
  }

  async reopen(): Promise<void> {
    await this.values.close()
    this.values = await openValues(this.folder)
  }

  replay(): void {
    for (let number = 0; number < this.batches; number++)
      assert.ok(this.values.replay(number, positionOf(number).batchId), `batch ${number} is still stored`)
  }

  async content() {
    const [view, entries] = [this.values.view(), [] as StoredEntry[]]
    for await (const group of view.entries()) entries.push(...group)
    await view.close()
    return { entries, digest: toHex(this.values.digest()), bytes: this.values.snapshotBytes }
  }
}

async function install(folder: string, source: string): Promise<MachineCode> {
  writeFileSync(join(folder, 'source.mjs'), source)
  const { digest, path } = await installMachineFile(folder, join(folder, 'source.mjs'))
  return readMachineCode(digest, path)
}

function randomWrite(random: SeededRandom): Write {
  const id = random.upTo(9)
  // UTF-16 and UTF-8 order the last two letters differently.
  const row = `${['a', 'z', '\uff5e', '😀'][random.upTo(3)]}:${id}`
  const kinds: Write[] = [
    [`musig:timer:${id}`, `{"atMs":5,"deps":[],"value":${random.upTo(9)}}`],
    [`musig:reader:${String(id).repeat(64)}`, JSON.stringify([row])],
  ]
  const [key, value] = kinds[random.upTo(5)] ?? [row, `${random.upTo(60) - 2}`]
  return [key, random.upTo(3) === 0 ? undefined : value]
}

/** Counts the rows that must go before the migration can succeed. */
function countUnfitRows(entries: readonly StoredEntry[]): number {
  const codes = entries.filter(([key]) => !key.startsWith('musig:')).map(([, code]) => Number(code))
  return codes.filter((code, i) => code < 0 || (code % 7 !== 0 && codes.indexOf(code) < i)).length
}

async function compareWithUnprepared(seed: number, code: MachineCode, thread: MachineThread<KeyedCalls>) {
  const random = new SeededRandom(seed)
  const [prepared, unprepared] = [await Store.open(), await Store.open()]
  const keepsGrants = seed % 4 !== 0
  let inPieces: Write[] = []
  let isWriting = true
  function commit(...writes: Write[]): void {
    prepared.commit(...writes)
    unprepared.commit(...inPieces.splice(0), ...writes)
  }
  function writeSometimes(): void {
    if (!isWriting || random.upTo(5) > 0) return
    const writes = Array.from({ length: 1 + random.upTo(2) }, () => randomWrite(random))
    if (random.upTo(2) > 0) return commit(...writes)
    prepared.values.addPiece({ ...positionOf(prepared.batches), receipts: [], writes: new Map(writes) })
    inPieces.push(...writes)
  }
  const begin = () =>
    new IncrementalMigration({
      values: prepared.values,
      draft: present(prepared.values.createDraft(), 'a draft'),
      keepsGrants,
      sizes: { scanEntries: 7, groupEntries: 3, groupBytes: seed % 2 ? 30 : 1000, restAtFailures: 6 },
      pause: async () => (random.upTo(9) === 0 ? prepared.values.flush() : writeSometimes()),
      migrate(entries) {
        writeSometimes()
        return migrateIn(thread, entries)
      },
    })
  commit(...Array.from({ length: 60 }, () => randomWrite(random)))
  let migration = begin()
  for (let round = random.upTo(40); round > 0; round--) {
    commit(randomWrite(random), randomWrite(random))
    await migration.advance()
    if (random.upTo(14) > 0) continue
    // The draft is not closed, as in a crash.
    await prepared.reopen()
    assert.is(prepared.values.createDraft(), undefined)
    prepared.replay()
    inPieces = []
    migration = begin()
  }
  isWriting = false
  commit(randomWrite(random))
  for (;;) {
    const unfit = countUnfitRows((await unprepared.content()).entries)
    const failed = await migration.finish(positionOf(prepared.batches))
    assert.is(failed !== undefined, unfit > 0, `seed ${seed}: ${failed?.reason}`)
    if (!failed) break
    if (migration.percent === 100) assert.is(migration.failedEntries.length, unfit, `seed ${seed}`)
    commit([failed.key, undefined])
  }
  await migration.close()
  const { values } = unprepared
  const old = oldStateIn(values.view(), nameOf(code, keepsGrants ? undefined : QUICKJS3_RULES))
  await values.replace(migratedEntries(code, old, values), positionOf(prepared.batches++))
  await prepared.reopen()
  prepared.replay()
  assert.equal(await prepared.content(), await unprepared.content(), `seed ${seed}`)
  await Promise.all([prepared.values.close(), values.close()])
  // Deleting hundreds of stores at the exit would take longer than the runner waits for it.
  for (const { folder } of [prepared, unprepared]) rmSync(folder, { recursive: true })
}

test('writes, deletions, timers, grants and restarts during a preparation give the state of an unprepared node', async () => {
  const code = await install(newFolder(), SECOND)
  const thread = new MachineThread<KeyedCalls>(code, 'keyed')
  try {
    for (let i = 0; i < (isLongRun ? 200 : 12); i++) await compareWithUnprepared(freshSeed(1e9) + i, code, thread)
  } finally {
    thread.close()
  }
})

/** Migrates two entries a round, and keeps each as it is unless `fails` says otherwise. */
function beginCopy({ values }: Store, fails: (entry: StoredEntry) => boolean = () => false) {
  const draft = present(values.createDraft(), 'a draft')
  async function* migrate(entries: readonly StoredEntry[]) {
    if (entries.some(fails)) throw new MusigError('MACHINE_FAILED', 'the call has failed')
    yield entries
  }
  const options = { values, draft, migrate, keepsGrants: true, sizes: { scanEntries: 2 }, async pause() {} }
  return { draft, migration: new IncrementalMigration(options) }
}

test('a preparation that has missed a change is not committed', async () => {
  const store = await Store.open()
  const { draft, migration } = beginCopy(store)
  await migration.advance()
  store.commit(['a', '1'])
  draft.takeChangedKeys()
  assert.match(await migration.finish(positionOf(1)).then(String, String), 'are the present state')
  await store.values.close()
})

test('a preparation that has missed the deletion of a failing entry does not halt the node', async () => {
  // With the longer list, the upgrade comes before the end of the scan.
  for (const keys of ['a', 'abcdefghij']) {
    const store = await Store.open()
    store.commit(...Array.from(keys, (key): Write => [key, '1']))
    const { draft, migration } = beginCopy(store, ([key]) => key === 'a')
    await migration.advance()
    assert.is((await migration.finish(positionOf(1)))?.key, 'a')
    store.commit(['a', undefined])
    draft.takeChangedKeys()
    assert.match(await migration.finish(positionOf(2)).then(JSON.stringify, String), 'are the present state')
    await store.values.close()
  }
})

test('a call that has failed only during the preparation does not halt the node', async () => {
  const store = await Store.open()
  store.commit(...Array.from('abcdefg', (key): Write => [key, '1']))
  const expected = await store.content()
  let isMemoryShort = true
  const { migration } = beginCopy(store, () => isMemoryShort)
  await migration.advance()
  isMemoryShort = false
  assert.is(await migration.finish(positionOf(1)), undefined)
  assert.equal(await store.content(), expected)
  await store.values.close()
})

/** Starts the first version on a store that has been asked to prepare `source`. */
async function openNode(store: Store, source = SECOND) {
  const { folder, values } = store
  const [first, next] = [await install(folder, FIRST), await install(folder, source)]
  const outputs: object[] = []
  const log = { info: (fields: object) => void ('machine' in fields && outputs.push(fields)), warn() {}, error() {} }
  const options = { name: nameOf(first), file: first.file, folder, log, failed() {}, openValues: async () => values }
  const version = await InstalledVersion.open(options)
  version.preparer.start()
  const report = () => version.preparer.report()
  return {
    ...{ first, next, version, outputs, report },
    request: () => requestPreparation(folder, next.digest),
    reach: (state: PreparationStatus['state']) =>
      until(
        () => JSON.stringify(report()),
        () => report()?.state === state,
      ),
    upgrade: (rules?: number) => version.replace(nameOf(next, rules), positionOf(store.batches), false),
    close: () => version.close().then(() => values.close()),
  }
}

test('a node prepares again after a restart, names a row until it is corrected, and migrates nothing twice', async () => {
  const store = await Store.open()
  store.commit(['a', '1'], ['b', '"log"'])
  const before = await openNode(store)
  await before.request()
  await before.reach('ready')
  await before.close()
  await store.reopen()
  const node = await openNode(store)
  store.replay()
  await node.reach('ready')
  store.commit(['c', '-1'])
  await node.reach('failing')
  assert.match(JSON.stringify(node.report()?.failedEntries), '[{"key":"c","reason":"the code is negative')
  store.commit(['c', '1'])
  assert.match(await node.upgrade().then(String, String), /of the key “c”: .*“code:1” twice$/)
  store.commit(['a', '2'])
  await node.reach('ready')
  await node.request()
  store.commit(['d', '3'])
  await node.upgrade()
  assert.equal(
    [1, 2, 3].map((code) => store.values.get(`code:${code}`)),
    ['"c"', '"a"', '"d"'],
  )
  assert.is(node.outputs.length, 1)
  assert.is(node.report(), undefined)
  await node.close()
})

test('a migration that changes grants runs at the upgrade', async () => {
  const store = await Store.open()
  const node = await openNode(store)
  await node.request()
  await node.reach('ready')
  store.commit(['a', '"grant"'])
  await node.upgrade()
  assert.is(store.values.get('musig:reader:all'), '["a"]')
  await node.close()
})

test('an upgrade to the same file in another engine does not use the preparation', async () => {
  const store = await Store.open()
  store.commit(['musig:timer:t', '{"atMs":5,"deps":[],"value":1}'])
  const node = await openNode(store)
  await node.request()
  await node.reach('ready')
  await node.upgrade(QUICKJS3_RULES)
  assert.ok(store.values.get('musig:timer:t'), 'that engine does not migrate timers')
  await node.close()
})

test('a file outside the sandbox is not run, and an abandoned request ends', async () => {
  const store = await Store.open()
  const node = await openNode(store, 'process.exit(1)')
  await node.request()
  await node.reach('unable')
  assert.is(node.report()?.reason, 'the file does not run in the sandbox')
  const eightDaysAgo = new Date(Date.now() - 8 * 86_400_000)
  utimesSync(join(store.folder, 'next-machine'), eightDaysAgo, eightDaysAgo)
  assert.is(node.report(), undefined)
  await node.request()
  assert.ok(node.report())
  await requestPreparation(store.folder, node.first.digest)
  assert.is(node.report(), undefined)
  await node.close()
})

test('a preparation does not begin on a nearly full disk, and ends when the disk fills', async () => {
  const store = await Store.open()
  store.commit(['a', '1'])
  const { folder, values } = store
  const code = await install(folder, SECOND)
  for (const extraBytes of [1, 1000]) {
    let freeBytes = 256 * 1024 * 1024 + extraBytes
    const preparation = new Preparation(code.digest, {
      ...{ name: nameOf(code), data: undefined, values, log: { info() {}, warn() {}, error() {} } },
      readCode: async () => code,
      startRuntime: () => PooledKeyedRuntime.start({ code, values, monitor: new MachineMonitor('') }),
      measureFreeBytes: async () => freeBytes,
    })
    await until('it has settled', () => preparation.status.state !== 'preparing')
    assert.is(preparation.status.state, extraBytes === 1 ? 'unable' : 'ready')
    freeBytes = 0
    await until('it has given up', () => /MiB are needed/.test(preparation.status.reason ?? ''))
    assert.is(await preparation.finish(positionOf(1)), false)
    await preparation.close()
  }
  await values.close()
})

test.run()
