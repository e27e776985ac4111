// runs in CI
/** A signer finds the next timers in its store without reading the others, whatever the store has been through. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { Executor } from '../../../../src/lib/node/execution/executor.js'
import { DueTimers } from '../../../../src/lib/node/replica/timers/due-timers.js'
import { TIMER_INDEX, TimerIndex } from '../../../../src/lib/node/replica/timers/timer-index.js'
import { BufferedDatabase } from '../../../../src/lib/node/storage/buffered-database.js'
import { ReadVerifier } from '../../../../src/lib/node/storage/leveldb-read-verifier.js'
import { LevelValueStore } from '../../../../src/lib/node/storage/leveldb-value-store.js'
import { valuesPath } from '../../../../src/lib/node/storage/store-folder.js'
import type { TimerTime } from '../../../../src/lib/node/storage/value-store.js'
import { recordOf, timerIndexPrefix } from '../../../../src/lib/node/storage/value-store-format.js'
import type { StoredEntry, StoredValue } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { TIMER_PREFIX, timerIn } from '../../../../src/lib/protocol/machines/timers.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import { countAsyncSteps } from '../../../count-steps.js'
import { freshSeed } from '../../../fresh-seed.js'

const root = mkdtempSync(join(tmpdir(), 'musig-timers-'))
test.after(() => rmSync(root, { recursive: true }))

const seed = freshSeed()
const ORIGIN = 'a'.repeat(64)
const timerAt = (atMs: number): string => `{"atMs":${atMs},"deps":[],"value":null}`
const idOf = (number: number): string => String(number).padStart(64, '0')
const byTime = (a: TimerTime, b: TimerTime): number => a[1] - b[1] || (a[0] < b[0] ? -1 : 1)

/** Opens a store at its origin, as a node does before it replays its log. */
async function open(name: string, entries: StoredEntry[] = []): Promise<LevelValueStore> {
  const store = await LevelValueStore.open(join(root, name), { failed() {} })
  await store.startFrom(ORIGIN, () => [entries])
  return store
}

async function assertIndexed(store: LevelValueStore): Promise<void> {
  const listed: TimerTime[] = []
  for await (const group of store.timersFrom(0)) listed.push(...group)
  const stored: TimerTime[] = []
  const view = store.view()
  for await (const group of view.entries())
    for (const [key, text] of group) {
      const timer = timerIn(key, text)
      if (timer) stored.push([key, timer.atMs])
    }
  await view.close()
  assert.equal(listed, stored.sort(byTime), `seed ${seed}`)
}

test('the work after a restart, and as time passes, does not grow with the timers that are not due', async () => {
  const steps: number[] = []
  // The steps of verifying table files depend on the real time, and on where LevelDB has cut them.
  const { verify } = ReadVerifier.prototype
  ReadVerifier.prototype.verify = () => {}
  for (const count of [100, 5000]) {
    const later = Array.from({ length: count }, (_, i): StoredEntry => [`${TIMER_PREFIX}${i}`, timerAt(1e9 + i)])
    await (await open(`size-${count}`, [...later, [`${TIMER_PREFIX}due`, timerAt(1000)]])).close()
    const store = await open(`size-${count}`)
    const executor = { heightOf: () => 0, isExecuted: () => false } as unknown as Executor
    const timers = new DueTimers(executor, store, new Uint8Array(32))
    const manifest = { clusterId: ORIGIN } as Manifest
    const pass = async (): Promise<void> => {
      for (let timeMs = 2000; timeMs < 60_000; timeMs += 1000) {
        await timers.refill(timeMs)
        assert.equal(
          timers.firings(manifest, timeMs).map(({ key }) => key),
          [`${TIMER_PREFIX}due`],
        )
      }
    }
    steps.push(await countAsyncSteps(pass))
    await store.close()
  }
  ReadVerifier.prototype.verify = verify
  const [few = 0, many = 0] = steps
  assert.ok(many < 1.5 * few, `${steps}`)
})

