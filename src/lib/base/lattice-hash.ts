/**
 * LtHash16, a collision-resistant hash of a set that is updated in constant time (Lewi, Kim, Maykov
 * and Weis, "Securing Update Propagation with Homomorphic Hashing", 2019). Each element is expanded
 * to 1,024 numbers of 16 bits, and the hash is the sum of these vectors, modulo 2^16 in each lane.
 */
import { type Id, putHex } from './bytes.js'
import { invariant } from './errors.js'
import { type AddElement, loadSimdAddition } from './lattice-hash-simd.js'

/** The number of 32-bit words that hold the 1,024 lanes. */
const WORDS = 512

/**
 * The rounds of ChaCha that expand an element. The element is a SHA-256 digest, which nobody can
 * choose, and the expansion is most of the cost of an update.
 */
const ROUNDS = 8

/** The hash of a set of SHA-256 digests. */
export class LatticeHash {
  /** The sums of the added and of the removed elements, with two lanes in each word. */
  readonly #added = new Int32Array(WORDS)
  readonly #removed = new Int32Array(WORDS)

  /** Starts from the result of `encode`, or from the empty set. */
  constructor(encoded?: Uint8Array) {
    if (!encoded) return
    invariant(encoded.length === 4 * WORDS, `a lattice hash has ${encoded.length} bytes`)
    const view = new DataView(encoded.buffer, encoded.byteOffset)
    for (let i = 0; i < WORDS; i++) this.#added[i] = view.getInt32(4 * i, true)
  }

