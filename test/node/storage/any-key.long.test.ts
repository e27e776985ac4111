// runs in CI
/** Compares the value store with a map, for any valid key. Reopening it empties all caches. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareText, utf8 } from '../../../src/lib/base/bytes.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { finishSteps } from '../../../src/lib/base/interruptible-computation.js'
import { LevelValueStore } from '../../../src/lib/node/storage/leveldb-value-store.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { KeyRange, StoredEntry, StoredValue } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { isStorableKey } from '../../../src/lib/protocol/machines/stored-values.js'
import { freshSeed } from '../../fresh-seed.js'

const root = mkdtempSync(join(tmpdir(), 'musig-any-key-'))
test.after(() => rmSync(root, { recursive: true, force: true }))

const character = fc.oneof(
  fc.constantFrom('a', '\0', '\n', '\x7f', 'é', '座', '\ufeff', '\ufffd', '\uffff', '😀', '\u{10ffff}'),
  fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
)

/** Every valid start of a text, so that a key that is cut or extended meets another key. */
function keysIn(characters: readonly string[]): string[] {
  return characters.map((_, i) => characters.slice(0, i + 1).join('')).filter(isStorableKey)
}

async function list(store: LevelValueStore, range: KeyRange): Promise<StoredEntry[]> {
  const view = store.view()
  const entries: StoredEntry[] = []
  for await (const group of view.entries(range)) entries.push(...group)
  await view.close()
  return entries
}

test('reads, ranges and the digest agree with a map after each reopening', async () => {
  const texts = fc.array(fc.array(character, { minLength: 64, maxLength: 128 }), { minLength: 2, maxLength: 3 })
  const property = fc.asyncProperty(texts, fc.gen(), async (characters, draw) => {
    const keys = ['a', ...characters.flatMap(keysIn)]
    const anyKey = () => keys[draw(fc.nat, keys.length - 1)] as string
    const folder = mkdtempSync(join(root, 'store-'))
    const open = () => LevelValueStore.open(folder, { failed: () => {} })
    const model = new Map<string, string>()
    let store = await open()
    try {
      await store.startFrom()
      for (let number = 0; number < 3; number++) {
        const writes = new Map<string, StoredValue>()
        for (const _ of keys) writes.set(anyKey(), draw(fc.nat, 4) === 1 ? undefined : JSON.stringify(anyKey()))
        store.commit({ number, batchId: sha256Id(utf8(`${number}`)), receipts: [], writes })
        for (const [key, value] of writes) value === undefined ? model.delete(key) : model.set(key, value)
        const point = finishSteps(store.capturePoint(number + 1))
        await store.close()
        store = await open()
        assert.ok(store.resume(point))

        for (const key of keys) assert.is(store.get(key), model.get(key), JSON.stringify(key))
        assert.equal(store.digest(), digestOfEntries(model))
        const entries = [...model].sort(([a], [b]) => compareText(a, b))
        for (const prefix of ['', anyKey()])
          for (const after of ['', anyKey()]) {
            const expected = entries.filter(([key]) => key.startsWith(prefix) && compareText(key, after) > 0)
            assert.equal(await list(store, { prefix, after }), expected)
          }
      }
    } finally {
      await store.close()
    }
  })
  await fc.assert(property, { seed: freshSeed(), numRuns: 10, endOnFailure: true })
})

test.run()
