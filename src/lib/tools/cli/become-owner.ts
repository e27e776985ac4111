/**
 * Makes a command that root has started in another user's state folder or store, as with `sudo -E`,
 * continue as that user. Its processes, stores and logs would otherwise belong to root, and lock the
 * owner out.
 */
import { accessSync, constants, existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { isRoot, otherOwnerOf } from '../../system/file-owner.js'
import { packageFolder } from '../../system/package-folder.js'
import { printNote } from './terminal-output.js'

/**
 * Becomes the owner of the folder `data`, or of its nearest parent if it is missing. Data that belongs to
 * root therefore stays root's. Throws `BAD_INPUT` if that is not permitted, or the owner cannot run musig.
 */
export function becomeOwnerOf(data: string): void {
  if (!isRoot()) return
  let folder = resolve(data)
  while (!existsSync(folder)) folder = dirname(folder)
  const owner = otherOwnerOf(folder)
  if (!owner) return
  try {
    process.setgroups?.([])
    process.setgid?.(owner.gid)
    process.setuid?.(owner.uid)
    accessSync(join(packageFolder, 'package.json'), constants.R_OK)
    accessSync(process.execPath, constants.X_OK)
  } catch (error) {
    throw new MusigError(
      'BAD_INPUT',
      `${folder} belongs to user ${owner.uid}, as whom this command cannot run (${reasonOf(error)}); run it without sudo, or give a folder that belongs to root`,
      { cause: error },
    )
  }
  printNote(`Running as user ${owner.uid} instead of root, because ${folder} belongs to that user.`)
}
