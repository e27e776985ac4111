// runs in CI
/**
 * A store whose first records are pruned: the files that replace them, damage to those files, and a
 * process that dies while pruning.
 */
import { createHook } from 'node:async_hooks'
import fs, { cpSync, existsSync, readdirSync } from 'node:fs'
import { cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { ClassicLevel } from 'classic-level'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  isHanging,
  openStore,
  type SignerStore,
  type StoreIdentity,
} from '../../../src/lib/node/storage/leveldb-record-store.js'
import type { SummaryList } from '../../../src/lib/node/storage/summary-list.js'
import { isLongRun, longTestOf } from '../../long-run.js'
import { record, rejects, text } from './store-compliance.js'

const test = suite('store, pruned')
const longTest = longTestOf(test)
const folders: string[] = []
const identity: StoreIdentity = { clusterId: 'ab'.repeat(32), publicKey: new Uint8Array(48).fill(7) }

async function freshFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'store-prune-'))
  folders.push(folder)
  return join(folder, 'store')
}

test.after(async () => {
  for (const folder of folders) await rm(folder, { recursive: true, force: true })
})

async function append(store: SignerStore, from: number, to: number, bytes = 20): Promise<void> {
  for (let i = from; i < to; i += 10)
    await store.append(
      Array.from({ length: Math.min(10, to - i) }, (_, j) => record(`record ${i + j} `.padEnd(bytes, '.'))),
    )
}

const stateAt = (name: number | string) => ({
  journal: record(`state at ${name}`),
  machine: { isParted: true, parts: [record('part 1'), record('part 2')], digest: null },
})
const outlinesOf = new WeakMap<SignerStore, SummaryList>()

/**
 * Prunes the first records, with a batch summary for each. Like a signer, it has written further
 * summaries by then.
 */
function prune(store: SignerStore, records: number): Promise<void> {
  const outlines = outlinesOf.get(store) ?? store.takeBase()?.summaries ?? store.files.newSummaryList()
  outlinesOf.set(store, outlines)
  while (outlines.length < records + 3) outlines.put(record(`outline ${outlines.length}`))
  return store.prune(records, { ...stateAt(records), summaries: outlines, summaryCount: records })
}

/** A store of 100 records of which the first 30, then the first 70 were pruned. */
async function pruned(options: { rollbackFile?: string } = {}): Promise<string> {
  const folder = await freshFolder()
  const store = await openStore(folder, identity, options)
  await store.load()
  await append(store, 0, 60)
  await prune(store, 30)
  await append(store, 60, 100)
  await prune(store, 70)
  await store.close()
  return folder
}

async function contents(folder: string) {
  const store = await openStore(folder, identity)
  try {
    const records = (await store.load()).map(text)
    const base = store.takeBase()
    const state = base && [base.journal, ...base.machine.parts].map(text)
    return { records, pruned: base?.records.count, state, outlines: Array.from(base?.summaries ?? [], text) }
  } finally {
    await store.close()
  }
}

async function tamper(
  folder: string,
  change: (database: ClassicLevel<Buffer, Buffer>) => Promise<void>,
): Promise<void> {
  const database = new ClassicLevel<Buffer, Buffer>(join(folder, 'records'), {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  })
  await change(database)
  await database.close()
}

async function refuses(folder: string, words: RegExp): Promise<void> {
  await rejects(contents(folder), 'STORE_FAILED', words)
}

const keyOf = (prefix: readonly number[], index: number): Buffer => {
  const key = Buffer.alloc(8)
  key.writeBigUInt64BE(BigInt(index))
  return Buffer.concat([Buffer.from(prefix), key])
}
const ANCHOR = Buffer.from([0xf1])

test('the snapshot, all batch summaries and the later records read back, and the store continues from there', async () => {
  const folder = await pruned()
  const found = await contents(folder)
  assert.equal(
    found.records.map((one) => one.trimEnd().replace(/\.+$/, '').trim()),
    Array.from({ length: 30 }, (_, i) => `record ${70 + i}`),
  )
  assert.is(found.pruned, 70)
  assert.equal(found.state, ['state at 70', 'part 1', 'part 2'])
  assert.equal(
    found.outlines,
    Array.from({ length: 70 }, (_, i) => `outline ${i}`),
  )
  const store = await openStore(folder, identity)
  await store.load()
  await append(store, 100, 110)
  await prune(store, 110)
  assert.is((await store.load()).length, 0)
  await store.close()
  const after = await contents(folder)
  assert.equal([after.records.length, after.outlines.length, after.pruned], [0, 110, 110])
})

