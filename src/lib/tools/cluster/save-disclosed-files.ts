/** Saves the sealed files of a valid proof, for `musig verify proof --save`. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes, utf8Length } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { makeFolders } from '../../system/file-owner.js'
import { writePrivateFile } from '../../system/private-files.js'

/** A file system admits 255 bytes, including the digits before the name and the suffix of the temporary file. */
const MAX_NAME_BYTES = 200
const DIGITS = 12

/**
 * Saves a file whose name is safe in a path, and returns that path. The name begins with a part of the
 * digest, so that the value's owner cannot choose the name of a file that some program looks for. It never
 * replaces a file, but accepts an identical one, so that the command can be repeated.
 */
export async function saveDisclosedFile(
  folder: string,
  reference: string,
  { name, content }: { name: string; content: Uint8Array },
): Promise<string> {
  const characters = [...name]
  while (utf8Length(characters.join('')) > MAX_NAME_BYTES) characters.shift()
  const digest = reference.slice(reference.lastIndexOf('#') + 1)
  const path = join(folder, `${digest.slice(0, DIGITS)}-${characters.join('')}`)
  try {
    makeFolders(folder, 0o700)
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `cannot create the folder ${folder}: ${reasonOf(cause)}`, { cause })
  }
  const existing = await readFile(path).catch(() => undefined)
  if (!existing || !equalBytes(existing, content)) await writePrivateFile(path, once(content))
  return path
}

async function* once(content: Uint8Array): AsyncGenerator<Uint8Array> {
  yield content
}
