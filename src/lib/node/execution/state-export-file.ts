/** Reads and writes state exports as files. */
import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { invariant, MusigError, reasonOf } from '../../base/errors.js'
import {
  type ExportedCode,
  type ExportedState,
  type ExportTrailer,
  encodeExport,
  type OpenState,
} from '../../protocol/contract/state-export.js'
import { type ExportListeners, readCodeOfExport, readExport } from '../../protocol/contract/state-export-reader.js'
import { systemCode, writePrivateFile } from '../../system/private-files.js'
import { readMachineCode } from './machine-code.js'

/** Receives the share of the file that has been read, from 0 to 1. */
type OnProgress = (share: number) => void

/** Opens an export. Throws `NOT_FOUND`, or the errors of `readExport`. */
export async function openExportFile(
  file: string,
  { onProgress, ...listeners }: ExportListeners & { onProgress?: OnProgress } = {},
): Promise<OpenState> {
  const chunks = chunksOf(file, onProgress)
  const close = async () => void (await chunks.return(undefined))
  try {
    return { ...(await readExport(chunks, file, listeners)), close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Returns the state machine file that an export contains, without reading the state. Throws like `openExportFile`. */
export function readExportedCode(file: string): Promise<ExportedCode | undefined> {
  const chunks = chunksOf(file)
  return readCodeOfExport(chunks, file).finally(() => chunks.return(undefined))
}

async function* chunksOf(file: string, onProgress?: OnProgress): AsyncGenerator<Uint8Array> {
  try {
    const stats = await stat(file)
    // An import reads its file more than once, which a pipe does not allow.
    if (!stats.isFile()) throw new Error('it is not a regular file')
    const stream = createReadStream(file)
    for await (const chunk of stream) {
      yield chunk
      onProgress?.(stream.bytesRead / stats.size)
    }
  } catch (error) {
    if (systemCode(error) === 'ENOENT') throw new MusigError('NOT_FOUND', `${file} does not exist`)
    throw new MusigError('BAD_INPUT', `cannot read ${file}: ${reasonOf(error)}`, { cause: error })
  }
}

/** Reads the file of the state machine `name` for an export, if there is one. Throws like `readMachineCode`. */
export async function codeForExport(name: string, file: string | undefined): Promise<ExportedCode | undefined> {
  if (file === undefined) return undefined
  const { kind } = await readMachineCode(name, file)
  return { kind, content: await readFile(file) }
}

/**
 * Writes an export with mode 0600. The file appears only once it is complete and durable. Throws
 * `ALREADY_EXISTS` unless `replace` is set, `BAD_INPUT`, or the error of the state's entries.
 */
export async function writeExportFile(file: string, state: ExportedState, replace = false): Promise<ExportTrailer> {
  let written: ExportTrailer | undefined
  const text = encodeExport(state, (trailer) => {
    written = trailer
  })
  await writePrivateFile(file, text, { replace })
  invariant(written, 'a complete export has a trailer')
  return written
}