test('only existing records are pruned, and none before they were loaded', async () => {
  const store = await openStore(await pruned(), identity)
  const refused = async (records: number) =>
    assert.match(await prune(store, records).then(String, String), /only existing records/)
  await refused(80)
  await store.load()
  await refused(50)
  await refused(101)
  assert.is((await store.load()).length, 30)
  await store.close()
})

test('a store can start from a snapshot and continue after it', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  const snapshot = { ...stateAt('others'), history: [record('other 0'), record('other 1')] }
  await store.load()
  assert.match(await store.installSnapshot(1, snapshot).then(String, String), /only existing records/)
  await store.installSnapshot(0, snapshot)
  await append(store, 0, 10)
  await store.close()
  const found = await contents(folder)
  assert.equal([found.records.length, found.pruned, found.outlines], [10, 0, ['other 0', 'other 1']])
  // No record is missing without the base, so only the anchor shows that it is lost.
  const lost = await freshFolder()
  await cp(folder, lost, { recursive: true })
  await rm(join(lost, 'base'))
  await refuses(lost, /the file base is missing/)
  const again = await openStore(folder, identity)
  await again.load()
  await prune(again, 3)
  await again.close()
  const after = await contents(folder)
  assert.equal([after.records.length, after.pruned, after.outlines], [7, 3, ['other 0', 'other 1', 'outline 2']])
})

test('a snapshot replaces everything in a store: the records, and the data that replaced pruned records', async () => {
  const folder = await pruned()
  const others = { ...stateAt('others'), history: [record('other 0'), record('other 1'), record('other 2')] }
  // The second time, all records are already pruned.
  for (const _ of [1, 2]) {
    const store = await openStore(folder, identity)
    await store.load()
    assert.match(await store.installSnapshot(69, others).then(String, String), /only existing records/)
    await store.installSnapshot(100, others)
    await store.close()
    const found = await contents(folder)
    assert.equal([found.records, found.pruned, found.outlines], [[], 100, ['other 0', 'other 1', 'other 2']])
    assert.is(readdirSync(folder).filter((name) => name.startsWith('outlines-')).length, 1)
  }
})

test('damage to the remaining records or to the anchor is reported', async () => {
  const damages: [change: (database: ClassicLevel<Buffer, Buffer>) => Promise<void>, words: RegExp][] = [
    [(database) => database.del(keyOf([], 70)), /^record 70 .*is missing/],
    [(database) => database.del(keyOf([], 99)), /^record 99 .*is missing, as are all after it: 100 were written/],
    [
      async (database) => database.put(keyOf([], 70), (await database.get(keyOf([], 71))) as Buffer),
      /^record 70 .*altered/,
    ],
    [(database) => database.put(ANCHOR, Buffer.alloc(36)), /the anchor is missing or altered/],
  ]
  for (const [change, words] of damages) {
    const folder = await pruned()
    await tamper(folder, change)
    await refuses(folder, words)
  }
})

test('a base or batch summaries that are missing, truncated or altered are reported, and left unchanged', async () => {
  const folder = await pruned()
  const whole = await contents(folder)
  for (const name of ['base', 'outlines-1']) {
    const [path, bytes] = [join(folder, name), await readFile(join(folder, name))]
    // The last batch summaries do not belong to the base.
    for (let at = 0; at < bytes.length - (name === 'base' ? 0 : 3 * 14); at += isLongRun ? 29 : 113) {
      const altered = bytes.map((byte, i) => (i === at ? byte ^ 16 : byte))
      for (const damaged of [altered, bytes.subarray(0, at)]) {
        await writeFile(path, damaged)
        await refuses(folder, new RegExp(`the file ${name} is truncated or altered; this signer must not vote`))
        assert.ok((await readFile(path)).equals(damaged))
      }
    }
    await rm(path)
    await refuses(folder, new RegExp(`the file ${name} is missing`))
    await writeFile(path, bytes)
  }
  assert.equal(await contents(folder), whole)
})

test('restoring an older base does not hide that records are missing', async () => {
  const folder = await pruned()
  const older = await readFile(join(folder, 'base'))
  const store = await openStore(folder, identity)
  await store.load()
  await prune(store, 90)
  await store.close()
  const newer = await readFile(join(folder, 'base'))
  await writeFile(join(folder, 'base'), older)
  await refuses(folder, /^record 70 .*is missing/)
  // The mistake can be undone.
  await writeFile(join(folder, 'base'), newer)
  assert.is((await contents(folder)).outlines.length, 90)
})

