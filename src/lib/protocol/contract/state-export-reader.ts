/**
 * Reads a state export from a file or a response, and checks its format and checksum. The input may
 * come from a Byzantine node. The checksum covers each line as the encoder writes it, so it does
 * not depend on line endings, spaces or the text encoding.
 */
import { createHash } from 'node:crypto'
import { compareText, type Id, shorten, toHex } from '../../base/bytes.js'
import { fromJson, object, quoted, rejectValue, text } from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { findExcessiveNesting, MAX_DOCUMENT_DEPTH, parseJson } from '../../base/json-depth.js'
import { type Line, readLines } from '../../base/text-decoding.js'
import { keyedBuiltIn } from '../machines/built-in-machines.js'
import { KeyedStateDigest, valueHash } from '../machines/keyed-state-digest.js'
import type { StoredEntry } from '../machines/keyed-state-machine.js'
import { isKeyedMachine, parseMachineName, sandboxOf } from '../machines/state-machine-versions.js'
import { exceedsBytes, isStorableKey, MAX_VALUE_BYTES, toStoredText } from '../machines/stored-values.js'
import { LIMITS } from '../model/protocol-limits.js'
import {
  BYTES_PER_LINE,
  ContentChecksum,
  EXPORT_FORMAT,
  EXPORT_LIMITS,
  type ExportedCode,
  type ExportedState,
  type ExportHeader,
  type ExportTrailer,
  headerCodecOf,
  trailerCodec,
} from './state-export.js'

const bytesLineCodec = object({ bytes: text(EXPORT_LIMITS.lineLength, 1) })
const ADVICE = 'copy the file again, or make a new export'

/** Functions that see parts of an export as it is read, and reject the export by throwing. */
export interface ExportListeners {
  onHeader?: (header: ExportHeader, code: ExportedCode | undefined) => void
  /** Called once the content has been verified. */
  onTrailer?: (trailer: ExportTrailer) => void
}

type Fields = Record<string, unknown>

/**
 * Reads the header of an export, and a snapshot if it has one. Entries are read as the caller
 * iterates over them, and are verified only once that iteration has ended without an error. `what`
 * names the input in errors. Throws `BAD_INPUT` or `BAD_ENCODING`, and `CHECK_FAILED` if entries
 * have another digest than the header states.
 */
export async function readExport(
  chunks: AsyncIterable<Uint8Array>,
  what: string,
  { onHeader, onTrailer }: ExportListeners = {},
): Promise<ExportedState> {
  const groups = readLines(chunks, what, EXPORT_LIMITS.headerLength)
  const first = await groups.next()
  const [line, ...others] = first.done ? [] : first.value
  const { content: type, code: encoded, ...header } = parseHeader(line, what)
  const code = encoded && decodeCode(encoded, header.machine, what)
  const start = { header, ...(code && { code }) }
  onHeader?.(header, code)
  async function* remaining() {
    yield others
    yield* groups
  }
  const checksum = new ContentChecksum()
  const digest = new KeyedStateDigest()
  const content = <T>(parse: (fields: Fields, path: string) => T) =>
    readContent(remaining(), what, parse, (trailer) => {
      checkTrailer(trailer, checksum.end(), what)
      if (type === 'entries') checkDigest(header.digest, toHex(digest.digest()), what)
      onTrailer?.(trailer)
    })
  if (type === 'entries') return { ...start, type, entries: content(entryParser(header.machine, checksum, digest)) }
  const parts: Uint8Array[] = []
  for await (const group of content(bytesParser(checksum))) parts.push(...group)
  const { buffer, byteOffset, length } = Buffer.concat(parts)
  return { ...start, type, snapshot: new Uint8Array(buffer, byteOffset, length) }
}

/** Reads only the header of an export, and returns its code. Throws like `readExport`. */
export async function readCodeOfExport(
  chunks: AsyncIterable<Uint8Array>,
  what: string,
): Promise<ExportedCode | undefined> {
  const first = await readLines(chunks, what, EXPORT_LIMITS.headerLength).next()
  const { code, machine } = parseHeader(first.done ? undefined : first.value[0], what)
  return code && decodeCode(code, machine, what)
}

function parseHeader(line: Line | undefined, what: string) {
  const { format, version, ...fields } = (line && objectIn(line)) ?? {}
  if (!line || format !== EXPORT_FORMAT.format || typeof version !== 'number')
    throw new MusigError(
      'BAD_INPUT',
      `${what} is not a state export: ${line ? `line ${line.number} is not the header of one` : 'it is empty'}; give a file as “musig state export” wrote it`,
    )
  if (version !== EXPORT_FORMAT.version)
    throw new MusigError(
      'BAD_INPUT',
      `${what} has version ${version} of the export format, but this release reads only version ${EXPORT_FORMAT.version}; upgrade musig`,
    )
  const path = `${what}, line ${line.number}: header`
  const header = fromJson(headerCodecOf(fields), fields, path)
  if (isKeyedMachine(header.machine) !== (header.content === 'entries'))
    rejectValue(path, `the content “${header.content}” does not fit the state machine ${header.machine}`)
  return header
}

