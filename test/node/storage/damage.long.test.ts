// runs in CI
/**
 * Damage in the files of LevelDB is found before LevelDB reads it: at the start, at the first read
 * of an old record, and in the background.
 */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { crc32c } from '../../../src/lib/node/storage/crc32c.js'
import { FormatError, readLog, verifyTable } from '../../../src/lib/node/storage/leveldb-format.js'
import { openStore, type SignerStore, type StoreOptions } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { until } from '../../until.js'
import { record, rejects } from './store-compliance.js'

const root = mkdtempSync(join(tmpdir(), 'store-damage-'))
const identity = { clusterId: 'ab'.repeat(32), publicKey: new Uint8Array(48).fill(7) }
const original = join(root, 'original')
const ADVICE = /^the store in \S+ is damaged: .*; .* --accept-lost-history$/
let copies = 0

async function opened(folder: string, options?: StoreOptions): Promise<SignerStore> {
  const store = await openStore(folder, identity, options)
  await store.load()
  return store
}

// The first 20 records end up in a table with several blocks, and the other 20 stay in the log.
test.before(async () => {
  for (const first of [0, 20]) {
    const store = await opened(original)
    for (let i = first; i < first + 20; i++) await store.append([record(`record ${i} `.padEnd(200, '.'))])
    await store.close()
  }
})
test.after(() => rmSync(root, { recursive: true, force: true }))

function copy(): string {
  const folder = join(root, String(copies++))
  cpSync(original, folder, { recursive: true })
  return folder
}

/** The path of the largest file of the database whose name matches. */
function fileOf(folder: string, name: RegExp): string {
  const names = readdirSync(join(folder, 'records')).filter((each) => name.test(each))
  const paths = names.map((each) => join(folder, 'records', each))
  return paths.sort((a, b) => statSync(b).size - statSync(a).size)[0] as string
}

function flipped(bytes: Buffer, at: number, bit = 0): Buffer {
  const changed = Buffer.from(bytes)
  changed.writeUInt8(changed.readUInt8(at) ^ (1 << bit), at)
  return changed
}

/** Flips a bit in place, as a disk would. LevelDB may have the file mapped into memory. */
function flip(path: string, at = 100): void {
  writeFileSync(path, flipped(readFileSync(path), at), { flag: 'r+' })
}

test('CRC32C matches the published test vectors', () => {
  assert.is(crc32c(Buffer.from('123456789')), 0xe3069283)
  assert.is(crc32c(new Uint8Array(32).fill(255)), 0x62a8ab43)
  assert.is(crc32c(Uint8Array.from({ length: 32 }, (_, i) => i)), 0x46dd794e)
})

test('a flipped bit is found in every byte of a table, and in every bit of its footer', () => {
  const table = readFileSync(fileOf(original, /\.ldb$/))
  verifyTable(table)
  for (let at = 0; at < table.length; at++)
    for (const bit of at < table.length - 48 ? [at % 8] : [0, 1, 2, 3, 4, 5, 6, 7])
      assert.throws(
        () => verifyTable(flipped(table, at, bit)),
        (error: unknown) => error instanceof FormatError,
        `byte ${at}, bit ${bit}`,
      )
})

test('a log that ends in an incomplete write or in zeros is torn, not damaged', () => {
  const log = readFileSync(fileOf(original, /\.log$/))
  const read = (bytes: Buffer) => [readLog(bytes).records.length, readLog(bytes).end]
  assert.equal(read(log), [20, 'clean'])
  assert.equal(read(log.subarray(0, -1)), [19, 'torn'])
  assert.equal(read(Buffer.concat([log, Buffer.alloc(50_000)])), [20, 'torn'])
  assert.equal(read(flipped(log, 100)), [0, 'damaged'])
})

