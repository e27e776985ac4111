/** The format of the file that holds one epoch (protocol/histories.md, *An epoch's file*). */
import { gzipSync } from 'node:zlib'
import type { Id } from '../../../base/bytes.js'
import { fromJson, id, object, quoted } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { epochCodec } from '../../../protocol/model/signed-statement-digests.js'

const FORMATS = { epoch: 'musig-history', base: 'musig-history-base' } as const
const VERSION = 1
const headerCodec = object({ clusterId: id, epoch: epochCodec })

export const LENGTH_BYTES = 4
const MAX_HEADER_BYTES = 1024
/** Compressing this much takes about a millisecond, for which the node cannot vote. */
const MEMBER_BYTES = 64 * 1024
const COMPRESSION_LEVEL = 3

/** A base has the same header and framing as the file of an epoch. */
export type FileKind = keyof typeof FORMATS

export interface EpochHeader {
  clusterId: Id
  epoch: number
}

export function describeEpochs(first: number, last: number): string {
  return first === last ? `epoch ${first}` : `the epochs ${first} to ${last}`
}

/** Spells an epoch so that file names sort by it. */
export function padEpoch(epoch: number): string {
  return String(epoch).padStart(10, '0')
}

export function epochFileName(epoch: number): string {
  return `${padEpoch(epoch)}.epoch.gz`
}

/** Returns undefined for the name of any other file. */
export function epochInFileName(name: string): number | undefined {
  return /^\d{10}\.epoch\.gz$/.test(name) ? Number.parseInt(name, 10) : undefined
}

/** Yields a file in pieces, each a gzip member. It takes the frames only as it needs them. */
export function* encodeEpochFile(
  header: EpochHeader,
  frames: Iterable<Uint8Array>,
  kind: FileKind = 'epoch',
): Generator<Uint8Array> {
  yield* encodeFrames([Buffer.from(JSON.stringify({ format: FORMATS[kind], version: VERSION, ...header }))])
  yield* encodeFrames(frames)
}

/** Yields further pieces of a file. */
export function* encodeFrames(frames: Iterable<Uint8Array>): Generator<Uint8Array> {
  const compress = (bytes: Uint8Array): Uint8Array => gzipSync(bytes, { level: COMPRESSION_LEVEL })
  const member = new Uint8Array(MEMBER_BYTES)
  let used = 0
  for (const frame of frames)
    for (let rest of withLength(frame))
      while (rest.length > 0) {
        const part = rest.subarray(0, MEMBER_BYTES - used)
        member.set(part, used)
        used = (used + part.length) % MEMBER_BYTES
        rest = rest.subarray(part.length)
        if (used === 0) yield compress(member)
      }
  if (used > 0) yield compress(member.subarray(0, used))
}

function withLength(frame: Uint8Array): Uint8Array[] {
  const length = Buffer.alloc(LENGTH_BYTES)
  length.writeUInt32BE(frame.length)
  return [length, frame]
}

/** Decodes the first frame. Throws `BAD_ENCODING` or `UNSUPPORTED`. */
export function decodeHeader(frame: Uint8Array | undefined, kind: FileKind): EpochHeader {
  const { format, version, ...fields } = parseObject(frame)
  if (format !== FORMATS[kind])
    throw new MusigError('BAD_ENCODING', `it is not ${kind === 'base' ? 'a base' : 'the file of an epoch'}`)
  if (version !== VERSION)
    throw new MusigError(
      'UNSUPPORTED',
      `it has version ${quoted(version)} of the format, and this release reads version ${VERSION}; upgrade musig`,
    )
  return fromJson(headerCodec, fields, 'its header')
}

function parseObject(frame: Uint8Array = new Uint8Array()): Record<string, unknown> {
  try {
    return frame.length > MAX_HEADER_BYTES ? {} : Object(JSON.parse(Buffer.from(frame).toString('latin1')))
  } catch {
    return {}
  }
}