test('the base or anchor of another store is rejected, and so is an older head file', async () => {
  const folder = await pruned()
  const other = await freshFolder()
  const stranger = await openStore(other, { ...identity, publicKey: new Uint8Array(48).fill(8) })
  await stranger.load()
  await append(stranger, 0, 100)
  await prune(stranger, 70)
  await stranger.close()
  let foreign: Buffer | undefined
  await tamper(other, async (database) => {
    foreign = await database.get(ANCHOR)
  })
  await cp(join(other, 'base'), join(folder, 'base'))
  await refuses(folder, /the file base belongs to another store/)
  await tamper(folder, (database) => database.put(ANCHOR, foreign as Buffer))
  await refuses(folder, /the anchor is missing or altered/)

  const older = await freshFolder()
  const store = await openStore(older, identity)
  await store.load()
  await append(store, 0, 20)
  const head = await readFile(join(older, 'head'))
  await append(store, 20, 60)
  await prune(store, 50)
  await store.close()
  await writeFile(join(older, 'head'), head)
  await refuses(older, /is pruned, but the head file counts only 20 records/)
})

test('the rollback-protection file still detects a lost or restored store, and one that is older than the pruned records', async () => {
  const folder = await freshFolder()
  const marker = join(folder, '..', 'marker')
  const lost = async (): Promise<string | undefined> => {
    const store = await openStore(folder, identity, { rollbackFile: marker })
    await store.load()
    const found = store.lost
    await store.close()
    return found
  }
  const store = await openStore(folder, identity, { rollbackFile: marker })
  await store.load()
  await append(store, 0, 60)
  await prune(store, 40)
  await store.close()
  assert.is(await lost(), undefined)
  const [early, earlyMarker] = [join(folder, '..', 'early'), await readFile(marker)]
  await cp(folder, early, { recursive: true })
  const later = await openStore(folder, identity, { rollbackFile: marker })
  await later.load()
  await append(later, 60, 100)
  await prune(later, 90)
  await later.close()
  assert.is(await lost(), undefined)
  const whole = await readFile(marker)
  await writeFile(marker, earlyMarker)
  assert.match((await lost()) ?? '', /a history of 60 records, which .* has pruned/)
  await writeFile(marker, whole)
  await rm(folder, { recursive: true })
  await cp(early, folder, { recursive: true })
  assert.match((await lost()) ?? '', /ends at record 59, and this key has a history of 100 records/)
  await rm(folder, { recursive: true })
  assert.match((await lost()) ?? '', /is empty, and this key has a history of 100 records/)
})

/** Returns the names and contents of a store's files, except those of its database. */
function filesOf(folder: string): string {
  const names = readdirSync(folder, { withFileTypes: true }).flatMap((entry) => (entry.isFile() ? [entry.name] : []))
  return names.map((name) => `${name} ${fs.readFileSync(join(folder, name), 'hex')}`).join()
}

for (const before of isLongRun ? [0, 20] : [20])
  test(`a process that dies anywhere in the write leaves all of it or nothing, with ${before} records pruned before`, async () => {
    const folder = await freshFolder()
    const store = await openStore(folder, identity)
    await store.load()
    await append(store, 0, 60)
    if (before > 0) await prune(store, before)
    await store.close()
    const running = await openStore(folder, identity)
    await running.load()
    // A folder as a dying process leaves it, at each step of the write.
    const dead: string[] = []
    let lastFiles = ''
    const die = () => {
      // Most steps change no file, and the short run does not copy the same files again.
      const files = isLongRun ? String(dead.length) : filesOf(folder)
      if (files === lastFiles) return
      lastFiles = files
      dead.push(`${folder}-${dead.length}`)
      cpSync(folder, dead.at(-1) ?? '', { recursive: true, filter: (path) => !path.endsWith('records') })
      cpSync(`${folder}-records`, join(dead.at(-1) ?? '', 'records'), { recursive: true })
    }
    await new Promise((resolve) => setTimeout(resolve, 200))
    // The database changes only after the files, so it is unchanged in all these copies.
    cpSync(join(folder, 'records'), `${folder}-records`, { recursive: true })
    const hook = createHook({ before: die }).enable()
    await prune(running, 50).finally(() => hook.disable())
    await running.close()
    const outcomes = new Set<number>()
    for (const left of dead) {
      const found = await contents(left)
      const count = found.pruned ?? 0
      assert.equal([found.records.length + count, found.outlines.length], [60, count])
      assert.is(found.state?.[0], found.pruned && `state at ${count}`)
      outcomes.add(count)
    }
    assert.equal([...outcomes], [before, 50])
    assert.ok(dead.some((left) => existsSync(join(left, 'base.new'))))
  })

