/**
 * Stores of version 0.1.0 are migrated completely, wherever the process is killed. The tests use
 * stores that this release wrote.
 */
import { spawnSync } from 'node:child_process'
import fs, { cpSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { bytes, list, object, toCbor } from '../../../src/lib/base/codec.js'
import { digestOf } from '../../../src/lib/base/hash.js'
import { MAX_BYTES } from '../../../src/lib/node/storage/checkpoint-format.js'
import { DiskTimeoutError } from '../../../src/lib/node/storage/disk-timeouts.js'
import { openStore, type StoreIdentity } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { type Database, genesisOf } from '../../../src/lib/node/storage/record-chain.js'
import { unpackStoredCluster } from '../../stored-clusters.js'
import { rejects } from './store-compliance.js'

const STORE = new URL('../../../dist/lib/node/storage/leveldb-record-store.js', import.meta.url).href
const [PAST, ANCHOR, SNAPSHOT, GROUND, IDENTITY] = [0xf0, 0xf1, 0xf2, 0xf3, 0xff]
const any = bytes({ max: MAX_BYTES })
const home = mkdtempSync(join(tmpdir(), 'carry-over-'))
let copies = 0
test.after(() => rmSync(home, { recursive: true, force: true }))

/** A copy of a store of a released cluster. */
function released(cluster: string, store: string): string {
  if (!existsSync(join(home, cluster))) unpackStoredCluster(1, cluster, home)
  return copyOf(join(home, cluster, store))
}

function copyOf(folder: string): string {
  cpSync(folder, join(home, String(++copies)), { recursive: true })
  return join(home, String(copies))
}

async function inDatabase<T>(folder: string, work: (database: Database) => Promise<T>): Promise<T> {
  const database: Database = new ClassicLevel(join(folder, 'records'), { keyEncoding: 'view', valueEncoding: 'view' })
  return work(database).finally(() => database.close())
}

const under = (prefix: number) => ({ gte: Uint8Array.of(prefix), lt: Uint8Array.of(prefix + 1) })
const get = async (database: Database, key: number) => Buffer.from((await database.get(Uint8Array.of(key))) ?? [])

function identityOf(folder: string): Promise<StoreIdentity> {
  return inDatabase(folder, async (database) => {
    const both = await get(database, IDENTITY)
    return { clusterId: toHex(both.subarray(0, 32)), publicKey: both.subarray(32) }
  })
}

/** Reads the contents of a store in the layout of 0.1.0. */
function heldBefore(folder: string) {
  return inDatabase(folder, async (database) => {
    const anchor = await get(database, ANCHOR)
    const chain = async (prefix: number[], from: number, to?: number) => {
      const keyAt = (head: number) => Uint8Array.of(...prefix, ...anchor.subarray(40 * head, 40 * head + 8))
      const values = await database.values({ gte: keyAt(from), lt: to ? keyAt(to) : Uint8Array.of(PAST) }).all()
      return values.map((value) => toHex(value.subarray(32)))
    }
    const outlines = [...(await chain([GROUND], 1, 2)), ...(await chain([PAST], 3, 4))]
    const snapshot = toHex(await get(database, SNAPSHOT))
    return { first: Number(anchor.readBigUInt64BE()), records: await chain([], 0), outlines, snapshot }
  })
}

/** Reads the same contents from the migrated store. Nothing of the old format may remain. */
async function heldNow(folder: string, identity: StoreIdentity): ReturnType<typeof heldBefore> {
  const store = await openStore(folder, identity)
  const records = (await store.load()).map(toHex)
  const base = store.takeBase()
  assert.ok(base?.machine.digest)
  const outlines = Array.from(base.summaries, toHex)
  await store.close()
  const [parts, digest] = [[...base.machine.parts], base.machine.digest]
  const machine = base.machine.isParted
    ? toCbor(object({ parts: list(any, 1000), digest: any }), { parts, digest })
    : toCbor(object({ state: any, digest: any }), { state: concat(...parts), digest })
  const snapshot = toHex(toCbor(object({ journal: any, machine: any }), { journal: base.journal, machine }))
  const keys = await inDatabase(folder, (database) => database.keys({ gte: Uint8Array.of(PAST) }).all())
  assert.equal(keys.map(toHex), ['f1', 'ff'])
  assert.match(readdirSync(folder).sort().join(), /^base,head,offsets-\d+,outlines-\d+,(peer-key.json,)?records$/)
  return { first: store.first, records, outlines, snapshot }
}

/**
 * Opens a store in a process that is killed at its `step`th callback. Returns whether the process
 * was killed.
 */
function isKilledAt(step: number, folder: string, { clusterId, publicKey }: StoreIdentity): boolean {
  const script = `
    const { createHook } = await import('node:async_hooks')
    const { openStore } = await import(${JSON.stringify(STORE)})
    const waited = new Set()
    let steps = 0
    createHook({
      init: (id, type) => type !== 'PROMISE' && type !== 'TickObject' && waited.add(id),
      before: (id) => waited.has(id) && ++steps === ${step} && process.kill(process.pid, 'SIGKILL'),
    }).enable()
    const identity = { clusterId: '${clusterId}', publicKey: Buffer.from('${toHex(publicKey)}', 'hex') }
    await openStore(${JSON.stringify(folder)}, identity)
    process.exit(0)`
  const { signal, status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script])
  assert.ok(signal === 'SIGKILL' || status === 0, String(stderr))
  return signal === 'SIGKILL'
}

