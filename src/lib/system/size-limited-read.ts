/**
 * Reads whole files up to a size limit. The limit applies to the bytes that are read, so it also
 * holds for pipes, devices and growing files, whose size is not known in advance.
 */

import { createReadStream } from 'node:fs'
import { diskOf } from './disk.js'

/** The default size limit for a file, in bytes. */
export const MAX_FILE_BYTES = 64 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/** Reads a whole file. Throws system errors, with the code `EFBIG` if the file is too large. */
export async function readLimited(path: string, maxBytes = MAX_FILE_BYTES): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of createReadStream(path)) {
    length += chunk.length
    if (length > maxBytes) throw tooLarge(maxBytes)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** The blocking form of `readLimited`. */
export function readLimitedSync(path: string, maxBytes = MAX_FILE_BYTES): Buffer {
  const { closeSync, openSync, readSync } = diskOf(path).fs
  const descriptor = openSync(path, 'r')
  try {
    const chunks: Buffer[] = []
    const buffer = Buffer.alloc(CHUNK_BYTES)
    let length = 0
    for (let read = readSync(descriptor, buffer); read > 0; read = readSync(descriptor, buffer)) {
      length += read
      if (length > maxBytes) throw tooLarge(maxBytes)
      chunks.push(Buffer.from(buffer.subarray(0, read)))
    }
    return Buffer.concat(chunks)
  } finally {
    closeSync(descriptor)
  }
}

function tooLarge(maxBytes: number): Error {
  return Object.assign(new Error(`it is larger than ${maxBytes} bytes`), { code: 'EFBIG' })
}
