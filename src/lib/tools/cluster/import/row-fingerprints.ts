/**
 * Identifies a row of an import by what it asks for. The format of its file, the order of its fields, its keys and its
 * sender do not count, because users change those when they correct an import.
 *
 * A state machine may act on the keys, however. A fingerprint therefore ends in a *key mask*, in which each key that the
 * row lists sets a few bits. It never makes a row new, but can show that an equal row may be another one.
 */
import { hash } from 'node:crypto'
import { closeSync, openSync, readSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { fromUtf8, toHex } from '../../../base/bytes.js'
import { canonicalJson } from '../../../base/canonical-json.js'
import { findChangedNumber } from '../../../base/detect-ambiguous-json.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'

/** With 96 bits, two of a billion different rows count as equal with a chance of less than 10^-11. */
const ROW_DIGITS = 24
const NO_KEYS = '00000000'
export const FINGERPRINT_BYTES = 16
export const FINGERPRINT_WORDS = FINGERPRINT_BYTES / 4
const FINGERPRINT_DIGITS = 2 * FINGERPRINT_BYTES
const CHUNK_ROWS = 16_384

/** Hex digits. */
export type Fingerprint = string

/** Reads a list of fingerprints from its start, in chunks. A chunk is valid until the next one is read. */
export type Fingerprints = () => Iterable<Uint32Array>

export type Fingerprinter = (item: TransactionLine) => Fingerprint

/** The keys of a table are those of `--deps`, which its rows do not list. */
export function fingerprinterFor(machine: string, isTable: boolean): Fingerprinter {
  const isAppend = parseMachineName(machine).machine === 'append'
  const isFile = isMachineFile(machine)
  return ({ content: { deps, payload }, json, findsDeps }) => {
    // In these rows, the keys are all that says where the row goes.
    const keys = isAppend || payload.length === 0 ? deps : []
    // The parser has already written a payload that was given as JSON in its canonical form.
    const given = json as { op?: unknown; payload?: unknown }
    const isCanonical = given.op === undefined && typeof given.payload === 'object' && isFile
    const text = fromUtf8(payload)
    const content = text === undefined ? `#${toHex(payload)}` : `=${isCanonical ? text : canonicalText(text)}`
    // Some programs decompose accented letters when they save a file.
    const row = hash('sha256', JSON.stringify(keys) + content.normalize()).slice(0, ROW_DIGITS)
    return row + (isFile && !isTable && !findsDeps ? keyMaskOf(deps) : NO_KEYS)
  }
}

function keyMaskOf(keys: readonly string[]): string {
  let mask = 0
  for (const key of keys) {
    const checksum = crc32(key)
    for (let shift = 0; shift < 30; shift += 5) mask |= 1 << ((checksum >>> shift) & 31)
  }
  return (mask >>> 0).toString(16).padStart(NO_KEYS.length, '0')
}

export function withoutKeyMask(fingerprint: Fingerprint): string {
  return fingerprint.slice(0, ROW_DIGITS)
}

export function listsKeys(fingerprint: Fingerprint): boolean {
  return !fingerprint.endsWith(NO_KEYS)
}

function canonicalText(text: string): string {
  // Parsing would make two long numbers equal that differ only in their last digits.
  if (!/^\s*[{[]/.test(text) || findChangedNumber(text) !== undefined) return text
  try {
    return canonicalJson(JSON.parse(text))
  } catch {
    return text
  }
}

/** Returns the digest of the first rows of an input, given that of the rows before the last one. */
export function extendDigest(before: string, fingerprint: Fingerprint): string {
  return digestOf(before + withoutKeyMask(fingerprint))
}

/** Like `extendDigest`, but for the keys that the rows list. */
export function extendKeysDigest(before: string, { content }: TransactionLine, fingerprint: Fingerprint): string {
  return listsKeys(fingerprint) ? digestOf(before + JSON.stringify(content.deps)) : before
}

function digestOf(text: string): string {
  return hash('sha256', text).slice(0, FINGERPRINT_DIGITS)
}

export function bytesOf(fingerprints: readonly Fingerprint[]): Buffer {
  return Buffer.from(fingerprints.join(''), 'hex')
}

export function wordsOf(fingerprints: readonly Fingerprint[]): Uint32Array {
  return new Uint32Array(Uint8Array.from(bytesOf(fingerprints)).buffer)
}

/** `keeps` gets the number of rows before each one. */
export function filterRows(rows: Fingerprints, keeps: (turn: number) => boolean): Fingerprints {
  return function* () {
    let start = 0
    for (const chunk of rows()) {
      yield chunk.filter((_, at) => keeps(start + Math.floor(at / FINGERPRINT_WORDS)))
      start += chunk.length / FINGERPRINT_WORDS
    }
  }
}

/** Reads the first `count` fingerprints of an open file. */
export function* readFingerprints(descriptor: number, count: number): Generator<Uint32Array> {
  const chunk = new Uint32Array(Math.min(count, CHUNK_ROWS) * FINGERPRINT_WORDS)
  for (let row = 0; row < count; row += CHUNK_ROWS) {
    const words = chunk.subarray(0, Math.min(count - row, CHUNK_ROWS) * FINGERPRINT_WORDS)
    if (readSync(descriptor, words, 0, words.byteLength, row * FINGERPRINT_BYTES) < words.byteLength)
      throw new RangeError('it is cut off')
    yield words
  }
}

/** Like `readFingerprints`. Throws `BAD_INPUT`. */
export function* readFingerprintFile(path: string, count: number): Generator<Uint32Array> {
  if (count === 0) return
  let descriptor: number | undefined
  try {
    descriptor = openSync(path, 'r')
    yield* readFingerprints(descriptor, count)
  } catch (error) {
    throw unreadableRecord(path, error)
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}

export function unreadableRecord(path: string, cause: unknown): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `cannot read ${path}, which records an import: ${reasonOf(cause)}; restore it, or remove the folder “imports” to forget all earlier imports`,
    { cause },
  )
}