test('no record is deleted before its base is written', async () => {
  const folder = await pruned()
  const store = await openStore(folder, identity)
  await store.load()
  fs.mkdirSync(join(folder, 'base.new'))
  await rejects(prune(store, 90), 'STORE_FAILED', /could not be written/)
  await store.close()
  assert.is((await contents(folder)).records.length, 30)
})

test('a newer base beside older records is rejected, and the records open again without it', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await append(store, 0, 20)
  await store.close()
  const later = await pruned()
  for (const name of ['base', 'outlines-1']) await cp(join(later, name), join(folder, name))
  await refuses(folder, /the head file counts only 20 records/)
  await rm(join(folder, 'base'))
  assert.is((await contents(folder)).records.length, 20)
})

test('a disk that hangs while a base is written fails the store, which can still be closed', async () => {
  const store = await openStore(await freshFolder(), identity, { appendTimeoutMs: 2000 })
  await store.load()
  await append(store, 0, 10)
  const { fdatasync } = fs
  Object.assign(fs, { fdatasync: () => {} })
  try {
    assert.ok(await prune(store, 5).then(() => false, isHanging))
    await store.close()
  } finally {
    Object.assign(fs, { fdatasync })
  }
})

longTest('records are released from memory after they are read', async () => {
  const store = await openStore(await pruned(), identity)
  const records = new WeakRef(await store.read())
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.is(records.deref(), undefined)
  await store.close()
})

longTest('appends do not wait for a large base', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await append(store, 0, 60)
  let isAppended = false
  function* parts() {
    void store.append([record('meanwhile')]).then(() => (isAppended = true))
    for (const end = Date.now() + 20_000; !isAppended && Date.now() < end; ) yield record('part')
    assert.ok(isAppended)
  }
  const machine = { isParted: true, parts: parts(), digest: null }
  await store.prune(55, { ...stateAt(55), machine, summaries: store.files.newSummaryList(), summaryCount: 0 })
  await store.close()
  assert.is((await contents(folder)).records.length, 6)
})

test('pruned records that a dying process did not delete are deleted after the restart', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await append(store, 0, 5000)
  let before: [Buffer, Buffer][] = []
  await store.close()
  await tamper(folder, async (database) => {
    before = await database.iterator({ gte: keyOf([], 1200), lt: keyOf([], 4000) }).all()
  })
  const again = await openStore(folder, identity)
  await again.load()
  await prune(again, 4000)
  await again.close()
  await tamper(folder, (database) => database.batch(before.map(([key, value]) => ({ type: 'put', key, value }))))
  const found = await contents(folder)
  assert.equal([found.records.length, found.pruned], [1000, 4000])
  let left = ['?']
  await tamper(folder, async (database) => {
    left = (await database.keys({ lt: keyOf([], 4000) }).all()).map((key) => key.toString('hex'))
  })
  assert.equal(left, [])
})

longTest(
  'large amounts of space are reclaimed in steps, so closing the store does not wait for all of them',
  async () => {
    const folder = await freshFolder()
    const store = await openStore(folder, identity)
    await store.load()
    await append(store, 0, 500, 100_000)
    const { compactRange } = ClassicLevel.prototype
    const parts: number[] = []
    ClassicLevel.prototype.compactRange = async function (
      this: ClassicLevel<Uint8Array, Uint8Array>,
      from: Uint8Array,
      end: Uint8Array,
    ) {
      parts.push(await this.approximateSize(from, end))
      return compactRange.call(this, from, end, {})
    } as typeof compactRange
    try {
      await prune(store, 490)
      await store.close()
    } finally {
      ClassicLevel.prototype.compactRange = compactRange
    }
    assert.ok(parts.length > 2 && Math.max(...parts) < 20_000_000, `parts of ${parts}`)
  },
)

longTest('the space of pruned records is reclaimed', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await append(store, 0, 4000, 5000)
  const sizeOf = async (): Promise<number> => {
    const names = await readdir(join(folder, 'records'))
    const sizes = await Promise.all(
      names.map(async (one) => (await stat(join(folder, 'records', one)).catch(() => ({ size: 0 }))).size),
    )
    return sizes.reduce((sum, size) => sum + size, 0)
  }
  const full = await sizeOf()
  await prune(store, 3900)
  await store.close()
  const left = await sizeOf()
  assert.ok(left < full / 4, `${full} bytes before, ${left} after`)
})

test.run()
