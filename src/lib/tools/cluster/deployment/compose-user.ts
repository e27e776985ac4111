/** Chooses the user of Compose services, who must own the files that are mounted into them. */

import { lchown, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { giveAllToOwnerOfFolder, isRoot, otherOwnerOf } from '../../../system/file-owner.js'

/** The user and group of the image. */
const NOBODY = 65_534
/** The folders from which files are mounted. */
const MOUNTED = /^(config|keys|secrets|certificate|data)(\/|$)/

/**
 * Returns `UID:GID`: the operator. No container should run as root, so root chooses the user in whose
 * folder it writes the draft, or else the image's.
 */
export function composeUser(draft: string): string {
  const owner = isRoot() ? otherOwnerOf(draft) : undefined
  if (owner) return `${owner.uid}:${owner.gid}`
  const uid = process.getuid?.()
  return uid ? `${uid}:${process.getgid?.()}` : `${NOBODY}:${NOBODY}`
}

/** If root has written a draft, gives its mounted files to the services' user. */
export async function giveMountsTo(user: unknown, draft: string): Promise<void> {
  const [, uid, gid = uid] = /^(\d+)(?::(\d+))?$/.exec(String(user)) ?? []
  if (process.getuid?.() !== 0 || uid === undefined) return
  // That user can change the draft meanwhile, so its paths may lead anywhere.
  if (otherOwnerOf(draft)?.uid === Number(uid)) return giveAllToOwnerOfFolder(draft)
  for (const path of await readdir(draft, { recursive: true }))
    if (MOUNTED.test(path)) await lchown(join(draft, path), Number(uid), Number(gid))
}
