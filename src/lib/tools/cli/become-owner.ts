/**
 * Makes a command that root has started in another user's state folder or store, as with `sudo -E`,
 * continue as that user. Its processes, stores and logs would otherwise belong to root, and lock the
 * owner out.
 */
import { accessSync, constants } from 'node:fs'
import { type UserInfo, userInfo } from 'node:os'
import { join } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { findOtherOwner, isRoot } from '../../system/file-owner.js'
import { packageFolder } from '../../system/package-folder.js'
import { printNote } from './terminal-output.js'

/** Node's types lack this method. */
type ProcessWithGroups = typeof process & { initgroups(user: string, group: number): void }

/**
 * Becomes the owner of the folder `data`, or of its nearest parent if it is missing. Data that belongs to
 * root therefore stays root's. Throws `BAD_INPUT` if that is not permitted, or the owner cannot run musig.
 */
export function becomeOwnerOf(data: string): void {
  const owner = isRoot() ? findOtherOwner(data) : undefined
  if (!owner) return
  const { folder } = owner
  try {
    // The user may be able to read an input or a certificate only as the member of a group.
    const account = accountOf(owner.uid)
    if (account) (process as ProcessWithGroups).initgroups(account.username, account.gid)
    else process.setgroups?.([])
    process.setgid?.(account?.gid ?? owner.gid)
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

/** Returns undefined for a user who is only a number, as in many containers. */
function accountOf(uid: number): UserInfo<string> | undefined {
  // Node looks up only the effective user.
  process.seteuid?.(uid)
  try {
    return userInfo()
  } catch {
    return undefined
  } finally {
    process.seteuid?.(0)
  }
}
