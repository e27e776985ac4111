/**
 * Lets root give what it creates in another user's folder to that user. After a command with `sudo`,
 * the user could otherwise neither read a private file there, nor empty a new folder.
 */
import {
  closeSync,
  constants,
  existsSync,
  lchownSync,
  mkdirSync,
  openSync,
  readdirSync,
  type Stats,
  statSync,
} from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'

export type Owner = Pick<Stats, 'uid' | 'gid'>

const WRITABLE_BY_ALL = 0o002

export function isRoot(): boolean {
  return process.geteuid?.() === 0
}

/**
 * Returns the user whose folder this is, if that is not root. A folder in which everybody may
 * write, such as /tmp, is nobody's own, and its owner must not receive the secrets in it.
 */
export function otherOwnerOf(folder: string): Owner | undefined {
  const status = statSync(folder)
  return status.uid === 0 || status.mode & WRITABLE_BY_ALL ? undefined : status
}

/** Gives a new file or folder to the owner of the folder that contains it. Does nothing unless root calls it. */
export function giveToOwnerOfFolder(path: string): void {
  if (!isRoot()) return
  try {
    withFixedFolder(dirname(resolve(path)), (folder) => {
      const owner = otherOwnerOf(folder)
      if (owner) lchownSync(join(folder, basename(resolve(path))), owner.uid, owner.gid)
    })
  } catch {
    // Some file systems have fixed owners, and root in a container may not be allowed to change one.
  }
}

/**
 * Calls `use` with a path that keeps naming this folder, where the system has such paths. The folder's owner could
 * otherwise put a link to /etc in its place between two steps, and receive a file there.
 */
function withFixedFolder(folder: string, use: (path: string) => void): void {
  const descriptor = openSync(folder, constants.O_RDONLY | constants.O_DIRECTORY)
  try {
    const fixed = `/proc/self/fd/${descriptor}`
    use(existsSync(fixed) ? fixed : folder)
  } finally {
    closeSync(descriptor)
  }
}

/** Like `otherOwnerOf`, for the nearest parent of a folder that is missing. */
export function findOtherOwner(path: string): (Owner & { folder: string }) | undefined {
  let folder = resolve(path)
  while (!existsSync(folder)) folder = dirname(folder)
  const owner = otherOwnerOf(folder)
  return owner && { uid: owner.uid, gid: owner.gid, folder }
}

/** Like `giveToOwnerOfFolder`, for a folder with all its content. Follows no symbolic links. */
export function giveAllToOwnerOfFolder(folder: string): void {
  giveToOwnerOfFolder(folder)
  if (!isRoot() || !otherOwnerOf(folder)) return
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const give = entry.isDirectory() ? giveAllToOwnerOfFolder : giveToOwnerOfFolder
    give(join(folder, entry.name))
  }
}

/** Creates a folder with its missing parents, and gives each new one to the owner of its parent. */
export function makeFolders(folder: string, mode = 0o777): void {
  const path = resolve(folder)
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory()) return
  // Node's recursive `mkdir` never returns in file systems that refuse new folders, such as /proc.
  if (dirname(path) !== path) makeFolders(dirname(path), mode)
  try {
    mkdirSync(path, { mode })
    giveToOwnerOfFolder(path)
  } catch (error) {
    // Another command may have just created the folder.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) throw error
  }
}
