/**
 * Key logs have the heights, hash chains and orderDigest of the specification. Two digests are
 * equal exactly when all logs are equal.
 */

import { encode as encodeCbor } from 'cborg'
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256 } from '../../../../src/lib/base/hash.js'
import { finishSteps } from '../../../../src/lib/base/interruptible-computation.js'
import { KeyLogs } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { compactMemory } from '../../../../src/lib/protocol/indexes/indexes.js'
import { freshSeed } from '../../../fresh-seed.js'
import { hex, u32, unhex } from '../../model/independent-decoder.js'

const seed = freshSeed()
console.log(`key logs: seed ${seed}`)
const CLUSTER = 'ab'.repeat(32)
const id = (i: number): string => hex(sha256(u32(i)))

const steps = fc.array(fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'é', '😀', '～'), { maxLength: 4 }), {
  maxLength: 12,
})

/** Runs a test with plain logs, and with the logs that processes use. */
function both(name: string, run: (fresh: (cluster?: string) => KeyLogs) => void): void {
  const forms = {
    'in maps': () => undefined,
    'in flat memory': () => compactMemory().logs,
  }
  for (const [form, make] of Object.entries(forms))
    test(`${name}, ${form}`, () => run((cluster = CLUSTER) => new KeyLogs(cluster, make())))
}

both('the height of a key after any number of batches is derived from its log', (fresh) => {
  const keys = ['a', 'b', 'c', 'never']
  const long = fc.array(fc.subarray(keys.slice(0, 3)), { maxLength: 80, size: 'max' })
  fc.assert(
    fc.property(long, fc.nat(9), (batches, begin) => {
      const logs = fresh()
      if (begin > 0) logs.beginAt('b', begin, sha256(u32(begin)))
      const capture = () => ({ heights: keys.map((key) => logs.heightOf(key)), captured: logs.captureHeights() })
      const earlier = [capture()]
      for (const [i, on] of batches.entries()) {
        logs.append(id(i), on)
        earlier.push(capture())
      }
      for (const [count, { heights, captured }] of earlier.entries()) {
        assert.equal(
          keys.map((key) => logs.heightAfter(key, count)),
          heights,
        )
        assert.equal(
          captured.page(0, 9).sort(),
          keys.flatMap((key, i) => (heights[i] ? [[key, heights[i]]] : [])),
        )
      }
    }),
    { seed },
  )
})

both('heights start at 1, and a batch is at one height on each of its keys and nowhere else', (fresh) => {
  fc.assert(
    fc.property(steps, (batches) => {
      const logs = fresh()
      const expected = new Map<string, string[]>()
      batches.forEach((keys, i) => {
        logs.append(id(i), keys)
        for (const key of keys) expected.set(key, [...(expected.get(key) ?? []), id(i)])
        const heights = keys.map((key) => [key, expected.get(key)?.length ?? 0] as const)
        assert.equal([...(logs.heightsOf(id(i)) ?? [])], heights)
        for (const [key, height] of heights) {
          assert.ok(logs.isBelow(id(i), new Map([[key, height]])))
          assert.not(logs.isBelow(id(i), new Map([[key, height - 1]])))
        }
      })
      for (const [key, ids] of expected) {
        assert.is(logs.heightOf(key), ids.length)
        for (const [at, batchId] of ids.entries()) assert.is(logs.batchAt(key, at + 1), batchId)
        assert.is(logs.batchAt(key, 0), undefined)
        assert.is(logs.batchAt(key, ids.length + 1), undefined)
      }
      assert.is(logs.heightOf('never'), 0)
      assert.is(logs.heightsOf(id(999)), undefined)
      assert.equal(
        logs.executed,
        batches.map((_, i) => id(i)),
      )
    }),
    { seed },
  )
})

both('without the latest batches the digest is that of the heads that are left, ascending', (fresh) => {
  fc.assert(
    fc.property(steps, fc.nat(3), (batches, later) => {
      const logs = fresh()
      for (const [i, keys] of batches.entries()) logs.append(id(i), keys)
      const stay = Math.max(0, batches.length - later)
      const left = fresh()
      for (const [i, keys] of batches.slice(0, stay).entries()) left.append(id(i), keys)
      const heads = left.keys().map((key) => hex(left.headOf(key)))
      assert.is(finishSteps(logs.without(logs.executed.slice(stay)))?.digest, hex(sha256(unhex(heads.sort().join('')))))
    }),
    { seed },
  )
})

both(
  'the orderDigest does not depend on earlier queries, and any earlier orderDigest can be computed later',
  (fresh) => {
    fc.assert(
      fc.property(steps, (batches) => {
        const asked = fresh()
        const moments = batches.map((keys, i) => {
          asked.append(id(i), keys)
          return { heights: new Map(asked.keys().map((key) => [key, asked.heightOf(key)])), digest: asked.orderDigest }
        })
        const logs = fresh()
        batches.forEach((keys, i) => {
          logs.append(id(i), keys)
        })
        if (moments.length > 0) assert.is(logs.orderDigest, moments.at(-1)?.digest)
        for (const { heights, digest } of moments)
          for (const each of [logs, asked])
            assert.is(
              each.orderDigestAt((key) => heights.get(key) ?? 0),
              digest,
            )
        assert.is(asked.orderDigest, logs.orderDigest)
      }),
      { seed },
    )
  },
)

