// runs in CI
/**
 * Tests the in-memory and on-disk stores against the port, and then the concerns of a disk: damage,
 * identity and locking.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import fs from 'node:fs'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, toHex } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { openStore, type StoreIdentity } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { freshSeed } from '../../fresh-seed.js'
import { longTestOf } from '../../long-run.js'
import { memoryDisk, memoryStore } from './memory-store.js'
import { record, rejects, storeCompliance, text } from './store-compliance.js'

const test = suite('store')
const longTest = longTestOf(test)
const folders: string[] = []
const identity: StoreIdentity = { clusterId: 'ab'.repeat(32), publicKey: new Uint8Array(48).fill(7) }

async function freshFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'store-test-'))
  folders.push(folder)
  return join(folder, 'a', 'store')
}

test.after(async () => {
  for (const folder of folders) await rm(folder, { recursive: true, force: true })
})

storeCompliance(test, 'memory', { fresh: async () => memoryDisk(), open: async (disk) => memoryStore(disk) })
storeCompliance(test, 'disk', { fresh: freshFolder, open: (folder) => openStore(folder, identity) })

/** Creates and closes a store with `count` records, and returns its folder. */
async function written(count: number, bytes = 20): Promise<string> {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  for (let i = 0; i < count; i += 10) {
    await store.append(
      Array.from({ length: Math.min(10, count - i) }, (_, j) => record(`record ${i + j} `.padEnd(bytes, '.'))),
    )
  }
  await store.close()
  return folder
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

function keyOf(index: number): Buffer {
  const key = Buffer.alloc(8)
  key.writeBigUInt64BE(BigInt(index))
  return key
}

async function storedAt(database: ClassicLevel<Buffer, Buffer>, index: number): Promise<Buffer> {
  const value = await database.get(keyOf(index))
  assert.ok(value)
  return value as Buffer
}

async function refusesToLoad(folder: string, words: RegExp): Promise<void> {
  const store = await openStore(folder, identity)
  await rejects(store.load(), 'STORE_FAILED', words)
  assert.throws(() => store.append([record('x')]), /before it was loaded/)
  await store.close()
}

test('records can be reread individually, and an unreadable record is a store failure, not a caller error', async () => {
  const store = await openStore(await written(20), identity)
  await store.load()
  assert.ok(text(store.recordAt(13)).startsWith('record 13 .'))
  for (const number of [20, 13]) {
    assert.throws(
      () => store.recordAt(number),
      ({ code, message }: MusigError) => code === 'STORE_FAILED' && message.startsWith(`record ${number} of `),
    )
    await store.close()
  }
})

test('loading from a known point reads only later records, and earlier damage is detected when that record is read', async () => {
  const folder = await written(30)
  const first = await openStore(folder, identity)
  const point = await first.pointAt(20)
  assert.is(await first.pointAt(31), undefined)
  await first.close()
  await tamper(folder, async (database) => {
    const altered = await storedAt(database, 7)
    altered[40] = (altered[40] ?? 0) ^ 1
    await database.put(keyOf(7), altered)
    await database.del(keyOf(12))
  })
  const store = await openStore(folder, identity)
  const records = await store.read(point)
  assert.is(records.length, 10)
  assert.is(text([...records][0] ?? new Uint8Array()), text(store.recordAt(20)))
  assert.is(text(store.recordAt(6)), text(store.recordAt(6)))
  await store.append([record('one more')])
  assert.is(text(store.recordAt(30)), 'one more')
  assert.throws(() => store.recordAt(7), /record 7 of .* is altered/)
  assert.throws(() => store.recordAt(12), /record 12 of .* is missing; .*--accept-lost-history/)
  await rejects(store.append([record('a vote')]), 'STORE_FAILED', /^record 7 of .* is altered/)
  await store.close()
  await refusesToLoad(folder, /^record 7 .*is altered/)
})

test('a missing record is reported', async () => {
  const folder = await written(30)
  await tamper(folder, (database) => database.del(keyOf(17)))
  await refusesToLoad(folder, /^record 17 .*is missing/)
})

test('missing last records are reported', async () => {
  const folder = await written(30)
  await tamper(folder, async (database) => {
    for (const index of [28, 29]) await database.del(keyOf(index))
  })
  await refusesToLoad(folder, /^record 28 .*is missing, as are all after it: 30 were written/)
})

test('an altered record is reported', async () => {
  const folder = await written(30)
  await tamper(folder, async (database) => {
    const value = await storedAt(database, 12)
    value.writeUInt8(value.readUInt8(40) ^ 1, 40)
    await database.put(keyOf(12), value)
  })
  await refusesToLoad(folder, /^record 12 .*altered/)
})

test('swapped records are reported', async () => {
  const folder = await written(30)
  await tamper(folder, async (database) => {
    const [a, b] = [await storedAt(database, 5), await storedAt(database, 9)]
    await database.put(keyOf(5), b)
    await database.put(keyOf(9), a)
  })
  await refusesToLoad(folder, /^record 5 .*out of order/)
})

test('a truncated value is reported', async () => {
  const folder = await written(30)
  await tamper(folder, async (database) => database.put(keyOf(3), (await storedAt(database, 3)).subarray(0, 31)))
  await refusesToLoad(folder, /^record 3 .*truncated/)
})

test('a key that is not a counter is rejected', async () => {
  const folder = await written(30)
  await tamper(folder, (database) => database.put(Buffer.from([0, 0]), Buffer.alloc(40)))
  await refusesToLoad(folder, /^record 0 .*is missing/)
})

test('records that were rolled back and rewritten are rejected', async () => {
  const folder = await written(30)
  const other = await freshFolder()
  const store = await openStore(other, identity)
  await store.load()
  await store.append(Array.from({ length: 30 }, (_, i) => record(`another ${i}`)))
  await store.close()
  await writeFile(join(folder, 'head'), await readFile(join(other, 'head')))
  await refusesToLoad(folder, /^record 29 .*is not the one that was written last/)
})

test('a lost or damaged head is rejected', async () => {
  const folder = await written(30)
  const head = await readFile(join(folder, 'head'))
  await writeFile(join(folder, 'head'), Buffer.alloc(head.length))
  await rejects(
    openStore(folder, identity),
    'STORE_FAILED',
    /head file, which is damaged, .*; .* Keep it, .* never replace it with an older one/,
  )
  await rm(join(folder, 'head'))
  await rejects(
    openStore(folder, identity),
    'STORE_FAILED',
    /lost its head file, .*; .* Keep it, .* never replace it with an older one/,
  )
})

test('a full disk during the creation of a store does not leave a store that is rejected later', async () => {
  const folder = await freshFolder()
  const { writeSync } = fs
  // The file that names the process is written first, and is shorter.
  fs.writeSync = ((...args: Parameters<typeof writeSync>) => {
    if (args[1].length >= 48) throw new Error('ENOSPC: no space left on device')
    return writeSync(...args)
  }) as typeof writeSync
  syncBuiltinESMExports()
  const full = await openStore(folder, identity).then(() => 'opened', String)
  fs.writeSync = writeSync
  syncBuiltinESMExports()
  assert.match(full, /cannot be opened: ENOSPC/)
  await (await openStore(folder, identity)).close()
})

test('a store is closed also where the file that names its process cannot be removed', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await rm(join(folder, 'owner'))
  await mkdir(join(folder, 'owner'))
  await store.close()
  await rm(join(folder, 'owner'), { recursive: true })
  await (await openStore(folder, identity)).close()
})