  /** Adds an element that is not in the set. */
  add(element: Id): void {
    addTo(this.#added, element)
  }

  /** Removes an element that is in the set. */
  remove(element: Id): void {
    addTo(this.#removed, element)
  }

  /** Returns the lanes in little-endian byte order. */
  encode(): Uint8Array {
    const view = new DataView(new ArrayBuffer(4 * WORDS))
    for (const [i, added] of this.#added.entries()) {
      const removed = this.#removed[i] ?? 0
      view.setUint16(4 * i, added - removed, true)
      view.setUint16(4 * i + 2, (added >>> 16) - (removed >>> 16), true)
    }
    return new Uint8Array(view.buffer)
  }
}

let addition: AddElement | undefined

function addTo(sum: Int32Array, element: Id): void {
  addition ??= loadSimdAddition() ?? addWithoutSimd
  addition(sum, element)
}

const stream = new Int32Array(WORDS)

/** The addition in plain JavaScript, which is several times slower. */
export function addWithoutSimd(sum: Int32Array, element: Id): void {
  const words = stream
  chachaStream(element, ROUNDS, words)
  for (let i = 0; i < words.length; i++) {
    const a = sum[i] ?? 0
    const b = words[i] ?? 0
    // The top bit of the low lane is added separately, so that it cannot carry into the high lane.
    sum[i] = ((a & ~0x8000) + (b & ~0x8000)) ^ ((a ^ b) & 0x8000)
  }
}

const keyBytes = new Uint8Array(32)
const keyWords = new DataView(keyBytes.buffer)
/** The input of a block: four constants, the key, the block counter and a nonce of zeros. */
const input = Int32Array.of(0x61707865, 0x3320646e, 0x79622d32, 0x6b206574, ...new Int32Array(12))

/**
 * Fills `to` with the words of the ChaCha key stream (RFC 8439) for a key and a nonce of zeros. The
 * rounds are written out, which is twice as fast as helper functions or a native cipher object.
 */
export function chachaStream(key: Id, rounds: number, to: Int32Array): void {
  putHex(key, 0, keyBytes, 0)
  for (let i = 0; i < 8; i++) input[4 + i] = keyWords.getInt32(4 * i, true)
  for (let at = 0; at < to.length; at += 16) {
    input[12] = at / 16
    let x0 = input[0] ?? 0
    let x1 = input[1] ?? 0
    let x2 = input[2] ?? 0
    let x3 = input[3] ?? 0
    let x4 = input[4] ?? 0
    let x5 = input[5] ?? 0
    let x6 = input[6] ?? 0
    let x7 = input[7] ?? 0
    let x8 = input[8] ?? 0
    let x9 = input[9] ?? 0
    let x10 = input[10] ?? 0
    let x11 = input[11] ?? 0
    let x12 = input[12] ?? 0
    let x13 = input[13] ?? 0
    let x14 = input[14] ?? 0
    let x15 = input[15] ?? 0
    for (let round = 0; round < rounds; round += 2) {
      // The four columns.
      x0 = (x0 + x4) | 0
      x12 = ((x12 ^ x0) << 16) | ((x12 ^ x0) >>> 16)
      x8 = (x8 + x12) | 0
      x4 = ((x4 ^ x8) << 12) | ((x4 ^ x8) >>> 20)
      x0 = (x0 + x4) | 0
      x12 = ((x12 ^ x0) << 8) | ((x12 ^ x0) >>> 24)
      x8 = (x8 + x12) | 0
      x4 = ((x4 ^ x8) << 7) | ((x4 ^ x8) >>> 25)
      x1 = (x1 + x5) | 0
      x13 = ((x13 ^ x1) << 16) | ((x13 ^ x1) >>> 16)
      x9 = (x9 + x13) | 0
      x5 = ((x5 ^ x9) << 12) | ((x5 ^ x9) >>> 20)
      x1 = (x1 + x5) | 0
      x13 = ((x13 ^ x1) << 8) | ((x13 ^ x1) >>> 24)
      x9 = (x9 + x13) | 0
      x5 = ((x5 ^ x9) << 7) | ((x5 ^ x9) >>> 25)
      x2 = (x2 + x6) | 0
      x14 = ((x14 ^ x2) << 16) | ((x14 ^ x2) >>> 16)
      x10 = (x10 + x14) | 0
      x6 = ((x6 ^ x10) << 12) | ((x6 ^ x10) >>> 20)
      x2 = (x2 + x6) | 0
      x14 = ((x14 ^ x2) << 8) | ((x14 ^ x2) >>> 24)
      x10 = (x10 + x14) | 0
      x6 = ((x6 ^ x10) << 7) | ((x6 ^ x10) >>> 25)
      x3 = (x3 + x7) | 0
      x15 = ((x15 ^ x3) << 16) | ((x15 ^ x3) >>> 16)
      x11 = (x11 + x15) | 0
      x7 = ((x7 ^ x11) << 12) | ((x7 ^ x11) >>> 20)
      x3 = (x3 + x7) | 0
      x15 = ((x15 ^ x3) << 8) | ((x15 ^ x3) >>> 24)
      x11 = (x11 + x15) | 0
      x7 = ((x7 ^ x11) << 7) | ((x7 ^ x11) >>> 25)
      // The four diagonals.
      x0 = (x0 + x5) | 0
      x15 = ((x15 ^ x0) << 16) | ((x15 ^ x0) >>> 16)
      x10 = (x10 + x15) | 0
      x5 = ((x5 ^ x10) << 12) | ((x5 ^ x10) >>> 20)
      x0 = (x0 + x5) | 0
      x15 = ((x15 ^ x0) << 8) | ((x15 ^ x0) >>> 24)
      x10 = (x10 + x15) | 0
      x5 = ((x5 ^ x10) << 7) | ((x5 ^ x10) >>> 25)
      x1 = (x1 + x6) | 0
      x12 = ((x12 ^ x1) << 16) | ((x12 ^ x1) >>> 16)
      x11 = (x11 + x12) | 0
      x6 = ((x6 ^ x11) << 12) | ((x6 ^ x11) >>> 20)
      x1 = (x1 + x6) | 0
      x12 = ((x12 ^ x1) << 8) | ((x12 ^ x1) >>> 24)
      x11 = (x11 + x12) | 0
      x6 = ((x6 ^ x11) << 7) | ((x6 ^ x11) >>> 25)
      x2 = (x2 + x7) | 0
      x13 = ((x13 ^ x2) << 16) | ((x13 ^ x2) >>> 16)
      x8 = (x8 + x13) | 0
      x7 = ((x7 ^ x8) << 12) | ((x7 ^ x8) >>> 20)
      x2 = (x2 + x7) | 0
      x13 = ((x13 ^ x2) << 8) | ((x13 ^ x2) >>> 24)
      x8 = (x8 + x13) | 0
      x7 = ((x7 ^ x8) << 7) | ((x7 ^ x8) >>> 25)
      x3 = (x3 + x4) | 0
      x14 = ((x14 ^ x3) << 16) | ((x14 ^ x3) >>> 16)
      x9 = (x9 + x14) | 0
      x4 = ((x4 ^ x9) << 12) | ((x4 ^ x9) >>> 20)
      x3 = (x3 + x4) | 0
      x14 = ((x14 ^ x3) << 8) | ((x14 ^ x3) >>> 24)
      x9 = (x9 + x14) | 0
      x4 = ((x4 ^ x9) << 7) | ((x4 ^ x9) >>> 25)
    }
    to[at] = x0 + (input[0] ?? 0)
    to[at + 1] = x1 + (input[1] ?? 0)
    to[at + 2] = x2 + (input[2] ?? 0)
    to[at + 3] = x3 + (input[3] ?? 0)
    to[at + 4] = x4 + (input[4] ?? 0)
    to[at + 5] = x5 + (input[5] ?? 0)
    to[at + 6] = x6 + (input[6] ?? 0)
    to[at + 7] = x7 + (input[7] ?? 0)
    to[at + 8] = x8 + (input[8] ?? 0)
    to[at + 9] = x9 + (input[9] ?? 0)
    to[at + 10] = x10 + (input[10] ?? 0)
    to[at + 11] = x11 + (input[11] ?? 0)
    to[at + 12] = x12 + (input[12] ?? 0)
    to[at + 13] = x13 + (input[13] ?? 0)
    to[at + 14] = x14 + (input[14] ?? 0)
    to[at + 15] = x15 + (input[15] ?? 0)
  }
}
