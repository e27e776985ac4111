/** The reader of LevelDB's MANIFEST, on real databases whose long keys make the file grow quickly. */
import { rejects } from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ManifestReader } from '../../../src/lib/node/storage/leveldb-manifest.js'
import { scrubDatabase } from '../../../src/lib/node/storage/leveldb-verification.js'

const KIB = 1024
let folder: string
let level: ClassicLevel

const manifestPath = () => join(folder, readFileSync(join(folder, 'CURRENT'), 'latin1').trim())
const tablesOnDisk = () =>
  readdirSync(folder).flatMap((name) => (name.endsWith('.ldb') ? Number.parseInt(name, 10) : []))
const tablesOf = async (reader: ManifestReader) => [...(await reader.read()).tables.keys()].sort((a, b) => a - b)

/** Each record of these compactions is longer than a piece that the reader takes at once. */
async function compact(times: number): Promise<void> {
  for (let i = 0; i < times; i++) {
    await level.put('k'.repeat(150 * KIB), String(i))
    await level.compactRange('a', 'z')
  }
}

function overwrite(byte: number, from: number, to: number): void {
  writeFileSync(manifestPath(), readFileSync(manifestPath()).fill(byte, from, to), { flag: 'r+' })
}

test.before.each(async () => {
  folder = mkdtempSync(join(tmpdir(), 'manifest-'))
  level = new ClassicLevel(folder, { compression: false })
  await compact(3)
})

test.after.each(async () => {
  await level.close()
  rmSync(folder, { recursive: true })
})

test('a reader follows compactions without parsing earlier records again', async () => {
  const reader = new ManifestReader(folder)
  assert.equal(await tablesOf(reader), tablesOnDisk())
  overwrite(1, 1000, 1010)
  await compact(2)
  assert.equal([...reader.readSync().tables.keys()], tablesOnDisk())
  assert.equal(await tablesOf(reader), tablesOnDisk())
  await rejects(new ManifestReader(folder).read(), /MANIFEST-\d+ has a wrong checksum/)
})

test('the tables for a range of keys follow compactions and a reopening', async () => {
  const reader = new ManifestReader(folder)
  const numbers = () => reader.tablesBetween(Buffer.from('a'), Buffer.from('z')).map(({ number }) => number)
  await reader.read()
  assert.equal(numbers(), tablesOnDisk())
  await compact(1)
  assert.equal(numbers(), tablesOnDisk())
  await level.close()
  await level.open()
  await compact(1)
  await reader.read()
  assert.equal(numbers(), tablesOnDisk())
})

test('reopening the database removes what was appended', async () => {
  const reader = new ManifestReader(folder)
  await reader.read()
  assert.ok(reader.appendedBytes > statSync(manifestPath()).size - KIB)
  await level.close()
  await level.open()
  assert.equal(await tablesOf(reader), tablesOnDisk())
  assert.ok(reader.appendedBytes < KIB)
})

test('the background check reaches every table although each reopening interrupts it', async () => {
  const addTable = (key: string) => level.put(key, key).then(() => level.compactRange(key, key))
  for (const key of 'lmno') await addTable(key)
  const tables = tablesOnDisk()
  truncateSync(join(folder, `${String(tables[2]).padStart(6, '0')}.ldb`), 10)
  const interruption = new Error('the store is closed')
  await rejects(async () => {
    for (const table of tables) {
      let verified = 0
      await scrubDatabase(new ManifestReader(folder), () => verified++ > 0 && Promise.reject(interruption)).catch(
        (error: unknown) => error === interruption || Promise.reject(error),
      )
      await addTable(`p${table}`)
    }
  }, /has 10 bytes/)
})

test('neither its size nor zeros at its end make a MANIFEST damaged', async () => {
  truncateSync(manifestPath(), 2 ** 30 + KIB)
  assert.equal(await tablesOf(new ManifestReader(folder)), tablesOnDisk())
})

test('zeros in the middle are damage, however many they are, and so is a file that has shrunk', async () => {
  const reader = new ManifestReader(folder)
  await reader.read()
  overwrite(0, 32 * KIB, 640 * KIB)
  await rejects(new ManifestReader(folder).read(), /has a wrong checksum/)
  truncateSync(manifestPath(), 100)
  await rejects(reader.read(), /is cut short/)
})

test('a table that has passed the background check is found damaged in every later pass', async () => {
  const reader = new ManifestReader(folder)
  const scrub = () => scrubDatabase(reader, () => {})
  await scrub()
  await scrub()
  const path = join(folder, `${String(tablesOnDisk()[0]).padStart(6, '0')}.ldb`)
  writeFileSync(path, readFileSync(path).fill('x', KIB, KIB + 1), { flag: 'r+' })
  await rejects(scrub, /checksum/)
  await rejects(scrub, /checksum/)
})

test.run()
