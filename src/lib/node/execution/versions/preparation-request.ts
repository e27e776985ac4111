/**
 * The file in a node's store that names the upgrade to prepare. Only those who can install code can write it. An API
 * route would let every other operator occupy this node's disk, or end its preparation.
 */
import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { readLimitedSync } from '../../../system/size-limited-read.js'
import { giveToOwnerOf } from '../machine-files.js'

/** An upgrade counts as abandoned this long after its file was last installed. */
export const PREPARATION_DAYS = 7
const DAY_MS = 86_400_000
const MAX_REQUEST_BYTES = 128

export interface PreparationRequest {
  /** The digest of an installed file. */
  file: string
  atMs: number
}

/** Replaces any earlier request. Throws `STORE_FAILED`. */
export async function requestPreparation(store: string, digest: string): Promise<void> {
  const temporary = `${pathIn(store)}.${randomBytes(6).toString('hex')}`
  try {
    await writeFile(temporary, `${digest}\n`, { mode: 0o600, flag: 'wx', flush: true })
    await giveToOwnerOf(store, [temporary])
    await rename(temporary, pathIn(store))
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => undefined)
    throw new MusigError('STORE_FAILED', `cannot write ${pathIn(store)}: ${reasonOf(error)}`, { cause: error })
  }
}

export function withdrawPreparation(store: string): Promise<void> {
  return rm(pathIn(store), { force: true })
}

/** Returns undefined if the request is missing, damaged or expired. */
export function readPreparationRequest(store: string): PreparationRequest | undefined {
  try {
    const atMs = statSync(pathIn(store), { throwIfNoEntry: false })?.mtimeMs
    if (atMs === undefined || Math.abs(Date.now() - atMs) > PREPARATION_DAYS * DAY_MS) return undefined
    const file = readLimitedSync(pathIn(store), MAX_REQUEST_BYTES).toString('latin1').trim()
    return /^sha256:[0-9a-f]{64}$/.test(file) ? { file, atMs } : undefined
  } catch {
    return undefined
  }
}

function pathIn(store: string): string {
  return join(store, 'next-machine')
}
