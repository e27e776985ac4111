/** Framing of messages: round trips, limits and malformed bytes. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { PACKED_BYTES, pack, SIGNER_PACK, unpack } from '../../../src/lib/node/links/framing.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { freshSeed } from '../../fresh-seed.js'

const test = suite('framing')

test('frames are decoded in order, each into its own plain byte array', () => {
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  for (let round = 0; round < 50; round++) {
    const frames = Array.from({ length: 1 + random.upTo(30) }, () => random.bytes(1 + random.upTo(300)))
    const messages = pack(frames)
    assert.is(messages.length, 1)
    const found = messages.flatMap((message) => unpack(Buffer.from(message)))
    assert.equal(found, frames, `seed ${seed}`)
    assert.ok(
      found.every(
        (frame) =>
          Object.getPrototypeOf(frame) === Uint8Array.prototype && frame.byteLength === frame.buffer.byteLength,
      ),
    )
  }
})

test('frames that do not fit into one message go into the next', () => {
  const largest = new Uint8Array(LIMITS.messageBytes).fill(1)
  const messages = pack([Uint8Array.of(1), largest, Uint8Array.of(2)])
  assert.equal(
    messages.map((message) => unpack(message).length),
    [1, 1, 1],
  )
  assert.ok(messages.every((message) => message.length <= PACKED_BYTES))
  assert.is(pack([new Uint8Array(LIMITS.messageBytes + 1), Uint8Array.of(2)]).length, 2)
  const many = pack(Array.from({ length: SIGNER_PACK.frames + 1 }, () => Uint8Array.of(9)))
  assert.equal(
    many.map((message) => unpack(message).length),
    [SIGNER_PACK.frames, 1],
  )
})

test('malformed messages are rejected', () => {
  const cases: [Uint8Array, RegExp][] = [
    [new Uint8Array(0), /no frame/],
    [Uint8Array.of(0, 0, 0), /inside a length prefix/],
    [Uint8Array.of(0, 0, 0, 0), /empty frame/],
    [Uint8Array.of(0, 0, 0, 2, 1), /within a frame/],
    [Uint8Array.of(255, 255, 255, 255, 1), /within a frame/],
    [Uint8Array.of(0, 0, 0, 1, 1, 0), /inside a length prefix/],
    [new Uint8Array(5 * (SIGNER_PACK.frames + 1)).map((_, i) => (i % 5 === 3 ? 1 : 0)), /more than 4096 frames/],
  ]
  for (const [message, words] of cases) assert.throws(() => unpack(message), words)
})

test('random bytes decode to frames or cause a typed error', () => {
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  for (let round = 0; round < 2000; round++) {
    const message = random.bytes(random.upTo(40)).map((byte) => (random.upTo(2) === 0 ? byte : 0))
    try {
      assert.equal(Buffer.concat(pack(unpack(message))), Buffer.from(message), `seed ${seed}`)
    } catch (error) {
      assert.is((error as { code?: string }).code, 'BAD_ENCODING', `seed ${seed}: ${error}`)
    }
  }
})

test.run()