both('heads and orderDigest match the specification', (fresh) => {
  fc.assert(
    fc.property(steps, (batches) => {
      const logs = fresh()
      const heads = new Map<string, { height: number; head: Uint8Array }>()
      const all = new Map<string, Uint8Array>()
      batches.forEach((keys, i) => {
        logs.append(id(i), keys)
        for (const key of keys) {
          const { height, head } = heads.get(key) ?? { height: 0, head: new Uint8Array(32) }
          const parts = [
            Buffer.from('musig/v1/key\0'),
            unhex(CLUSTER),
            Buffer.from(key),
            u32(height + 1),
            head,
            unhex(id(i)),
          ]
          heads.set(key, { height: height + 1, head: sha256(Buffer.concat(parts)) })
          all.set(`${key}/${height + 1}`, heads.get(key)?.head ?? new Uint8Array(0))
        }
      })
      for (const [place, head] of all) {
        const [key = '', height] = place.split('/')
        assert.is(hex(logs.headOf(key, Number(height))), hex(head))
      }
      for (const [key, { head }] of heads) assert.is(hex(logs.headOf(key)), hex(head))
      const pairs = [...heads]
        .sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
        .map(([key, { head }]) => [key, head])
      assert.is(
        logs.orderDigest,
        hex(sha256(Buffer.concat([Buffer.from('musig/v1/order-digest\0'), unhex(CLUSTER), encodeCbor(pairs)]))),
      )
    }),
    { seed },
  )
})

both('batches without a common key may be executed in any order; two with one may not', (fresh) => {
  const run = (order: [number, string[]][]): [string, string] => {
    const logs = fresh()
    for (const [i, keys] of order) logs.append(id(i), keys)
    return [logs.orderDigest, logs.executedDigest]
  }
  const [free, freeSet] = run([
    [1, ['a']],
    [2, ['b']],
    [3, []],
  ])
  assert.equal(
    run([
      [3, []],
      [2, ['b']],
      [1, ['a']],
    ]),
    [free, freeSet],
  )
  const [first, firstSet] = run([
    [1, ['a', 'b']],
    [2, ['b']],
  ])
  const [second, secondSet] = run([
    [2, ['b']],
    [1, ['a', 'b']],
  ])
  assert.is.not(first, second)
  // The hint compares sets, not order.
  assert.is(firstSet, secondSet)
})

both('clusters have different chains', (fresh) => {
  const [one, other] = [fresh(), fresh('00'.repeat(32))]
  for (const logs of [one, other]) logs.append(id(1), ['a'])
  assert.is.not(hex(one.headOf('a')), hex(other.headOf('a')))
  assert.is.not(one.orderDigest, other.orderDigest)
})

both('heads do not depend on when they are first requested', (fresh) => {
  for (const order of [
    [70, 3, 16, 32, 33, 69, 70],
    [1, 2, 17, 48, 47, 70],
    [16, 15, 70, 64],
    [48, 70, 31],
  ]) {
    const [asked, eager] = [fresh(), fresh()]
    const heads: Uint8Array[] = [new Uint8Array(32)]
    for (let i = 0; i < 70; i++) {
      asked.append(id(i), ['a'])
      eager.append(id(i), ['a'])
      heads.push(eager.headOf('a'))
    }
    for (const height of order)
      assert.equal(asked.headOf('a', height), heads[height], `head ${height}, asked for in the order ${order}`)
    asked.append(id(70), ['a'])
    eager.append(id(70), ['a'])
    assert.is(asked.orderDigest, eager.orderDigest)
  }
})

both('long logs give every head and all heights that they ever had', (fresh) => {
  const logs = fresh()
  const heads: Uint8Array[] = [new Uint8Array(32)]
  const heights: [string, number][][] = []
  for (let i = 0; i < 700; i++) {
    logs.append(id(i), i % 3 === 0 ? ['a', 'b'] : ['a'])
    heights.push(
      i % 3 === 0
        ? [
            ['a', i + 1],
            ['b', i / 3 + 1],
          ]
        : [['a', i + 1]],
    )
    heads.push(logs.headOf('a'))
    if (i % 100 === 99)
      for (const [height, head] of heads.entries())
        assert.equal(logs.headOf('a', height), head, `head ${height} of ${i + 1}`)
  }
  for (const [i, expected] of heights.entries()) {
    assert.equal([...(logs.heightsOf(id(i)) ?? [])], expected)
    for (const [key, height] of expected) assert.is(logs.batchAt(key, height), id(i))
    assert.is(logs.positionOf(id(i)), i)
  }
  assert.equal(
    [...logs.above(['b'], new Map([['b', 230]]))],
    [690, 693, 696, 699].map((i) => id(i)),
  )
  // Each of these batches is on both keys, and is returned once.
  const since = new Map([
    ['a', 690],
    ['b', 230],
  ])
  assert.equal(
    [...logs.above(['a', 'b'], since)],
    Array.from({ length: 10 }, (_, i) => id(690 + i)),
  )
})

test.run()
test.run()
