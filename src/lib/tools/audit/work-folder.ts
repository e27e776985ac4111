/** The folder in which the verifier keeps the store of its peer. */
import { existsSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { utf8 } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { sha256Id } from '../../base/hash.js'
import { formatFullHead, type HistoryHead } from '../../node/replica/history/history-head.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { giveAllToOwnerOfFolder, makeFolders } from '../../system/file-owner.js'
import { makeTemporaryFolder } from '../../system/temporary-folder.js'

const STORE_PREFIX = 'verifier-'

/** Runs `work` with the path of the cluster's store, which is temporary if no folder is given. */
export async function withStore<T>(
  folder: string | undefined,
  { clusterId }: Manifest,
  from: HistoryHead | undefined,
  work: (store: string) => Promise<T>,
): Promise<T> {
  // A store follows from its starting head, so it must never serve a run with another one.
  const start = from ? `-${sha256Id(utf8(String(formatFullHead(from))))}` : ''
  if (folder !== undefined) {
    const kept = await makeStore(folder, STORE_PREFIX + clusterId.slice(0, 16) + start)
    return work(kept).finally(() => existsSync(kept) && giveAllToOwnerOfFolder(kept))
  }
  const store = makeTemporaryFolder('musig-history-')
  return work(store).finally(() => rm(store, { recursive: true, force: true }))
}

/**
 * The verifier believes its store. A folder with other content could be the history itself, into
 * which its sender has put a prepared store.
 */
async function makeStore(folder: string, name: string): Promise<string> {
  try {
    makeFolders(folder, 0o700)
    const other = (await readdir(folder)).find(
      (found) => !found.startsWith(STORE_PREFIX) && !/^\.|^lost\+found$/.test(found),
    )
    if (other !== undefined) throw new Error(`it contains ${other}`)
    makeFolders(join(folder, name), 0o700)
    return resolve(folder, name)
  } catch (error) {
    throw new MusigError(
      'BAD_INPUT',
      `${folder} cannot be the work folder: ${reasonOf(error)}; give a new folder, or that of your earlier run`,
    )
  }
}
