/** Tells whether a path lies within a folder, whichever symbolic links lead to them. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'

/** Whether `path` is `folder` or lies below it. Neither has to exist. */
export function isInside(path: string, folder: string): boolean {
  return join(withoutLinks(resolve(path)), sep).startsWith(join(withoutLinks(resolve(folder)), sep))
}

function withoutLinks(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(withoutLinks(dirname(path)), basename(path))
}
