/** Reads the input of commands from a file, or from stdin for `-`, up to a limit. */
import { createReadStream } from 'node:fs'
import { MusigError, reasonOf } from '../../base/errors.js'
import { readJsonText, readText } from '../../base/text-decoding.js'

const MAX_INPUT_BYTES = 64 * 1024 * 1024

/**
 * Reads a file, or stdin for `-`. Throws `BAD_INPUT` if the input cannot be read or is larger than
 * `maxBytes`.
 */
export async function readInput(file: string, maxBytes = MAX_INPUT_BYTES): Promise<Uint8Array> {
  if (file === '-' && process.stdin.readableEnded)
    throw new MusigError('BAD_INPUT', 'only one “-” can be read from stdin; give a file for the other')
  const chunks: Buffer[] = []
  let length = 0
  try {
    for await (const chunk of file === '-' ? process.stdin : createReadStream(file)) {
      const bytes = Buffer.from(chunk)
      length += bytes.length
      if (length > maxBytes) throw new MusigError('BAD_INPUT', `${nameOf(file)} is larger than ${maxBytes} bytes`)
      chunks.push(bytes)
    }
  } catch (error) {
    if (error instanceof MusigError) throw error
    throw new MusigError('BAD_INPUT', `cannot read ${nameOf(file)}: ${reasonOf(error)}`, { cause: error })
  }
  return Buffer.concat(chunks)
}

/**
 * Reads text from a file or stdin. Throws `BAD_INPUT` if the input is unreadable or not valid text.
 */
export async function readTextInput(file: string, maxBytes?: number): Promise<string> {
  return readText(await readInput(file, maxBytes), nameOf(file))
}

/**
 * Reads a JSON document from a file or stdin. Throws `BAD_INPUT` if the input is unreadable or not
 * valid JSON.
 */
export async function readJsonInput(file: string): Promise<unknown> {
  return readJsonText(await readTextInput(file), nameOf(file))
}

/** The name of an input in messages. */
export function nameOf(file: string): string {
  return file === '-' ? 'stdin' : file
}
