/** Reads the frames of an epoch's file or a base. It holds one frame in memory at a time. */
import { pipeline } from 'node:stream'
import { createGunzip, gunzipSync } from 'node:zlib'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { maxMessageBytes } from '../../../protocol/model/cluster-size-limits.js'
import { systemCode } from '../../../system/private-files.js'
import { LENGTH_BYTES } from './epoch-file.js'

/** The largest message that a peer accepts. */
export const MAX_FRAME_BYTES = maxMessageBytes(1)
const CHUNK_BYTES = 64 * 1024
const MAX_SMALL_FILE_BYTES = 2 * 1024 * 1024

export type Frames = AsyncGenerator<Uint8Array, undefined>

/** Throws `BAD_ENCODING` if the content is damaged, and passes on the errors of `chunks`. */
export async function* decodeFrames(chunks: AsyncGenerator<Uint8Array, undefined>): Frames {
  const length = Buffer.alloc(LENGTH_BYTES)
  let target: Uint8Array = length
  let filled = 0
  for await (const chunk of decompress(chunks))
    for (let at = 0; at < chunk.length; ) {
      const copied = chunk.copy(target, filled, at)
      at += copied
      filled = (filled + copied) % target.length
      if (filled > 0) continue
      if (target !== length) yield target
      target = target === length ? allocateFrame(length.readUInt32BE()) : length
    }
  if (filled > 0 || target !== length) throw new MusigError('BAD_ENCODING', 'the file is cut off inside a frame')
}

function allocateFrame(bytes: number): Uint8Array {
  if (bytes > 0 && bytes <= MAX_FRAME_BYTES) return new Uint8Array(bytes)
  throw new MusigError(
    'BAD_ENCODING',
    `the file is malformed: a frame has ${bytes} bytes instead of 1 to ${MAX_FRAME_BYTES}`,
  )
}

async function* decompress(chunks: AsyncGenerator<Uint8Array, undefined>): AsyncGenerator<Buffer> {
  try {
    const first = (await chunks.next()).value ?? new Uint8Array()
    const second = (await chunks.next()).value
    const whole = !second && decompressSmallFile(first)
    if (whole) return yield whole
    async function* allChunks(): AsyncGenerator<Uint8Array> {
      yield* second ? [first, second] : [first]
      yield* chunks
    }
    yield* pipeline(allChunks(), createGunzip({ chunkSize: CHUNK_BYTES }), () => {})
  } catch (error) {
    if (!systemCode(error)?.startsWith('Z_')) throw error
    throw new MusigError('BAD_ENCODING', `the file is damaged or cut off (${reasonOf(error)}); use another copy`)
  } finally {
    await chunks.return(undefined)
  }
}

/** A stream works in another thread, which a simulation's virtual time would not wait for. */
function decompressSmallFile(bytes: Uint8Array): Buffer | undefined {
  try {
    return gunzipSync(bytes, { maxOutputLength: MAX_SMALL_FILE_BYTES })
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}
