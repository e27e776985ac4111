/**
 * The requirements for every sink. A "place" is the storage of a sink, which outlives its process.
 */
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { SinkFeeder } from '../../../../src/lib/node/replica/sinks/sink-delivery.js'
import type {
  HeldRecord,
  KeyNames,
  Sink,
  SinkPosition,
  SinkRecord,
} from '../../../../src/lib/node/replica/sinks/sink-interface.js'
import type { SinkStatus } from '../../../../src/lib/protocol/contract/status.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun } from '../../../long-run.js'
import { until } from '../../../until.js'
import { batchOf, CLUSTER_ID, history, reordered, TestNode, transaction } from './history.js'

/** A record as its reader finds it. */
export type ReadBack = Pick<SinkRecord, 'index' | 'txId' | 'position'>

export interface SinkPlaces<P> {
  fresh(): Promise<P>
  /** Opens a sink on this storage, as a new process without earlier state would. */
  open(place: P): Sink
  /**
   * Returns the records that a reader finds. For at-least-once delivery, duplicates are removed.
   */
  read(place: P): Promise<ReadBack[]>
  /** Whether the sink can continue after another node has filled it in a different order. */
  merges: boolean
  /** Whether a second writer is locked out. */
  locks: boolean
}

const RUNS = 12
/** How many transactions wait for a slow sink. Besides the held write, they exceed one group. */
const BACKLOG = isLongRun ? 3000 : 1200

/** Feeds a sink, with pauses that take no time. */
export function feedOf(sink: Sink, { log }: TestNode, changed?: (status: SinkStatus) => void): SinkFeeder {
  const feed = new SinkFeeder({
    sink,
    log,
    clusterId: CLUSTER_ID,
    label: { name: 'sink', type: 'test', target: 'here' },
    pause: () => new Promise((resolve) => setImmediate(resolve)),
    ...(changed && { changed }),
  })
  feed.start()
  return feed
}

/**
 * Whether a sink is connected and has received everything. A sink that is still connecting also
 * reports no lag.
 */
export const hasAll = ({ status }: SinkFeeder) => status.state === 'ready' && status.behind === 0

export async function caughtUp(feed: SinkFeeder): Promise<void> {
  await until(`caught up: ${JSON.stringify(feed.status)}`, () => {
    assert.is.not(feed.status.state, 'stopped', feed.status.lastError ?? '')
    return hasAll(feed)
  })
}

/** Asserts that the stored records follow the node's order. */
export function assertFollows(read: readonly ReadBack[], { log }: TestNode, note = ''): void {
  assert.equal(
    read.map(({ txId, index }) => [index, txId]),
    Array.from({ length: log.size }, (_, i) => [i, log.idAt(i)]),
    note,
  )
}

/**
 * Asserts that every transaction of the node appears once, without gaps, and in height order on
 * each key.
 */
function assertValid(read: readonly ReadBack[], { log }: TestNode, note = ''): void {
  assert.equal(
    read.map(({ index }) => index),
    read.map((_, i) => i),
    note,
  )
  assert.equal(
    read.map(({ txId }) => txId).sort(),
    Array.from({ length: log.size }, (_, i) => log.idAt(i)).sort(),
    note,
  )
  const heights = new Map<string, number>()
  for (const { position } of read) {
    for (const [key, height] of Object.entries(position)) {
      assert.ok(height >= (heights.get(key) ?? 0), `${note}: ${key} comes to ${height} after ${heights.get(key)}`)
      heights.set(key, height)
    }
  }
}

/**
 * A sink that dies during one of its calls: before the work, in the middle, or after the work but
 * before it returns.
 */
class Dying implements Sink {
  readonly died: Promise<void>
  readonly #inner: Sink
  readonly #at: { call: number; when: 'before' | 'during' | 'after' }
  #calls = 0
  #die: () => void = () => {}

  constructor(inner: Sink, at: { call: number; when: 'before' | 'during' | 'after' }) {
    this.#inner = inner
    this.#at = at
    this.died = new Promise((resolve) => {
      this.#die = resolve
    })
  }

  open(lost: (error: Error) => void): Promise<SinkPosition> {
    return this.#call(() => this.#inner.open(lost))
  }

  write(records: readonly SinkRecord[]): Promise<void> {
    return this.#call(() => this.#inner.write(records))
  }

  held(): AsyncIterable<readonly HeldRecord[]> {
    return this.#inner.held()
  }

  get names(): KeyNames {
    return this.#inner.names
  }

  /** A killed process does not close anything. */
  async close(): Promise<void> {}

