// runs in CI
/** Each real file of a pruned store is damaged in turn. Scenarios cover the repair. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readStartupState } from '../../../src/lib/node/replica/checkpoints/startup.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { RepairableDamage } from '../../../src/lib/node/storage/store-errors.js'
import { until } from '../../until.js'
import { BATCHES_PER_EPOCH, History } from '../replica/checkpoints/epochs.js'

const home = mkdtempSync(join(tmpdir(), 'damaged-files-'))
test.after(() => rmSync(home, { recursive: true, force: true }))
const newFolder = () => mkdtempSync(join(home, 'store-'))

function copy(original: string): string {
  const folder = newFolder()
  cpSync(original, folder, { recursive: true })
  return folder
}

const remove = (path: string) => rmSync(path, { recursive: true })

function flip(path: string): void {
  const bytes = readFileSync(path)
  writeFileSync(
    path,
    bytes.map((byte, i) => (i === Math.min(50, bytes.length >> 1) ? byte ^ 1 : byte)),
  )
}

/** Opens a store as a replica does, and returns what a repair would have to work with. */
async function inspect(history: History, folder: string) {
  const { clusterId } = history.cluster.manifest
  for (let openings = 1; ; openings++) {
    const store = await openStore(
      folder,
      { clusterId, publicKey: new Uint8Array(48) },
      { rollbackFile: `${folder}/mark` },
    )
    try {
      const { damage, summaries } = await readStartupState(store, clusterId, true, pino({ level: 'silent' }))
      await summaries.close()
      const own = [store.statements, [...store.batchIdsOfBase()].sort(), (await store.read()).length, store.lost]
      return { awaitsRepair: damage !== undefined, own }
    } catch (error) {
      if (!(error instanceof RepairableDamage) || openings > 1) throw error
    } finally {
      await store.close()
    }
  }
}

async function prunedStore(history: History, every: number): Promise<string> {
  const folder = newFolder()
  const life = await history.open(folder, { every, work: 1 })
  await history.feed(life)
  await history.prune(life)
  if (every > 0)
    await until('all batches are pruned', async () => {
      await life.take([])
      return life.store.statements?.batches === BATCHES_PER_EPOCH
    })
  await life.end(true)
  return folder
}

async function withoutStatements(folder: string): Promise<string> {
  const database = new ClassicLevel<Buffer, Buffer>(join(folder, 'records'), {
    keyEncoding: 'buffer',
    compression: false,
  })
  await database.clear({ gte: Buffer.of(0xf4), lt: Buffer.of(0xf6) })
  await database.close()
  return folder
}

for (const every of [0, 3]) {
  const policy = every > 0 ? '--snapshot-every' : 'retention'
  const history = new History(2, every === 0)
  let original = ''

  test(`${policy}: no file but the records holds a statement, and no damage goes into the state`, async () => {
    original = await prunedStore(history, every)
    const { own } = await inspect(history, original)
    const life = await history.open(copy(original))
    const { logs, epochStartPosition, pruned } = life.signer.journal
    const answers = history.answers(life)
    assert.equal(own[1], logs.from(epochStartPosition, pruned).sort())
    await life.end(false)
    const names = readdirSync(original, { recursive: true, encoding: 'utf8' }).filter(
      (name) => !/^(records|mark)|LO(G|CK)/.test(name) && statSync(join(original, name)).size > 0,
    )
    const repaired = new Set<string>()
    for (const name of names)
      for (const damage of name === 'values' ? [remove] : [flip, remove]) {
        const folder = copy(original)
        damage(join(folder, name))
        // The newest checkpoint can stand in for these two.
        if (/^(base|outlines)/.test(name)) rmSync(join(folder, 'checkpoint'))
        const found = await inspect(history, folder)
        assert.equal(found.own, own, name)
        if (found.awaitsRepair) {
          repaired.add(name.replace(/[-/].*/, ''))
          continue
        }
        const next = await history.open(folder)
        assert.equal(history.answers(next), answers, name)
        await next.end(false)
      }
    assert.equal([...repaired].sort(), ['base', 'outlines', 'values'])
  })

  test(`${policy}: a store of an earlier release gains the statements at its first start`, async () => {
    const { own } = await inspect(history, copy(original))
    const outlines = readdirSync(original).filter((name) => name.startsWith('outlines'))
    for (const lost of [[], ['checkpoint'], ['values'], ...(every === 0 ? [outlines] : [])]) {
      const folder = await withoutStatements(copy(original))
      for (const name of lost) rmSync(join(folder, name), { recursive: true })
      assert.equal((await inspect(history, folder)).own, own)
      for (const name of ['base', 'checkpoint']) rmSync(join(folder, name), { force: true })
      assert.equal(await inspect(history, folder), { awaitsRepair: true, own })
    }
    const unprotected = await withoutStatements(copy(original))
    flip(join(unprotected, 'base'))
    assert.match(await inspect(history, unprotected).then(String, String), /must not vote/)
  })
}

test.run()
