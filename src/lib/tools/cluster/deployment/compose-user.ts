/** Chooses the user of Compose services, who must own the files that are mounted into them. */
import { lchown, readdir } from 'node:fs/promises'
import { join } from 'node:path'

/** The user and group of the image. */
const NOBODY = 65_534
/** The folders from which files are mounted. */
const MOUNTED = /^(config|keys|secrets|certificate|data)(\/|$)/

/** Returns `UID:GID`: the operator, unless that is root, as whom no container should run. */
export function composeUser(): string {
  const uid = process.getuid?.()
  return uid ? `${uid}:${process.getgid?.()}` : `${NOBODY}:${NOBODY}`
}

/** If root has written a draft, gives its mounted files to the services' user. */
export async function giveMountsTo(user: unknown, draft: string): Promise<void> {
  const [, uid, gid = uid] = /^(\d+)(?::(\d+))?$/.exec(String(user)) ?? []
  if (process.getuid?.() !== 0 || uid === undefined) return
  for (const path of await readdir(draft, { recursive: true }))
    if (MOUNTED.test(path)) await lchown(join(draft, path), Number(uid), Number(gid))
}
