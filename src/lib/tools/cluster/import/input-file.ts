/** The input of an import, which is read several times and is never held in memory as a whole. */
import { randomBytes } from 'node:crypto'
import { type FileHandle, open, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MusigError, reasonOf } from '../../../base/errors.js'

const CHUNK_BYTES = 64 * 1024
/** A pipe cannot be read twice. Up to this many bytes of it stay in memory, and more in a temporary file. */
const MAX_BUFFERED_BYTES = 16 * 1024 * 1024
const MAX_PIPE_BYTES = 4 * 1024 ** 3

export interface InputFile {
  /** The name in messages. */
  name: string
  /** The real path of a regular file. A pipe has none. */
  path?: string | undefined
  /** Throws `BAD_INPUT` if the input cannot be read, or has changed since it was opened. */
  chunks(): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** Opens a file, or stdin for `-`. It stays readable if another file takes its name. Throws `BAD_INPUT`. */
export async function openInputFile(path: string): Promise<InputFile> {
  const name = path === '-' ? 'stdin' : path
  try {
    if (path === '-') return await copyPipe(process.stdin, name)
    const file = await open(path)
    if (!(await file.stat()).isFile()) return await copyPipe(file.createReadStream(), name)
    // A shell may pass a here-document as a file that has lost its name.
    return { ...(await inputOf(file, name)), path: await realpath(path).catch(() => undefined) }
  } catch (error) {
    throw unreadable(name, error)
  }
}

async function inputOf(file: FileHandle, name: string): Promise<InputFile> {
  const opened = await file.stat()
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      for (let position = 0; ; ) {
        const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position)
        const { size, mtimeMs } = await file.stat()
        if (size !== opened.size || mtimeMs !== opened.mtimeMs)
          throw new MusigError('BAD_INPUT', `${name} was changed during its import`)
        if (bytesRead === 0) return
        position += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
    } catch (error) {
      throw unreadable(name, error)
    }
  }
  return { name, chunks, close: () => file.close() }
}

async function copyPipe(pipe: AsyncIterable<Uint8Array | string>, name: string): Promise<InputFile> {
  const buffered: Uint8Array[] = []
  let file: FileHandle | undefined
  let length = 0
  try {
    for await (const chunk of pipe) {
      const bytes = Buffer.from(chunk)
      length += bytes.length
      if (length > MAX_PIPE_BYTES)
        throw new MusigError('BAD_INPUT', `${name} is larger than ${MAX_PIPE_BYTES} bytes; save it in a file first`)
      buffered.push(bytes)
      if (length <= MAX_BUFFERED_BYTES) continue
      file ??= await openTemporaryFile()
      await file.writeFile(Buffer.concat(buffered.splice(0)))
    }
  } catch (error) {
    await file?.close()
    throw error
  }
  if (file) return inputOf(file, name)
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield* buffered
  }
  return { name, chunks, close: async () => {} }
}

/** The file loses its name at once, so that a killed command leaves no copy of the data behind. */
export async function openTemporaryFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `musig-import-${randomBytes(8).toString('hex')}`)
  const file = await open(path, 'wx+', 0o600)
  await rm(path)
  return file
}

function unreadable(name: string, error: unknown): MusigError {
  if (error instanceof MusigError) return error
  return new MusigError('BAD_INPUT', `cannot read ${name}: ${reasonOf(error)}`, { cause: error })
}