test('records without their database are rejected', async () => {
  const folder = await written(30)
  await rm(join(folder, 'records'), { recursive: true })
  await rejects(openStore(folder, identity), 'STORE_FAILED', /lost its identity or its records/)
})

/**
 * Runs in a separate process: opens and loads stores, and reports their records or the error code.
 */
const LOADER = `
  const { openStore } = await import(process.argv[1])
  process.on('message', async ({ folder, clusterId, publicKey }) => {
    const identity = { clusterId, publicKey: Buffer.from(publicKey, 'hex') }
    try {
      const store = await openStore(folder, identity)
      const records = await store.load().finally(() => store.close())
      process.send({ records: records.map((record) => Buffer.from(record).toString('hex')) })
    } catch (error) {
      process.send({ code: error.code ?? String(error), message: error.message })
    }
  })`
const BUILT_STORE = new URL('../../../dist/lib/node/storage/leveldb-record-store.js', import.meta.url).href

/** Loads damaged stores in another process, so that an abort of LevelDB is reported as such. */
class Loader {
  #process: ChildProcess | undefined

  /** Returns the records, or undefined if the store was rejected as damaged. */
  async load(folder: string): Promise<string[] | undefined> {
    const args = ['--input-type=module', '-e', LOADER, BUILT_STORE]
    const child = this.#process ?? spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'ignore', 'ipc'] })
    this.#process = child
    const answer = new Promise<{ records?: string[]; code?: string; message?: string }>((resolve) => {
      child.once('message', resolve).once('exit', (_, signal) => {
        this.#process = undefined
        resolve({ code: `ended with ${signal}` })
      })
    })
    child.send({ folder, clusterId: identity.clusterId, publicKey: toHex(identity.publicKey) })
    const { records, code, message } = await answer
    child.removeAllListeners()
    if (!records) assert.match(`${code}: ${message}`, /^STORE_FAILED: .*--accept-lost-history$/)
    return records?.map((record) => text(fromHex(record)))
  }

