// runs in CI
/** Both stores keep the same contract. */

import { randomBytes } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import pg from 'pg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { folderStore, postgresStore, type SealedStore } from '../../../src/app-login.js'
import { BodyReader, PAGE_PATIENCE } from '../../../src/lib/app/client/sealed/body-reader.js'
import { SCHEMA } from '../../../src/lib/app/login/sealed/postgres-schema.js'
import { noServer, PostgresServer } from '../../node/replica/sinks/postgres-server.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { failureOf } from '../notes-kit.js'
import { newFolder } from './companies.js'

const LABEL = { clusterId: 'cluster', issuer: 'north', id: 'first' }
const reference = (owner: string, digit: number) => `${owner}#${`${digit}`.repeat(64)}` as Sealed
const [large, small, other] = [reference('Ann@north', 1), reference('Ann@north', 2), reference('..@north', 3)]
/** One person may sign in through two providers. */
const [PERSON, SAME_PERSON] = ['a'.repeat(64), 'b'.repeat(64)]

async function checkContract(store: SealedStore) {
  assert.equal(await Promise.all([store.open(LABEL), store.open(LABEL)]), [LABEL, LABEL])
  await store.relabel({ ...LABEL, clusterId: 'next' })
  assert.equal(await store.open({ ...LABEL, id: 'second' }), { ...LABEL, clusterId: 'next' })
  assert.is(await store.usage('north'), 0)

  const chunks = [300_000, 1, 400_000, 9].map((bytes) => randomBytes(bytes))
  await Promise.all([large, large].map((sealed) => store.put(sealed, chunks)))
  await Promise.all([small, other].map((sealed) => store.put(sealed, [Buffer.from('abc')])))
  let read = Buffer.from((await store.heads([large])).get(large)?.start ?? [])
  while (read.length < 700_010) read = Buffer.concat([read, await store.read(large, read.length)])
  assert.ok(read.equals(Buffer.concat(chunks)))
  const usage = () => Promise.all(['Ann@north', 'ann@north', 'north'].map((name) => store.usage(name)))
  assert.equal(await usage(), [704_106, 0, 708_202])

  async function* interruptedBy(work: () => Promise<unknown>) {
    yield* chunks
    await work()
  }
  assert.is(
    await failureOf(() =>
      store.put(
        small,
        interruptedBy(() => Promise.reject(new Error('false'))),
      ),
    ),
    'false',
  )
  assert.is((await store.heads([small])).get(small)?.bytes, 3)
  await Promise.all([store.delete(small), store.delete(small)])
  assert.equal(
    (await store.valuesOf('Ann@north')).map(({ sealed }) => sealed),
    [large],
  )
  await store.put(
    small,
    interruptedBy(() => store.removeAbandonedUploads()),
  )

  assert.equal([await store.link(PERSON, 'Ann@north'), await store.link(PERSON, 'x@north')], ['Ann@north', 'Ann@north'])
  await store.link(SAME_PERSON, 'Ann@north')
  assert.is.not(
    await failureOf(() =>
      store.put(
        small,
        interruptedBy(() => store.erase('Ann@north')),
      ),
    ),
    'no error',
  )
  assert.equal([...(await store.heads([large, small, other])).keys()], [other])
  assert.equal(await usage(), [0, 0, 4096])
  for (const person of [PERSON, SAME_PERSON]) assert.is(await store.link(person, 'New@north'), 'New@north')
  assert.is(await store.probe?.(), await store.probe?.())
  assert.equal(await usage(), [0, 0, 4096])
  assert.equal((await store.owners()).sort(), ['..@north', 'New@north'])
  assert.equal(await store.linkedAmong?.(['..@north', 'Ann@north', 'New@north']), ['New@north'])
}

test('a folder keeps the contract', () => checkContract(folderStore(newFolder())))

test('a folder flushes a value and its name before it answers', async () => {
  const store = folderStore(newFolder())
  await store.open(LABEL)
  const handle = await open(new URL(import.meta.url))
  const prototype: FileHandle = Object.getPrototypeOf(handle)
  const { sync } = prototype
  const flushed: string[] = []
  prototype.sync = async function (this: FileHandle) {
    flushed.push((await this.stat()).isFile() ? 'file' : 'folder')
  }
  try {
    await store.put(small, [Buffer.from('abc')])
  } finally {
    prototype.sync = sync
    await handle.close()
  }
  assert.equal(flushed, ['file', 'folder', 'folder'])
})