/** Declares the test that kills a process at every step of the migration, which is slow. */
export function declareCrashTest(): void {
  test('a signer that is killed at any step of the migration keeps all its data', async () => {
    const whole = released('pruned', 'signers/0/store')
    const [identity, before] = [await identityOf(whole), await heldBefore(whole)]
    const stages = new Set<string>()
    for (let [step, isKilled] = [1, true]; isKilled; step++) {
      const folder = copyOf(whole)
      isKilled = isKilledAt(step, folder, identity)
      const [anchor, snapshot] = await inDatabase(folder, (database) =>
        Promise.all([get(database, ANCHOR), get(database, SNAPSHOT)]),
      )
      const file = ['base', 'base.new'].find((name) => existsSync(join(folder, name))) ?? 'no file'
      stages.add(`${file}, ${anchor.length > 100 ? 'old' : 'new'} anchor${snapshot.length > 0 ? ', old base' : ''}`)
      assert.equal(await heldNow(folder, identity), before, `step ${step}`)
    }
    assert.equal(
      [...stages],
      [
        'no file, old anchor, old base',
        'base.new, old anchor, old base',
        'base, old anchor, old base',
        'base, new anchor, old base',
        'base, new anchor',
      ],
    )
  })
}

/** Declares the other tests of the migration. */
export function declareMigrationTests(): void {
  test('signers that pruned and garbage-collected, and a peer that used state sync, keep all their data', async () => {
    for (const store of ['signers/0/store', 'signers/1/store', 'signers/2/store', 'peers/0']) {
      const folder = released('pruned', store)
      const [identity, before] = [await identityOf(folder), await heldBefore(folder)]
      assert.ok(before.outlines.length + before.records.length > 0 && before.snapshot !== '', store)
      for (const start of ['first', 'second'])
        assert.equal(await heldNow(folder, identity), before, `${store}, ${start} start`)
    }
  })

  test('damage to the old base is reported, and none of it is deleted', async () => {
    const lastUnder = async (database: Database, prefix: number) =>
      (await database.keys({ ...under(prefix), reverse: true, limit: 1 }).all())[0] ?? assert.unreachable()
    const damages: [change: (database: Database) => Promise<void>, words: RegExp][] = [
      [(database) => database.del(Uint8Array.of(ANCHOR)), /the anchor is missing or altered/],
      [
        async (database) => database.put(Uint8Array.of(ANCHOR), (await get(database, ANCHOR)).fill(1, 7, 8)),
        /the anchor is missing or altered/,
      ],
      [(database) => database.del(Uint8Array.of(SNAPSHOT)), /the snapshot is missing or altered/],
      [(database) => database.put(Uint8Array.of(SNAPSHOT), utf8('another')), /the snapshot is missing or altered/],
      ...[PAST, GROUND].flatMap((prefix): typeof damages => [
        [
          async (database) => database.del((await lastUnder(database, prefix)) as Uint8Array),
          /summaries of pruned batches are missing or altered/,
        ],
        [
          async (database) => database.put((await lastUnder(database, prefix)) as Uint8Array, new Uint8Array(99)),
          /summaries of pruned batches are missing or altered/,
        ],
      ]),
    ]
    for (const [change, words] of damages) {
      const folder = released('pruned', 'signers/0/store')
      await inDatabase(folder, change)
      const all = () => inDatabase(folder, async (database) => (await database.iterator().all()).flat().map(toHex))
      const before = await all()
      await rejects(openStore(folder, await identityOf(folder)), 'STORE_FAILED', words)
      assert.equal(await all(), before)
    }
  })

  test('a full disk is not reported as damage, and the migration completes once there is space', async () => {
    const folder = released('pruned', 'signers/0/store')
    const [identity, before] = [await identityOf(folder), await heldBefore(folder)]
    const { writev } = fs
    const refusals = [
      [/only a part of the data was written/, async () => ({ bytesWritten: 0 })],
      [/ENOSPC/, () => Promise.reject(Object.assign(new Error('ENOSPC'), { syscall: 'write' }))],
      [/the disk did not answer/, () => Promise.reject(new DiskTimeoutError('the disk did not answer'))],
    ] as const
    try {
      for (const [words, write] of refusals) {
        Object.assign(fs, { writev: Object.assign(() => {}, { [promisify.custom]: write }) })
        const error = await openStore(folder, identity).catch((thrown) => thrown)
        assert.is(error.code, 'STORE_FAILED')
        assert.match(error.message, words)
        assert.not.match(error.message, /unusable|remove it/)
      }
    } finally {
      Object.assign(fs, { writev })
    }
    assert.equal(await heldNow(folder, identity), before)
  })

  test('an unpruned store keeps all its records, also if its process died while writing its first base', async () => {
    for (const hasDied of [false, true]) {
      const folder = released('changed', 'signers/0/store')
      const identity = await identityOf(folder)
      const records = await inDatabase(folder, async (database) => {
        const content = new Uint8Array(5 * 40 + 32)
        const anchor = concat(content, digestOf(utf8('musig/v1/store-anchor\0'), genesisOf(identity), content))
        if (hasDied) await database.put(Uint8Array.of(ANCHOR), anchor)
        if (hasDied) await database.put(Uint8Array.of(PAST, 0, 0, 0, 0, 0, 0, 0, 0), new Uint8Array(99))
        return (await database.keys({ lt: Uint8Array.of(PAST) }).all()).length
      })
      // A store that has run for long has this file, which the migration removes without reading it.
      fs.writeFileSync(join(folder, 'state'), new Uint8Array(99))
      for (const _ of [1, 2]) {
        const store = await openStore(folder, identity)
        assert.equal([(await store.load()).length, store.takeBase()], [records, undefined])
        await store.close()
      }
      assert.equal(readdirSync(folder).sort(), ['head', 'records'])
    }
  })
}