  async #call<T>(work: () => Promise<T>): Promise<T> {
    if (this.#calls !== this.#at.call) {
      this.#calls++
      return work()
    }
    // A call that fails is retried, and the sink dies then. (A killed sink may still hold the lock
    // for a moment.)
    if (this.#at.when === 'after') await work()
    const begun = this.#at.when === 'during' ? work().catch(() => {}) : undefined
    if (begun) await Promise.race([begun, new Promise((resolve) => setImmediate(resolve))])
    this.#die()
    return new Promise(() => {})
  }
}

export function sinkCompliance<P>(test: Test, name: string, places: SinkPlaces<P>): void {
  test(`${name}: executed transactions arrive in order, including earlier ones, also after a restart`, async () => {
    const random = new SeededRandom('order')
    const place = await places.fresh()
    const node = new TestNode().execute(history(20, 3, random))
    for (let life = 0; life < 3; life++) {
      const sink = places.open(place)
      const feed = feedOf(sink, node)
      await caughtUp(feed)
      for (const batch of history(5, 3, random)) node.execute([batch])
      await caughtUp(feed)
      await feed.stop(2000)
      assertFollows(await places.read(place), node, `life ${life}`)
    }
  })

  test(`${name}: after a kill at any step and a restart, each transaction is stored once, in order`, async () => {
    const seed = freshSeed()
    const random = new SeededRandom(seed)
    const place = await places.fresh()
    const node = new TestNode()
    for (let run = 0; run < RUNS; run++) {
      const when = (['before', 'during', 'after'] as const)[run % 3] ?? 'before'
      const call = Math.floor(run / 3)
      const inner = places.open(place)
      const dying = new Dying(inner, { call, when })
      const feed = feedOf(dying, node)
      let dead = false
      void dying.died.then(() => {
        dead = true
      })
      for (let left = 20; left > 0 && !dead; left--) {
        node.execute(history(1 + random.upTo(4), 3, random))
        await until(`it dies ${when} call ${call} or takes what there is, seed ${seed}`, () => dead || hasAll(feed))
      }
      assert.ok(dead, `${when} call ${call}, seed ${seed}`)
      await feed.stop(0)
      await inner.close()
    }
    const feed = feedOf(places.open(place), node)
    await caughtUp(feed)
    await feed.stop(2000)
    assertFollows(await places.read(place), node, `seed ${seed}`)
  })

  test(`${name}: large payloads, unusual keys, large batches and transactions in two batches are delivered`, async () => {
    const place = await places.fresh()
    const [twice, keyless] = [transaction(['a']), transaction([])]
    const strange = ['\0', '"', '\\', '{}', '\u2028', '__proto__', 'NULL', '😀', 'é'].sort()
    const node = new TestNode().execute([
      batchOf([twice, keyless, transaction(['a', 'b'])]),
      batchOf([twice, keyless]),
      batchOf([transaction([...strange])]),
      batchOf([transaction(['a'], new Uint8Array(256 * 1024).fill(255)), transaction([], new Uint8Array())]),
      batchOf(Array.from({ length: 1024 }, (_, i) => transaction([`k${i}`]))),
      ...[
        '{"a":"\\u0000"}',
        '"\\ud800"',
        '[1e400]',
        `${'['.repeat(60)}${']'.repeat(60)}`,
        `${'['.repeat(1e5)}${']'.repeat(1e5)}`,
        '{"a":1,"a":2}',
        ' {"b" : [1.5, null]}\n',
      ].map((json) => batchOf([transaction(['json'], new TextEncoder().encode(json))])),
    ])
    const feed = feedOf(places.open(place), node)
    await caughtUp(feed)
    await feed.stop(2000)
    assertFollows(await places.read(place), node)
  })

  test(`${name}: while the sink accepts nothing the node continues, queues nothing, and delivers everything later`, async () => {
    const random = new SeededRandom('slow')
    const place = await places.fresh()
    const node = new TestNode()
    const inner = places.open(place)
    let go: () => void = () => {}
    let most = 0
    let asked = 0
    const slow: Sink = {
      open: (lost) => inner.open(lost),
      write: async (records) => {
        asked++
        most = Math.max(most, records.length)
        if (asked === 2)
          await new Promise<void>((resolve) => {
            go = resolve
          })
        return inner.write(records)
      },
      held: () => inner.held(),
      names: inner.names,
      close: () => inner.close(),
    }
    const feed = feedOf(slow, node)
    node.execute(history(1, 3, random))
    await caughtUp(feed)
    for (let i = 0; i < BACKLOG / 100; i++) {
      node.execute(history(100, 3, random))
      await until('a write is held', () => asked > 1)
      await new Promise((resolve) => setImmediate(resolve))
    }
    assert.is(asked, 2)
    assert.is(feed.status.position, 1)
    assert.is(feed.status.behind, BACKLOG)
    assert.is(feed.deliveredCount, 1)
    go()
    await caughtUp(feed)
    assert.is(feed.deliveredCount, BACKLOG + 1)
    await feed.stop(2000)
    assert.ok(most <= 1000, `${most} at once`)
    assertFollows(await places.read(place), node)
  })

  test(`${name}: after an error or a lost connection the sink is reopened and continues`, async () => {
    const random = new SeededRandom('errors')
    const place = await places.fresh()
    const node = new TestNode()
    const inner = places.open(place)
    let [opens, writes] = [0, 0]
    let lose: (error: Error) => void = () => {}
    const told: string[] = []
    const failing: Sink = {
      open: async (lost) => {
        if (opens++ % 2 === 0) throw new Error('not there')
        lose = lost
        return inner.open(lost)
      },
      write: async (records) => {
        const write = writes++ % 4
        if (write === 1) throw new Error('nothing was written')
        await inner.write(records)
        if (write === 3) throw new Error('it was written all the same')
      },
      held: () => inner.held(),
      names: inner.names,
      close: () => inner.close(),
    }
    const feed = feedOf(failing, node, ({ state, lastError }) => told.push(`${state} ${lastError}`))
    for (let i = 0; i < 6; i++) {
      node.execute(history(2, 3, random))
      await caughtUp(feed)
    }
    lose(new Error('the line is dead'))
    await until('it says so', () => told.includes('failing the line is dead'))
    await caughtUp(feed)
    assert.is(feed.status.lastError, null)
    await feed.stop(2000)
    for (const line of [
      'failing not there',
      'failing nothing was written',
      'failing it was written all the same',
      'ready null',
    ])
      assert.ok(told.includes(line), line)
    assertFollows(await places.read(place), node)
  })

  if (places.locks) {
    test(`${name}: a second writer waits, says so, and takes over when the first has gone`, async () => {
      const random = new SeededRandom('two')
      const place = await places.fresh()
      const node = new TestNode().execute(history(10, 3, random))
      const first = feedOf(places.open(place), node)
      await caughtUp(first)
      const second = feedOf(places.open(place), node)
      await until('it waits', () => second.status.state === 'waiting')
      assert.match(second.status.lastError ?? '', /is writing to/)
      node.execute(history(10, 3, random))
      await caughtUp(first)
      assert.is(second.status.position, null)
      await first.stop(2000)
      node.execute(history(10, 3, random))
      await caughtUp(second)
      await second.stop(2000)
      assertFollows(await places.read(place), node)
    })
  }

  if (places.merges) mergingCompliance(test, name, places)
}