test('a body that arrives byte by byte reaches a store in large pieces', async () => {
  const body = new ReadableStream({ pull: (stream) => stream.enqueue(Uint8Array.of(7)) })
  const pieces: Uint8Array[] = []
  for await (const piece of new BodyReader(new Response(body), PAGE_PATIENCE).take(1000)) pieces.push(piece)
  assert.is(pieces.length, 1)
  assert.equal(pieces[0], new Uint8Array(1000).fill(7))
})

/** Runs `work` with a new server, and a pool to which nobody else listens. */
async function withDatabase(options: string, work: (server: PostgresServer, pool: pg.Pool) => Promise<void>) {
  const server = await PostgresServer.start()
  const pool = new pg.Pool({ connectionString: server.url(), options })
  try {
    await work(server, pool)
  } finally {
    await pool.end()
    await server.remove()
  }
}

const reason = noServer()
if (reason) skipped(4, reason, 'postgres')
else {
  test('PostgreSQL keeps the contract, and survives a crash although its commits are asynchronous', () =>
    withDatabase('-c synchronous_commit=off', async (server, pool) => {
      await server.query("ALTER SYSTEM SET wal_writer_delay = '10s'")
      await server.query('SELECT pg_reload_conf()')
      const store = postgresStore(pool)
      await checkContract(store)
      const instance = await store.probe?.()
      await store.put(small, [Buffer.from('abc')])
      await store.delete(other)
      await server.stop('immediate')
      await until('the idle connections have failed', () => pool.totalCount === 0)
      await server.up()
      assert.equal([...(await store.heads([small, other])).keys()], [small])
      assert.equal(await server.query('SELECT FROM musig_sealed_uploads'), [])
      assert.is.not(await store.probe?.(), instance)
    }))

  test('PostgreSQL keeps the contract and takes simultaneous writes if it is serializable', () =>
    withDatabase('-c default_transaction_isolation=serializable', async (_server, pool) => {
      const store = postgresStore(pool)
      await checkContract(store)
      const values = Array.from({ length: 60 }, (_, i) => reference(`u${i}@south`, 1))
      await Promise.all(values.map((sealed) => store.put(sealed, [Buffer.from('abc')])))
      assert.is(await store.usage('south'), 60 * 4096)
      await Promise.all(values.map((sealed) => store.delete(sealed)))
      assert.is(await store.usage('south'), 0)
    }))

  test('a database of release 0.9.0 loses its samples once no backup locks it, and takes no new ones', () =>
    withDatabase('', async (server, pool) => {
      await pool.query(SCHEMA)
      const store = postgresStore(pool)
      for (const digit of [1, 2, 3]) {
        await store.put(reference('Ann@north', digit), [Buffer.from(`secret ${digit}`)])
        await store.link(`${digit}`.repeat(64), 'Ann@north')
        await pool.query("INSERT INTO musig_sealed_uploads VALUES (gen_random_uuid(), 0, 'Ann@north', 'secret')")
      }
      const samples = () =>
        server.query("SELECT FROM pg_stats WHERE schemaname = 'public' AND attname IN ('envelope', 'part', 'person')")
      await pool.query('ANALYZE')
      assert.is((await samples()).length, 3)

      const backup = await pool.connect()
      await backup.query('BEGIN; LOCK musig_sealed IN ACCESS SHARE MODE')
      await store.open(LABEL)
      const failure = await failureOf(async () => store.probe?.())
      await backup.query('COMMIT').finally(() => backup.release())
      assert.match(failure, 'cannot remove the samples')
      await store.probe?.()
      assert.equal(await samples(), [])
      await pool.query('ANALYZE')
      assert.equal(await samples(), [])
      assert.equal([(await store.valuesOf('Ann@north')).length, await store.usage('north')], [3, 3 * 4096])
      const storage = "SELECT attstorage FROM pg_attribute WHERE attname = 'envelope'"
      assert.equal(await server.query(storage), [{ attstorage: 'e' }])
    }))

  test('a read-only database opens and knows its people, and fails the probe', () =>
    withDatabase('-c default_transaction_read_only=on', async (server, pool) => {
      const writable = postgresStore({ query: async (sql, values) => ({ rows: await server.query(sql, values) }) })
      await writable.open(LABEL)
      await writable.link(PERSON, 'Ann@north')
      const store = postgresStore(pool)
      assert.equal([await store.open(LABEL), await store.link(PERSON, 'x@north')], [LABEL, 'Ann@north'])
      assert.match(await failureOf(async () => store.probe?.()), 'read-only')
    }))
}

test.run()
