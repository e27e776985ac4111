/** Reads the file of an epoch from a stranger. It holds one frame in memory at a time. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { fromCbor } from '../base/codec.js'
import { reasonOf } from '../base/errors.js'
import { maxMessageBytes } from '../core/model/cluster-size-limits.js'
import type { Manifest } from '../core/model/manifest.js'
import { type Transaction, transactionCodec } from '../core/model/transaction.js'
import { decodeHeader, LENGTH_BYTES } from '../replica/history/epoch-file.js'
import { decodeAt, Refusal } from './refusal.js'

/** The largest message that a peer accepts. */
const MAX_FRAME_BYTES = maxMessageBytes(1)
const CHUNK_BYTES = 64 * 1024

export interface EpochFile {
  epoch: number
  file: string
}

export interface EpochContent {
  /** The reconfiguration with which the file claims to end. */
  reconfiguration: Transaction
  /** The frames of the messages. */
  frames: AsyncGenerator<Uint8Array, undefined>
}

/** Opens a file for the duration of `use`. Reading throws a `Refusal`. */
export async function withEpochFile<T>(
  place: EpochFile,
  { clusterId }: Manifest,
  use: (content: EpochContent) => T | Promise<T>,
): Promise<T> {
  const frames = readFrames(place)
  try {
    const first = await frames.next()
    const header = decodeAt(place, () => decodeHeader(first.value))
    if (header.clusterId !== clusterId)
      throw new Refusal(place, `the file belongs to the cluster ${header.clusterId}, and the manifest to ${clusterId}`)
    if (header.epoch !== place.epoch) throw new Refusal(place, `the file holds epoch ${header.epoch} instead`)
    const { value } = await frames.next()
    if (!value) throw new Refusal(place, 'the file is cut off after its header')
    const reconfiguration = decodeAt(place, () => fromCbor(transactionCodec, value, MAX_FRAME_BYTES, 'reconfiguration'))
    return await use({ reconfiguration, frames })
  } finally {
    await frames.return(undefined)
  }
}

export async function* readFrames(place: EpochFile): AsyncGenerator<Uint8Array, undefined> {
  const length = Buffer.alloc(LENGTH_BYTES)
  let target: Uint8Array = length
  let filled = 0
  for await (const chunk of decompress(place))
    for (let at = 0; at < chunk.length; ) {
      const copied = chunk.copy(target, filled, at)
      at += copied
      filled = (filled + copied) % target.length
      if (filled > 0) continue
      if (target !== length) yield target
      target = target === length ? allocateFrame(place, length.readUInt32BE()) : length
    }
  if (filled > 0 || target !== length) throw new Refusal(place, 'the file is cut off inside a frame')
}

function allocateFrame(place: EpochFile, bytes: number): Uint8Array {
  if (bytes > 0 && bytes <= MAX_FRAME_BYTES) return new Uint8Array(bytes)
  throw new Refusal(place, `the file is malformed: a frame has ${bytes} bytes instead of 1 to ${MAX_FRAME_BYTES}`)
}

async function* decompress(place: EpochFile): AsyncGenerator<Buffer> {
  try {
    // A pipe or a device may never end.
    if (!(await stat(place.file)).isFile()) throw new Error('it is not a regular file')
    yield* pipeline(createReadStream(place.file), createGunzip({ chunkSize: CHUNK_BYTES }), () => {})
  } catch (error) {
    throw new Refusal(place, `the file is damaged, cut off or unreadable (${reasonOf(error)}); use another copy`)
  }
}
