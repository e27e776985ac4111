/**
 * Marks a store as the first one of its key (protocol/loss.md, LOSS-27). An empty store cannot show
 * by itself whether it has replaced a lost one. The mark is a file inside the store's folder, so it
 * is lost with the store, and a starting signer never creates it.
 */

import { chmod, lchown, mkdir, readdir, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { existsSync } from '../../system/disk.js'
import { writePrivateFile } from '../../system/private-files.js'
import { storeError } from './store-errors.js'
import { makeFolder } from './store-folder.js'

/** The name of the empty file that marks a first store. */
export const FIRST_STORE_FILE = 'first-store'

/** Whether the store in a folder was created before its key had signed anything. */
export function isFirstStore(folder: string): boolean {
  return existsSync(join(folder, FIRST_STORE_FILE))
}

/**
 * Creates the store's folder for a key that has never signed. Throws `ALREADY_EXISTS` if the folder
 * holds anything but the mark, and `STORE_FAILED`.
 */
export async function createFirstStore(folder: string): Promise<void> {
  const [parent, mark] = [dirname(resolve(folder)), join(folder, FIRST_STORE_FILE)]
  try {
    // The signer's user must be able to pass through new parent folders, whatever root's umask is.
    const outermost = await mkdir(parent, { recursive: true, mode: 0o755 })
    for (let path = parent; outermost && path.startsWith(outermost); path = dirname(path)) await chmod(path, 0o755)
    const isNew = !existsSync(folder)
    await makeFolder(folder)
    if ((await readdir(folder)).some((name) => name !== FIRST_STORE_FILE))
      throw new MusigError(
        'ALREADY_EXISTS',
        `${folder} is not empty; a store can be initialized only before the first start of its key. If the signer has run and does not vote, start it once with --accept-lost-history`,
      )
    if (!isFirstStore(folder)) await writePrivateFile(mark, '')
    if (process.getuid?.() !== 0) return
    const { uid, gid } = await stat(isNew ? parent : folder)
    for (const path of [mark, folder]) await lchown(path, uid, gid)
  } catch (error) {
    throw error instanceof MusigError ? error : storeError(`the store's folder ${folder} cannot be created`, error)
  }
}