test('an altered, truncated or missing file fails the start with advice, and no file is deleted', async () => {
  const cut = (path: string) => writeFileSync(path, readFileSync(path).subarray(0, -1))
  for (const [name, damages] of [
    [/\.ldb$/, [flip, cut, rmSync]],
    [/^CURRENT$/, [(path: string) => flip(path, 3), (path: string) => flip(path, 14), cut, rmSync]],
    [/^MANIFEST/, [(path: string) => flip(path, 10), rmSync]],
  ] as const)
    for (const damage of damages) {
      const folder = copy()
      damage(fileOf(folder, name))
      const files = readdirSync(join(folder, 'records'))
      await rejects(openStore(folder, identity), 'STORE_FAILED', ADVICE)
      assert.equal(readdirSync(join(folder, 'records')), files)
    }
})

test('a large store opens without reading its old tables, and verifies each before its first use', async () => {
  const folder = join(root, 'large')
  const writer = await opened(folder)
  for (let i = 0; i < 40; i++) await writer.append([new Uint8Array(1_000_000)])
  const point = await writer.pointAt(39)
  await writer.close()
  const tables = readdirSync(join(folder, 'records')).filter((name) => name.endsWith('.ldb'))
  // The first table holds the identity, and the second the oldest records. Record 0 stays intact.
  flip(join(folder, 'records', tables.sort()[1] as string), 1_500_000)
  const store = await openStore(folder, identity, { scrubPauseMs: 1e9 })
  await rejects(store.read(), 'STORE_FAILED', ADVICE)
  assert.is((await store.read(point)).length, 1)
  assert.is(store.recordAt(12).length, 1_000_000)
  assert.throws(() => store.recordAt(0), ADVICE)
  await rejects(store.append([record('a vote')]), 'STORE_FAILED', ADVICE)
  await store.close()
})

test('a damaged or missing log discards the checkpoint, so that the start verifies every record', async () => {
  for (const damage of [undefined, flip, rmSync]) {
    const folder = copy()
    writeFileSync(join(folder, 'checkpoint'), '')
    damage?.(fileOf(folder, /\.log$/))
    await (await openStore(folder, identity)).close()
    assert.is(existsSync(join(folder, 'checkpoint')), damage === undefined)
  }
})

test('an open store that finds damage reports it once and rejects every append', async () => {
  const prune = async (store: SignerStore) => {
    const outlines = store.files.newSummaryList()
    const machine = { isParted: true, parts: [], digest: null }
    await store.prune(10, { summaries: outlines, summaryCount: 0, journal: new Uint8Array(), machine })
    await outlines.close()
  }
  const read = async (store: SignerStore) => assert.throws(() => store.recordAt(0), /record 0 .* is altered/)
  // The background verification finds it, or a read, or the verification before a compaction.
  for (const [scrubPauseMs, use] of [
    [1, async () => {}],
    [1e9, read],
    [1e9, prune],
  ] as const) {
    const folder = copy()
    const table = fileOf(folder, /\.ldb$/)
    const reported: MusigError[] = []
    const store = await opened(folder, { scrubPauseMs, onDamage: (error) => reported.push(error) })
    flip(table)
    await use(store)
    await until('the damage is reported', () => reported.length > 0)
    await rejects(store.append([record('a vote')]), 'STORE_FAILED', /--accept-lost-history$/)
    await store.close()
    assert.is(reported.length, 1)
    await rejects(openStore(folder, identity), 'STORE_FAILED', ADVICE)
  }
})

test('tables that compactions replace during a verification are not reported as damage', async () => {
  const folder = copy()
  const reported: MusigError[] = []
  const store = await opened(folder, { scrubPauseMs: 5, onDamage: (error) => reported.push(error) })
  const outlines = store.files.newSummaryList()
  const base = {
    summaries: outlines,
    summaryCount: 0,
    journal: new Uint8Array(),
    machine: { isParted: true, parts: [], digest: null },
  }
  for (let i = 0; i < 12; i++) {
    await store.append([new Uint8Array(1_500_000)])
    await store.prune(store.written - 1, base)
    await rejects(openStore(folder, identity), 'BUSY', /in use/)
  }
  await outlines.close()
  await store.close()
  assert.equal(reported, [])
})

test.run()