function mergingCompliance<P>(test: Test, name: string, places: SinkPlaces<P>): void {
  async function fed(place: P, node: TestNode): Promise<void> {
    const feed = feedOf(places.open(place), node)
    await caughtUp(feed)
    await feed.stop(2000)
  }

  test(`${name}: nodes that executed in other orders fill it one after the other: each transaction once, in a valid order`, async () => {
    const seed = freshSeed()
    const random = new SeededRandom(seed)
    for (let run = 0; run < (isLongRun ? 5 : 2); run++) {
      const place = await places.fresh()
      const all = history(60, 8, random)
      const cut = random.upTo(60)
      await fed(place, new TestNode().execute(all.slice(0, cut)))
      const other = new TestNode().execute(reordered(all, random))
      await fed(place, other)
      assertValid(await places.read(place), other, `seed ${seed}, run ${run}, ${cut} before`)
      await fed(place, new TestNode().execute(reordered(all, random)))
      assertValid(await places.read(place), other, `seed ${seed}, run ${run}, once more`)
    }
  })

  test(`${name}: keys that differ in one unusual character stay distinct, also when another node compares them`, async () => {
    const random = new SeededRandom('alike')
    const place = await places.fresh()
    const alike = ['\0', '\ufffd', '␀', '␀0', '0', '␀␀', '\0\0', '\ufffd0', '\ufffe', '\u200b', ' ', ''].map(
      (end) => `b${end}`,
    )
    // Later keys get more transactions, so that two keys that were merged would have different
    // heights.
    const all = alike.flatMap((key, i) => Array.from({ length: i + 1 }, () => batchOf([transaction([key])])))
    all.push(batchOf([transaction([...alike].sort()), ...alike.map((key) => transaction([key]))]))
    const [first, other] = [
      new TestNode().execute(all),
      new TestNode().execute([...reordered(all.slice(0, -1), random), ...all.slice(-1)]),
    ]
    await fed(place, first)
    const read = await places.read(place)
    assert.is(Object.keys(read.at(-alike.length - 1)?.position ?? {}).length, alike.length)
    await fed(place, other)
    assertValid(await places.read(place), other)
  })

  test(`${name}: a node that has executed less than the sink holds feeds it once it has caught up`, async () => {
    const random = new SeededRandom('less')
    const place = await places.fresh()
    const all = history(40, 5, random)
    await fed(place, new TestNode().execute(all.slice(0, 30)))
    const order = reordered(all, random)
    const node = new TestNode().execute(order.slice(0, 5))
    const feed = feedOf(places.open(place), node)
    await until('it waits', () => feed.status.state === 'waiting')
    assert.match(
      feed.status.lastError ?? '',
      /the sink holds 30 transactions, including [0-9a-f]{64}, which is not executed here yet/,
    )
    for (const batch of order.slice(5)) {
      node.execute([batch])
      await new Promise((resolve) => setImmediate(resolve))
    }
    await caughtUp(feed)
    await feed.stop(2000)
    assertValid(await places.read(place), node)
  })

  test(`${name}: once the sink holds exactly what its node has executed, the next start compares nothing`, async () => {
    const random = new SeededRandom('settled')
    const place = await places.fresh()
    const all = history(30, 5, random)
    await fed(place, new TestNode().execute(all.slice(0, 20)))
    const node = new TestNode().execute(reordered(all, random))
    await fed(place, node)
    node.execute(history(1, 5, random))
    await fed(place, node)
    const sink = places.open(place)
    const position = await sink.open(() => {})
    await sink.close()
    assert.is(position.count, 31)
    assert.ok(position.logDigest)
  })

  test(`${name}: a transaction without keys may be in a different batch at another node`, async () => {
    const place = await places.fresh()
    const keyless = transaction([])
    const [one, two] = [batchOf([keyless, transaction(['a'])]), batchOf([transaction(['b']), keyless])]
    await fed(place, new TestNode().execute([one]))
    const node = new TestNode().execute([two, one])
    await fed(place, node)
    assertValid(await places.read(place), node)
  })

  const others: [what: string, make: (all: Batch[]) => TestNode][] = [
    [
      'that has something else at its places',
      (all) => new TestNode().execute([batchOf([transaction(['key:0'])]), ...all]),
    ],
    [
      'in which two of one key have changed places',
      (all) => new TestNode().execute([all[1], all[0], ...all.slice(2)].flatMap((batch) => batch ?? [])),
    ],
    [
      'in which one that it lacks stands before one that it holds',
      (all) =>
        new TestNode().execute(
          [all[0], batchOf([transaction(['key:0'])]), ...all.slice(1)].flatMap((batch) => batch ?? []),
        ),
    ],
    [
      'in which a transaction stands in another batch',
      (all) =>
        new TestNode().execute([
          ...all.slice(0, -1),
          batchOf([...(all.at(-1)?.transactions ?? []), transaction(['x'])]),
        ]),
    ],
    ['that knows none of its transactions', () => new TestNode().execute(history(20, 1, new SeededRandom('none')))],
  ]
  for (const [what, make] of others) {
    test(`${name}: the sink rejects a history ${what}, and changes nothing`, async () => {
      const place = await places.fresh()
      const all = history(10, 1, new SeededRandom('other'))
      await fed(place, new TestNode().execute(all))
      const before = await places.read(place)
      for (const node of [make(all), make(all).pruned()]) {
        const feed = feedOf(places.open(place), node)
        await until('it stops', () => feed.status.state === 'stopped')
        assert.match(feed.status.lastError ?? '', /it was filled from another history/)
        node.execute(history(3, 1, new SeededRandom('later')))
        assert.is(feed.deliveredCount, 0)
        await feed.stop(2000)
      }
      assert.equal(await places.read(place), before)
    })
  }

  test(`${name}: the sink continues after its node has pruned, and an empty sink is rejected there`, async () => {
    const random = new SeededRandom('pruned')
    const place = await places.fresh()
    const all = history(20, 4, random)
    const old = new TestNode().execute(all.slice(0, 15))
    await fed(place, old)
    const node = old.pruned().execute(all.slice(15))
    await fed(place, node)
    assertFollows(await places.read(place), node)
    const feed = feedOf(places.open(await places.fresh()), node)
    await until('it stops', () => feed.status.state === 'stopped')
    assert.is(
      feed.status.lastError,
      'the sink lacks transaction 0, which is pruned here: fill the sink first from an archive node (--archive)',
    )
    await feed.stop(2000)
  })
}