function decodeCode(
  { kind, bytes }: { kind: ExportedCode['kind']; bytes: string },
  machine: string,
  what: string,
): ExportedCode {
  const content = Buffer.from(bytes, 'base64')
  if (`sha256:${createHash('sha256').update(content).digest('hex')}` !== parseMachineName(machine).machine)
    rejectValue(what, `the code in the header is not that of the state machine ${machine}; ${ADVICE}`)
  // No digest covers the kind, and a false one would make the backup unusable.
  if (kind === 'program' && sandboxOf(machine))
    rejectValue(what, `the header calls the code a program, but ${machine} runs in the sandbox; ${ADVICE}`)
  return { kind, content }
}

/** Returns the JSON object on a line, or undefined if the line holds anything else. */
function objectIn(line: Line): Fields | undefined {
  try {
    const value: unknown = parseJson(line.text)
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : undefined
  } catch {
    return undefined
  }
}

function whyNoObject(line: Line): string {
  return findExcessiveNesting(line.text, MAX_DOCUMENT_DEPTH) === undefined
    ? 'not a JSON object, so the export is cut off or damaged'
    : `more than ${MAX_DOCUMENT_DEPTH} levels of nesting`
}

/** Yields the parsed content lines in groups. Calls `end` if the trailer is the last line. */
async function* readContent<T>(
  groups: AsyncIterable<readonly Line[]>,
  what: string,
  parse: (fields: Fields, path: string) => T,
  end: (trailer: ExportTrailer) => void,
): AsyncGenerator<T[]> {
  let trailer: ExportTrailer | undefined
  for await (const lines of groups) {
    const items: T[] = []
    for (const line of lines) {
      const path = `${what}, line ${line.number}`
      if (line.text.length > EXPORT_LIMITS.lineLength)
        throw new MusigError('BAD_INPUT', `${path}, is longer than ${EXPORT_LIMITS.lineLength} characters`)
      if (trailer) rejectValue(path, `text follows the trailer; ${ADVICE}`)
      const fields = objectIn(line) ?? rejectValue(path, `${whyNoObject(line)}; ${ADVICE}`)
      if ('checksum' in fields) trailer = fromJson(trailerCodec, fields, `${path}: trailer`)
      else items.push(parse(fields, path))
    }
    if (items.length > 0) yield items
  }
  end(trailer ?? rejectValue(what, `the export is cut off, because it has no trailer; ${ADVICE}`))
}

function checkTrailer(stated: ExportTrailer, found: ExportTrailer, what: string): void {
  if (stated.lines !== found.lines)
    rejectValue(
      what,
      `the export has ${found.lines} lines of content, but its trailer counts ${stated.lines}; ${ADVICE}`,
    )
  if (stated.checksum !== found.checksum)
    rejectValue(what, `the export was changed or damaged, because its checksum does not match; ${ADVICE}`)
}

function checkDigest(stated: Id, found: Id, what: string): void {
  if (stated !== found)
    throw new MusigError(
      'CHECK_FAILED',
      `${what} states the digest ${stated}, but its entries have the digest ${found}; export from another node`,
    )
}

function entryParser(
  machine: string,
  checksum: ContentChecksum,
  digest: KeyedStateDigest,
): (fields: Fields, path: string) => StoredEntry {
  const builtIn = keyedBuiltIn(machine)
  let previous: string | undefined
  return (fields, path) => {
    const { key, value } = fields
    if (value === undefined || value === null || Object.keys(fields).length !== 2)
      rejectValue(path, 'an entry must have a “key”, a “value” that is not null, and no other field')
    if (!isStorableKey(key)) rejectValue(path, `${quoted(key)} is not a key of 1 to ${LIMITS.keyBytes} bytes in NFC`)
    if (previous !== undefined && compareText(previous, key) >= 0)
      rejectValue(path, `the key “${shorten(key)}” does not follow “${shorten(previous)}” in UTF-8 byte order`)
    previous = key
    const entry: StoredEntry = [key, storedText(value, path)]
    const problem = builtIn?.validateEntry?.(...entry)
    if (problem !== undefined) rejectValue(path, problem)
    checksum.addEntry(entry)
    digest.add(valueHash(...entry))
    return entry
  }
}

function storedText(value: unknown, path: string): string {
  let stored: string
  try {
    stored = toStoredText(value)
  } catch (error) {
    return rejectValue(path, reasonOf(error))
  }
  if (exceedsBytes(stored, MAX_VALUE_BYTES)) rejectValue(path, `the value has more than ${MAX_VALUE_BYTES} bytes`)
  return stored
}

function bytesParser(checksum: ContentChecksum): (fields: Fields, path: string) => Uint8Array {
  let total = 0
  return (fields, path) => {
    const base64 = fromJson(bytesLineCodec, fields, path).bytes
    const bytes = Buffer.from(base64, 'base64')
    if (bytes.toString('base64') !== base64) rejectValue(path, `“bytes” is not base64; ${ADVICE}`)
    if (bytes.length > BYTES_PER_LINE || total % BYTES_PER_LINE !== 0)
      rejectValue(path, `every line of a snapshot must hold ${BYTES_PER_LINE} bytes, and only the last may hold fewer`)
    total += bytes.length
    if (total > EXPORT_LIMITS.snapshotBytes)
      rejectValue(path, `the snapshot is larger than ${EXPORT_LIMITS.snapshotBytes} bytes`)
    checksum.addBytes(bytes)
    return bytes
  }
}
