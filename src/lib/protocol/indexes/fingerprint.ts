/**
 * A keyed hash for tables whose keys clients choose: the HalfSipHash-1-3 construction over a text's
 * UTF-16 code units. Without the secret, a client cannot find texts with the same fingerprint.
 */

const FINAL_ROUNDS = 3

/** Returns a 32-bit fingerprint. `secret` holds two random numbers. */
export function fingerprintOf(text: string, secret: Uint32Array): number {
  let v0 = (secret[0] ?? 0) | 0
  let v1 = (secret[1] ?? 0) | 0
  let v2 = v0 ^ 0x6c796765
  let v3 = v1 ^ 0x74656462
  // The last word holds the length in bytes and, if the length is odd, the last code unit.
  const last = text.length >>> 1
  for (let i = 0; i <= last + FINAL_ROUNDS; i++) {
    let word = 0
    if (i < last) word = text.charCodeAt(2 * i) | (text.charCodeAt(2 * i + 1) << 16)
    else if (i === last) word = (text.length << 25) | (text.length % 2 === 1 ? text.charCodeAt(2 * i) : 0)
    else if (i === last + 1) v2 ^= 0xff
    v3 ^= word
    v0 = (v0 + v1) | 0
    v1 = rotateLeft(v1, 5) ^ v0
    v0 = rotateLeft(v0, 16)
    v2 = (v2 + v3) | 0
    v3 = rotateLeft(v3, 8) ^ v2
    v0 = (v0 + v3) | 0
    v3 = rotateLeft(v3, 7) ^ v0
    v2 = (v2 + v1) | 0
    v1 = rotateLeft(v1, 13) ^ v2
    v2 = rotateLeft(v2, 16)
    v0 ^= word
  }
  return (v1 ^ v3) >>> 0
}

function rotateLeft(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits))
}
