/** Reads the file of an epoch, or a base, from a stranger. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { fromCbor } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { decodeHeader, type FileKind, LENGTH_BYTES } from '../../node/replica/history/epoch-file.js'
import { decodeFrames, type Frames, MAX_FRAME_BYTES } from '../../node/replica/history/frame-reader.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { type Transaction, transactionCodec } from '../../protocol/model/transaction.js'
import { decodeAt, Inconclusive, Refusal, unreadable } from './refusal.js'

const HEADER_START = '{"format":"musig-history'

export interface EpochFile {
  epoch: number
  file: string
}

export interface EpochContent {
  /** The reconfiguration with which the file claims to end. */
  reconfiguration: Transaction
  /** The frames of the messages. */
  frames: Frames
}

/** Opens a file for the duration of `use`. Reading throws a `Refusal`. */
export function withEpochFile<T>(
  place: EpochFile,
  manifest: Manifest,
  use: (content: EpochContent) => T | Promise<T>,
): Promise<T> {
  return withFrames(place, 'epoch', manifest, async (frames) => {
    const { value } = await frames.next()
    if (!value) throw new Refusal(place, 'the file is cut off after its header')
    const reconfiguration = decodeAt(place, () => fromCbor(transactionCodec, value, MAX_FRAME_BYTES, 'reconfiguration'))
    return use({ reconfiguration, frames })
  })
}

/** Checks the header of a file, and gives `use` the frames after it. */
export async function withFrames<T>(
  place: EpochFile,
  kind: FileKind,
  { clusterId }: Manifest,
  use: (frames: Frames) => Promise<T>,
): Promise<T> {
  const frames = readFrames(place)
  try {
    const first = await frames.next()
    const header = decodeAt(place, () => decodeHeader(first.value, kind))
    if (header.clusterId !== clusterId)
      throw new Inconclusive(
        place,
        `the file belongs to the cluster ${header.clusterId}, and the manifest to ${clusterId}; check that you have the right folder and manifest`,
      )
    if (header.epoch !== place.epoch) throw new Refusal(place, `the file holds epoch ${header.epoch} instead`)
    return await use(frames)
  } finally {
    await frames.return(undefined)
  }
}

async function* readFrames(place: EpochFile): Frames {
  try {
    yield* decodeFrames(readChunks(place))
  } catch (error) {
    if (error instanceof Refusal) throw error
    throw error instanceof MusigError ? new Refusal(place, error.message) : unreadable(place, error)
  }
}

async function* readChunks(place: EpochFile): AsyncGenerator<Uint8Array, undefined> {
  // A pipe or a device may never end.
  if (!(await stat(place.file)).isFile()) throw new Error('it is not a regular file')
  let isFirst = true
  for await (const chunk of createReadStream(place.file)) {
    if (isFirst && chunk.indexOf(HEADER_START) === LENGTH_BYTES)
      throw new Inconclusive(
        place,
        'the file has been decompressed, as some downloads do; compress it again with gzip, under the same name',
      )
    isFirst = false
    yield chunk
  }
}
