/**
 * A process for crash tests of the value store. It restarts from its checkpoint, compares the store
 * with a model, prints `verified N`, and then commits batches until it is killed or a write fails.
 * It prints `durable N` after each checkpoint. Its arguments are a folder and the start’s number.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, renameSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { sha256OfText } from '../../../src/lib/base/hash.js'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { LevelValueStore } from '../../../src/lib/node/storage/leveldb-value-store.js'
import type { ValuePoint } from '../../../src/lib/node/storage/value-store.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../src/lib/protocol/machines/keyed-state-machine.js'

const [KEYS, MIGRATION_EVERY, CHECKPOINT_EVERY] = [300, 47, 31]
const folder = process.argv[2] ?? ''
const checkpointFile = join(folder, 'point')
const batchOf = (number: number) => ({ number, batchId: sha256OfText(String(number)) })
const isMigration = (number: number) => number % MIGRATION_EVERY === 5

/** Each value depends on the one before, so that a lost or repeated write shows. */
function writesOf(number: number, get: (key: string) => string | undefined) {
  const keys = Array.from({ length: 12 }, (_, i) => `k${(number * 7 + i * 25) % KEYS}`)
  const next = (key: string) => `"${sha256OfText(`${number}${get(key)?.slice(0, 65)}`).repeat(400)}"`
  return new Map(keys.map((key, i) => [key, i === 0 ? undefined : next(key)]))
}

const migrate = ([key, value]: StoredEntry): StoredEntry => [key, `"m${value.slice(1)}`]

function modelAfter(batches: number): Map<string, string> {
  let model = new Map<string, string>()
  for (let number = 0; number < batches; number++) {
    if (isMigration(number)) model = new Map([...model].map(migrate))
    else
      for (const [key, value] of writesOf(number, (key) => model.get(key)))
        value === undefined ? model.delete(key) : model.set(key, value)
  }
  return model
}

const store = await LevelValueStore.open(folder, {
  failed: ({ code, message }) => {
    writeSync(1, `${code} ${message}\n`)
    process.exit(4)
  },
})
const checkpoint = existsSync(checkpointFile) ? (JSON.parse(readFileSync(checkpointFile, 'utf8')) as ValuePoint) : null
if (checkpoint) assert.ok(store.resume(checkpoint))
else await store.startFrom()
let number = checkpoint?.next ?? 0
// Every third start rolls back to the checkpoint.
if (Number(process.argv[3]) % 3 !== 2) while (store.replay(number, batchOf(number).batchId)) number++

const [model, view] = [modelAfter(number), store.view()]
assert.deepEqual(store.digest(), digestOfEntries(model))
for await (const entries of view.entries())
  for (const [key, value] of entries) assert.ok(model.get(key) === value && model.delete(key), `the value of ${key}`)
assert.equal(model.size, 0)
await view.close()
writeSync(1, `verified ${number}\n`)

for (; ; number++) {
  if (isMigration(number)) {
    const old = store.view()
    const migrated = async function* () {
      for await (const entries of old.entries()) yield entries.map(migrate)
    }
    await store.replace(migrated(), batchOf(number))
    await old.close()
  } else {
    const writes = [...writesOf(number, (key) => store.get(key))]
    while (number % 2 === 1 && writes.length > 4) {
      store.addPiece({ ...batchOf(number), receipts: [], writes: new Map(writes.splice(0, 4)) })
      await store.flush()
    }
    store.commit({ ...batchOf(number), receipts: [], writes: new Map(writes) })
  }
  await (store.isFull ? store.flush() : sleep(1))
  if (number % CHECKPOINT_EVERY > 0) continue
  const point = finishSteps(store.capturePoint(number + 1))
  await store.flush()
  writeFileSync(`${checkpointFile}.new`, JSON.stringify(point))
  renameSync(`${checkpointFile}.new`, checkpointFile)
  writeSync(1, `durable ${number + 1}\n`)
  store.trim(point)
}