  end(): void {
    this.#process?.kill()
  }
}

const loader = new Loader()
test.after(() => loader.end())

longTest('a flipped bit or a truncation anywhere on disk is either detected or harmless', async () => {
  const seed = freshSeed()
  console.log(`seed ${seed}`)
  const random = new SeededRandom(seed)
  let refused = 0
  // The first store is only in the database's log, the second in its tables, and the third in both.
  for (const [count, bytes, reopened] of [
    [60, 100, false],
    [60, 100, true],
    [60, 100_000, false],
  ] as const) {
    const folder = await written(count, bytes)
    if (reopened) assert.is((await loader.load(folder))?.length, count)
    const expected = Array.from({ length: count }, (_, i) => `record ${i} `.padEnd(bytes, '.'))
    const files = [...(await readdir(join(folder, 'records'))).map((name) => join('records', name)), 'head']
    const whole = await Promise.all(files.map((name) => readFile(join(folder, name))))
    for (let round = 0; round < 40; round++) {
      const at = random.upTo(files.length - 1)
      const [name, bytesOfFile] = [files[at] as string, whole[at] as Buffer]
      if (bytesOfFile.length === 0) continue
      const place = random.upTo(bytesOfFile.length - 1)
      if (round % 3 === 0) await truncate(join(folder, name), place)
      else {
        const changed = Buffer.from(bytesOfFile)
        changed.writeUInt8(changed.readUInt8(place) ^ (1 << random.upTo(7)), place)
        await writeFile(join(folder, name), changed)
      }
      const found = await loader.load(folder)
      if (found)
        assert.ok(
          found.join() === expected.join(),
          `seed ${seed}: ${name} damaged at ${place}, loaded ${found.length} records`,
        )
      else refused++
      await rm(join(folder, 'records'), { recursive: true })
      await restore(folder, files, whole)
    }
  }
  assert.ok(refused > 20, `only ${refused} refusals, seed ${seed}`)
})

async function restore(folder: string, files: readonly string[], whole: readonly Buffer[]): Promise<void> {
  await mkdir(join(folder, 'records'))
  for (const [i, name] of files.entries()) await writeFile(join(folder, name), whole[i] as Buffer)
}

test('a store of another signer or another cluster is rejected', async () => {
  const folder = await written(5)
  await rejects(
    openStore(folder, { ...identity, publicKey: new Uint8Array(48).fill(8) }),
    'STORE_FAILED',
    /another signer/,
  )
  await rejects(openStore(folder, { ...identity, clusterId: 'cd'.repeat(32) }), 'STORE_FAILED', /another cluster/)
  assert.is((await loader.load(folder))?.length, 5)
})

test('a folder that cannot be made is a clear error', async () => {
  const folder = await written(1)
  await rejects(openStore(join(folder, 'head', 'below'), identity), 'STORE_FAILED', /cannot be created/)
})

test('a second open is rejected with the holding process named, and the first continues', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  await rejects(openStore(folder, identity), 'BUSY', new RegExp(`in use by process ${process.pid}`))
  await store.append([record('still mine')])
  await store.close()
  assert.equal(await loader.load(folder), ['still mine'])
})

test('every append is synced to the disk', async () => {
  const batch = ClassicLevel.prototype.batch
  const synced: unknown[] = []
  Object.defineProperty(ClassicLevel.prototype, 'batch', {
    configurable: true,
    value(this: ClassicLevel) {
      const changes = Reflect.apply(batch, this, []) as ReturnType<ClassicLevel['batch']>
      const { write } = changes
      changes.write = (options?: { sync?: boolean | undefined }) => {
        synced.push(options?.sync)
        return Reflect.apply(write, changes, [options]) as Promise<void>
      }
      return changes
    },
  })
  try {
    await written(30)
    assert.equal(synced, [true, true, true])
  } finally {
    Object.defineProperty(ClassicLevel.prototype, 'batch', { configurable: true, writable: true, value: batch })
  }
})

test('a disk timeout fails the append and all appends queued behind it', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity, { appendTimeoutMs: 1 })
  await store.load()
  const slow = store.append([new Uint8Array(40_000_000)])
  const behind = store.append([record('behind')])
  await rejects(slow, 'STORE_FAILED', /^record 0 .*did not respond within 1 ms/)
  await rejects(behind, 'STORE_FAILED', /^record 0 /)
  await rejects(store.append([record('later')]), 'STORE_FAILED', /^record 0 /)
  await store.close()
  // The late write may exist, but the appends queued behind it never started.
  const again = await openStore(folder, identity)
  assert.ok((await again.load()).length <= 1)
  await again.close()
})

