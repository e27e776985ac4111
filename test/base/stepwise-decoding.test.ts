/** Decoding in steps accepts and rejects the same bytes as decoding at once. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type Codec,
  checked,
  fromCbor,
  list,
  mapOf,
  nested,
  nullable,
  object,
  rejectValue,
  tagged,
  text,
  toCbor,
  uint,
} from '../../src/lib/base/codec.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { fromCborInSteps } from '../../src/lib/base/stepwise-decoding.js'

const numbers = checked(list(uint(), 5000), (items, path) => items[0] !== 7 || rejectValue(path, 'it begins with 7'))
const codec: Codec<unknown> = nested<unknown>(3, (inner) =>
  tagged({
    leaf: object({ id: numbers, heights: mapOf(text(8), uint(), 3) }, { more: list(numbers, 2) }),
    node: object({ children: list(nullable(inner), 3) }),
  }),
)

function treeOf(length: number): unknown {
  const id = Array.from({ length }, (_, i) => i)
  const leaf = { type: 'leaf', id, heights: new Map(Object.entries({ a: 1, b: 2 })) }
  return { type: 'node', children: [leaf, null, { type: 'node', children: [{ ...leaf, more: [[], id] }] }] }
}

function inSteps(bytes: Uint8Array): { value: unknown; steps: number } {
  const decoding = fromCborInSteps(codec, bytes)
  for (let steps = 1; ; steps++) {
    const { done, value } = decoding.next()
    if (done) return { value, steps }
  }
}

function orCode(decode: () => unknown): unknown {
  try {
    return decode()
  } catch (error) {
    return (error as { code?: string }).code
  }
}

test('long lists take many steps, however deeply they are nested', () => {
  const { value, steps } = inSteps(toCbor(codec, treeOf(5000)))
  assert.equal(value, treeOf(5000))
  assert.ok(steps > 10)
})

test('every changed, cut or extended input has the same outcome', () => {
  const bytes = toCbor(codec, treeOf(3))
  const random = new SeededRandom(1)
  for (const at of bytes.keys()) {
    const changed = [7, 0x80, 0x84, 0xa1, 0xf6, ...random.bytes(8)].map((byte) => bytes.with(at, byte))
    for (const input of [...changed, bytes.subarray(0, at), Uint8Array.of(...bytes, at)])
      assert.equal(
        orCode(() => inSteps(input).value),
        orCode(() => fromCbor(codec, input, input.length)),
      )
  }
})

test.run()
