/**
 * Votes are compared and counted with lists of heights. The results must equal those of the
 * specification's formulas on plain maps, which signers of the previous release compute.
 */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../../src/lib/base/bytes.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { compactMemory, Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import { compactKeyLogsOf } from '../../../src/lib/protocol/indexes/key-logs.js'
import {
  type ArrivalView,
  baseOf,
  coversOnlyKeys,
  findKeyAhead,
  freezeView,
  type Heights,
  idsAbove,
  isViewTooOld,
  rebaseView,
} from '../../../src/lib/protocol/model/arrival-view.js'
import { EPOCH_KEY, isVersion1Reconfiguration } from '../../../src/lib/protocol/model/dependency-keys.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { tallyOf } from '../../../src/lib/protocol/model/vote-tally.js'
import { freshSeed } from '../../fresh-seed.js'
import { TinyDisk } from '../indexes/tiny-disk.js'
import { hex, u32 } from './independent-decoder.js'

const seed = freshSeed()
const CLUSTER = 'ab'.repeat(32)
const KEYS = ['a', 'b', 'c', 'é']
const id = (i: number): Id => hex(sha256(u32(i)))
const at = (heights: Heights, key: string): number => heights.get(key) ?? 0
const newCompactLogs = () => new KeyLogs(CLUSTER, compactMemory({ indexes: new Indexes(new TinyDisk(64)) }).logs)

function mapOf(keys: readonly string[], heightOf: (key: string) => number): Heights {
  return new Map(keys.map((key) => [key, heightOf(key)] as const).filter(([, height]) => height > 0))
}

/** The formulas, which look up every key by its name. */
class PlainFormulas {
  constructor(
    private readonly keys: readonly string[],
    private readonly logs: KeyLogs,
  ) {}

  #scopeOf(...maps: Heights[]): readonly string[] {
    return isVersion1Reconfiguration(this.keys) ? [...new Set(maps.flatMap((map) => [...map.keys()]))] : this.keys
  }

  #between(key: string, from: number, to: number): (Id | undefined)[] {
    return Array.from({ length: Math.max(0, to - from) }, (_, i) => this.logs.batchAt(key, from + i + 1))
  }

  coversOnlyKeys(heights: Heights): boolean {
    return [...heights.keys()].every((key) => this.#scopeOf(heights).includes(key))
  }

  isAhead(heights: Heights): boolean {
    return [...heights].some(([key, height]) => height > this.logs.heightOf(key))
  }

  idsAbove({ heights, pending }: ArrivalView, base: Heights): Id[] {
    const executed = this.#scopeOf(heights).flatMap((key) => this.#between(key, at(base, key), at(heights, key)))
    const ids = [...executed, ...pending].filter((named) => named !== undefined)
    return [...new Set(ids)].filter((named) => !this.logs.isBelow(named, base))
  }

  baseOf([first, ...others]: readonly [ArrivalView, ...ArrivalView[]]): Heights {
    if (others.length === 0 && this.coversOnlyKeys(first.heights)) return first.heights
    const lowest = (key: string) => Math.min(...[first, ...others].map(({ heights }) => at(heights, key)))
    return mapOf(this.#scopeOf(first.heights), lowest)
  }

  rebase(view: ArrivalView, wanted: Heights): ArrivalView {
    const heights = mapOf(this.#scopeOf(wanted), (key) => {
      let height = Math.min(at(view.heights, key), at(wanted, key))
      while (height < at(wanted, key) && view.pending.includes(this.logs.batchAt(key, height + 1) ?? '')) height++
      return height
    })
    return { heights, pending: this.idsAbove(view, heights).sort() }
  }

  isTooFarBehind({ heights }: ArrivalView, scope: readonly string[], reached: (key: string) => number): boolean {
    const lacked = scope.map((key) => this.#between(key, at(heights, key), reached(key)))
    if (lacked.some(({ length }) => length > LIMITS.heightsBack)) return true
    return lacked.flat().length > LIMITS.heightsBackInAll || new Set(lacked.flat()).size > LIMITS.batchesBack
  }

  tally(views: readonly [ArrivalView, ...ArrivalView[]]) {
    if (views.some(({ heights }) => this.isAhead(heights))) return 'behind'
    const maps = views.map(({ heights }) => heights)
    const highest = (key: string) => Math.max(...maps.map((heights) => at(heights, key)))
    if (views.some((view) => this.isTooFarBehind(view, this.#scopeOf(...maps), highest))) return undefined
    const [base, inc] = [this.baseOf(views), new Map<Id, number>()]
    for (const named of views.flatMap((view) => this.idsAbove(view, base))) inc.set(named, at(inc, named) + 1)
    return { votes: views.length, base, inc }
  }
}

/** A view is drawn relative to the logs. It may be behind or ahead, have heights of 0, and name foreign keys. */
const drawnView = fc.record({
  lags: fc.dictionary(fc.constantFrom(...KEYS, 'unknown'), fc.oneof(fc.nat(2), fc.integer({ min: -2, max: 9 }))),
  isOfBatch: fc.boolean(),
  keepsZeros: fc.boolean(),
  pending: fc.uniqueArray(fc.nat(26), { maxLength: 8 }),
})
const story = fc.record({
  batches: fc.array(fc.subarray(KEYS), { maxLength: 24, size: 'max' }),
  keyLists: fc.array(fc.oneof({ arbitrary: fc.subarray(KEYS), weight: 4 }, fc.constant([EPOCH_KEY])), {
    minLength: 2,
    maxLength: 2,
  }),
  views: fc.tuple(drawnView, drawnView, drawnView),
})

function viewFrom(
  drawn: typeof drawnView extends fc.Arbitrary<infer View> ? View : never,
  keys: readonly string[],
  logs: KeyLogs,
): ArrivalView {
  const named = drawn.isOfBatch ? keys : Object.keys(drawn.lags)
  const entries = named.map((key) => [key, Math.max(0, logs.heightOf(key) - (drawn.lags[key] ?? 0))] as const)
  const heights = new Map(entries.filter(([, height]) => height > 0 || drawn.keepsZeros))
  return { heights, pending: drawn.pending.map(id).sort() }
}

/** Compares two results, whatever the order of the entries in their maps. */
function assertSame(actual: unknown, expected: unknown): void {
  const sortMaps = (_: string, value: unknown) => (value instanceof Map ? [...value].sort() : value)
  assert.is(JSON.stringify(actual, sortMaps), JSON.stringify(expected, sortMaps))
}

function compare(keys: readonly string[], views: readonly ArrivalView[], logs: KeyLogs, plain: KeyLogs): void {
  const formulas = new PlainFormulas(keys, plain)
  const heightOf = (key: string) => plain.heightOf(key)
  for (const view of views) {
    assert.is(coversOnlyKeys(keys, view.heights), formulas.coversOnlyKeys(view.heights))
    const ahead = findKeyAhead(view.heights, logs, keys)
    assert.is(ahead !== undefined, formulas.isAhead(view.heights))
    if (ahead) assert.ok(ahead.height === view.heights.get(ahead.key) && ahead.height > heightOf(ahead.key))
    assert.is(isViewTooOld(view, keys, logs), formulas.isTooFarBehind(view, keys, heightOf))
    assertSame(freezeView(keys, view.pending, logs, view), { heights: mapOf(keys, heightOf), pending: view.pending })
    assertSame([...logs.above(keys, view.heights, 12)], [...plain.above(keys, view.heights, 12)])
    for (const { heights } of views) {
      assertSame([...idsAbove(view, keys, heights, logs)], formulas.idsAbove(view, heights))
      assertSame(rebaseView(view, keys, heights, logs), formulas.rebase(view, heights))
    }
    for (const others of [[], views.slice(0, 1), views]) {
      const voted = [view, ...others] as const
      assertSame(baseOf(voted, keys), formulas.baseOf(voted))
      const counted = voted.map((one) => ({ view: one, count: 1 }))
      const tally = tallyOf(keys, counted, logs)
      assertSame(tally && 'behindOn' in tally ? 'behind' : tally, formulas.tally(voted))
    }
  }
}

test('lists of heights give the results of the formulas, also for hostile votes and while the logs grow', () => {
  const { heightsBack, heightsBackInAll, batchesBack } = LIMITS
  Object.assign(LIMITS, { heightsBack: 7, heightsBackInAll: 12, batchesBack: 4 })
  const property = fc.property(story, ({ batches, keyLists, views }) => {
    const [compact, plain] = [newCompactLogs(), new KeyLogs(CLUSTER)]
    const append = (keys: readonly string[]) => {
      for (const logs of [compact, plain]) logs.append(id(logs.count), keys)
    }
    batches.forEach(append)
    const voted = views.map((drawn) => viewFrom(drawn, keyLists[0] ?? [], plain))
    // The same maps meet other keys, and the same keys meet longer logs, so a stale list would show.
    for (const keys of keyLists) {
      for (const logs of [plain, compact]) compare(keys, voted, logs, plain)
      append(['a', 'c'])
      compare(keys, voted, compact, plain)
    }
  })
  try {
    fc.assert(property, { seed, numRuns: 100 })
  } finally {
    Object.assign(LIMITS, { heightsBack, heightsBackInAll, batchesBack })
  }
})

test('a key that only a vote names does not enter the index of keys', () => {
  const logs = newCompactLogs()
  const view = { heights: new Map([['invented', 1]]), pending: [] }
  for (const keys of [['a'], [EPOCH_KEY]]) {
    findKeyAhead(view.heights, logs, keys)
    idsAbove(view, keys, new Map(), logs)
    rebaseView(view, keys, view.heights, logs)
  }
  assert.is(compactKeyLogsOf(logs).table.get('invented'), undefined)
})

test.run()