test('the index follows batches, pieces, migrations, and restarts that undo them', async () => {
  const random = new SeededRandom(seed)
  const randomWrites = (): Map<string, StoredValue> =>
    new Map(
      Array.from({ length: 8 }, () => [
        `${TIMER_PREFIX}${random.upTo(12)}`,
        [undefined, '"no timer"', timerAt(random.upTo(20)), timerAt(2 ** 52)][random.upTo(3)],
      ]),
    )
  const randomEntries = () => [...randomWrites()].filter((entry): entry is [string, string] => entry[1] !== undefined)
  let store = await open('random', randomEntries())
  let next = 0
  for (let round = 0; round < 60; round++) {
    const batch = { number: next, batchId: idOf(next++), receipts: [] }
    const action = random.upTo(5)
    if (action < 2) store.addPiece({ ...batch, writes: randomWrites() })
    await assertIndexed(store)
    if (action === 0) {
      await store.close()
      store = await open('random')
      next = random.upTo(next - 1)
      for (let number = 0; number < next; number++) store.replay(number, idOf(number))
    } else if (action === 2) await store.replace([randomEntries()], batch)
    else store.commit({ ...batch, writes: randomWrites() })
    await assertIndexed(store)
  }
  await store.close()
})

test('a store whose index is missing or outdated gets a new one while batches commit', async () => {
  for (const [name, timerIndex] of [
    ['missing', undefined],
    ['outdated', { generations: [2], chain: idOf(1) }],
  ] as const) {
    const entries = Array.from({ length: 500 }, (_, i): StoredEntry => [`${TIMER_PREFIX}${i}`, timerAt(i)])
    await (await open(name, entries)).close()
    const database = await BufferedDatabase.open(valuesPath(join(root, name)), { failed() {} })
    const head = JSON.parse(database.head)
    const prefix = timerIndexPrefix(head.values)
    await database.clear(prefix, `${prefix}g`)
    const stale = `${prefix}${'0'.repeat(14)}${TIMER_PREFIX}gone`
    database.put(stale, recordOf(stale, ''))
    database.setHead(() => JSON.stringify({ ...head, timerIndex }))
    await database.close()
    const store = await open(name)
    let isBuilt = false
    const building = store
      .timersFrom(1e9)
      .next()
      .then(() => {
        isBuilt = true
      })
    for (let number = 0; !isBuilt; number++) {
      const writes = new Map([[`${TIMER_PREFIX}${499 - (number % 500)}`, timerAt(1000 + number)]])
      store.commit({ number, batchId: idOf(number), receipts: [], writes })
      await store.flush()
    }
    await building
    await assertIndexed(store)
    await store.close()
  }
})

test('every timer becomes due, also if there are more than the memory holds and some are set for the past', async () => {
  const random = new SeededRandom(seed)
  const stored = new Map<string, number>()
  const store = {
    async *timersFrom(fromMs: number): AsyncGenerator<TimerTime[]> {
      yield [...stored].filter(([, atMs]) => atMs >= fromMs).sort(byTime)
    },
  }
  const index = new TimerIndex()
  const { kept } = TIMER_INDEX
  TIMER_INDEX.kept = 4
  try {
    for (let timeMs = 50_000; timeMs < 1_000_000; timeMs += 1000) {
      for (let count = timeMs < 200_000 ? random.upTo(6) : 0; count > 0; count--) {
        const [key, atMs] = [`t${random.upTo(300)}`, timeMs + 1000 * (random.upTo(60) - 30)]
        stored.set(key, atMs)
        index.set(key, atMs, timeMs)
      }
      if (index.needsRefill(timeMs)) await index.refill(store, timeMs)
      for (const [key] of index.firstDue(2, timeMs)) {
        stored.delete(key)
        index.set(key, undefined)
      }
    }
  } finally {
    TIMER_INDEX.kept = kept
  }
  assert.equal([...stored], [], `seed ${seed}`)
})

test.run()
