/**
 * Reads the file with which an operator accepts a loss of records without changing the signer's
 * command line, which all pods of a StatefulSet share. The file is inside the store's folder, so
 * that it cannot outlive that store and accept its loss too.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { readText } from '../../base/text-decoding.js'
import { existsSync } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { readPrivateBytes } from '../../system/private-files.js'
import { storeError } from '../storage/store-errors.js'

const FILE = 'accept-lost-history'
const FORK_RISK = 'accept-fork-risk'

/** What the file accepts, or undefined if there is none. Throws `BAD_INPUT` for other content. */
export async function readLossAcceptance(store: string): Promise<{ acceptsForkRisk: boolean } | undefined> {
  const path = join(store, FILE)
  if (!existsSync(path)) return undefined
  const text = readText(await readPrivateBytes(path, { loose: true }), path).trim()
  if (text !== '' && text !== FORK_RISK)
    throw new MusigError('BAD_INPUT', `${path} holds “${excerpt(text)}”; leave it empty, or write ${FORK_RISK} in it`)
  return { acceptsForkRisk: text === FORK_RISK }
}

/**
 * Removes the file. Call this only once the loss is among the signer's durable records. Otherwise a
 * signer that has also lost its rollback-protection file, and crashes in between, would take its
 * empty store for a new one and vote. Throws `STORE_FAILED`.
 */
export async function removeLossAcceptance(store: string): Promise<void> {
  const path = join(store, FILE)
  try {
    await rm(path, { force: true })
    await syncFolder(store)
  } catch (error) {
    throw storeError(`${path} is valid for one start, but cannot be removed`, error)
  }
}