longTest(
  'a process that was suspended for longer than the disk timeout continues, because the disk responded in time',
  async () => {
    const store = await openStore(await freshFolder(), identity, { appendTimeoutMs: 200 })
    await store.load()
    const underWay = store.append([record('a')])
    await new Promise((resolve) => setImmediate(resolve))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
    await underWay
    await store.append([record('b')])
    await store.close()
  },
)

test('memory: after a failed append all further ones fail', async () => {
  const disk = memoryDisk()
  const store = memoryStore(disk)
  await store.append([record('a')])
  disk.failing = true
  await rejects(store.append([record('b')]), 'STORE_FAILED', /told to fail/)
  disk.failing = false
  await rejects(store.append([record('c')]), 'STORE_FAILED', /told to fail/)
  assert.is(disk.records.length, 1)
})

/**
 * Creates, writes and closes a store with a rollback-protection file. Returns its folder and the
 * path of that file.
 */
async function marked(count: number): Promise<{ folder: string; options: { rollbackFile: string } }> {
  const folder = await freshFolder()
  const options = { rollbackFile: join(folder, '..', '..', 'history') }
  const store = await openStore(folder, identity, options)
  await store.load()
  assert.is(store.lost, undefined)
  for (let i = 0; i < count; i++) await store.append([record(`record ${i}`)])
  await store.close()
  return { folder, options }
}

test('while its rollback-protection file exists, a lost store is reported despite later writes, until the loss is accepted', async () => {
  const { folder, options } = await marked(5)
  const whole = await openStore(folder, identity, options)
  await whole.load()
  assert.is(whole.lost, undefined)
  await whole.close()
  await rm(folder, { recursive: true })
  for (let i = 0; i < 3; i++) {
    const store = await openStore(folder, identity, options)
    await store.load()
    assert.match(store.lost ?? '', i === 0 ? /is empty, and this key has a history of 5 records/ : /history/)
    for (let j = 0; j < 4; j++) await store.append([record(`another ${i} ${j}`)])
    await store.close()
  }
  const store = await openStore(folder, identity, options)
  assert.is((await store.load()).length, 12)
  assert.match(store.lost ?? '', /record 4 of .* is not the one in this key's history/)
  store.acceptLoss()
  await store.append([record('after')])
  await store.close()
  const after = await openStore(folder, identity, options)
  assert.is((await after.load()).length, 13)
  assert.is(after.lost, undefined)
  await after.close()
})

test('after accepting a loss that only other signers could detect, the rollback-protection file tracks the writes of the same incarnation', async () => {
  const { folder, options } = await marked(5)
  await rm(folder, { recursive: true })
  await rm(options.rollbackFile)
  const store = await openStore(folder, identity, options)
  await store.load()
  assert.is(store.lost, undefined)
  store.acceptLoss()
  for (let i = 0; i < 4; i++) await store.append([record(`after ${i}`)])
  await store.close()
  await rm(folder, { recursive: true })
  const empty = await openStore(folder, identity, options)
  await empty.load()
  assert.match(empty.lost ?? '', /is empty, and this key has a history of 4 records/)
  await empty.close()
})

test('an older copy of a store is detected to the exact record; a damaged rollback-protection file counts as a loss, one reverted by a power loss does not', async () => {
  const { folder, options } = await marked(3)
  const older = `${folder}.older`
  await cp(folder, older, { recursive: true })
  const marker = await readFile(options.rollbackFile)
  const store = await openStore(folder, identity, options)
  await store.load()
  await store.append([record('one more')])
  await store.close()
  const stale = await openStore(older, identity, options)
  await stale.load()
  assert.match(stale.lost ?? '', /ends at record 2, and this key has a history of 4 records/)
  await stale.close()

  await writeFile(options.rollbackFile, marker)
  const behind = await openStore(folder, identity, options)
  await behind.load()
  assert.is(behind.lost, undefined)
  await behind.close()

  await writeFile(options.rollbackFile, new Uint8Array(1024))
  const damaged = await openStore(folder, identity, options)
  await damaged.load()
  assert.match(damaged.lost ?? '', /damaged/)
  await damaged.close()
})

test('the database never writes a record a second time', async () => {
  const folder = await freshFolder()
  const store = await openStore(folder, identity)
  await store.load()
  // LevelDB merges after four tables of some 4 MiB that overlap.
  for (let i = 0; i < 32; i++) await store.append([new Uint8Array(2 ** 20)])
  await store.close()
  const log = await readFile(join(folder, 'records', 'LOG'), 'utf8')
  assert.match(log, /Level-0 table #\d+: \d+ bytes OK/)
  assert.not.match(log, /Compacted \d+@/)
})

test.run()
