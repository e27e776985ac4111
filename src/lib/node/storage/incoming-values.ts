/**
 * The value store that state sync builds beside a node's own (protocol/peers.md, SNAP-20). A
 * confirmed one is named after its point, and replaces the node's values when the store is opened
 * with a base checkpoint of that point. Writing that checkpoint thus installs both at once.
 */

import { join } from 'node:path'
import { concat } from '../../base/bytes.js'
import { sha256Id } from '../../base/hash.js'
import { readdir, rename, rm } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import type { MachineState } from './checkpoint-files.js'
import { valuesPath } from './store-folder.js'

const INCOMING = 'incoming'

/** The folder that takes the place of the store's folder for the incoming value store. */
export function incomingPath(folder: string): string {
  return join(folder, INCOMING)
}

/** The same for values that the next start deletes, such as those used during a repair. */
export function standInPath(folder: string): string {
  return join(folder, `${INCOMING}-none`)
}

export function deleteIncomingValues(folder: string): Promise<void> {
  return deleteFolder(incomingPath(folder))
}

/** Durably sets the closed incoming value store aside for a base checkpoint with this state. */
export async function sealIncomingValues(folder: string, machine: MachineState): Promise<void> {
  const sealed = join(folder, sealedName(machine))
  await deleteFolder(sealed)
  await syncFolder(valuesPath(incomingPath(folder)))
  await rename(valuesPath(incomingPath(folder)), sealed)
  await syncFolder(folder)
}

/**
 * Moves the values of the base checkpoint into place, if they are still set aside, and deletes all
 * other incoming values. After a crash, the next call continues.
 */
export async function adoptIncomingValues(folder: string, base: MachineState | undefined): Promise<void> {
  const wanted = base?.kind === 'value-store' && sealedName(base)
  for (const name of await readdir(folder)) {
    if (name === wanted) {
      // The old values must outlast the old base checkpoint, even across a power loss.
      await syncFolder(folder)
      await deleteFolder(valuesPath(folder))
      await rename(join(folder, name), valuesPath(folder))
      await syncFolder(folder)
    } else if (/^incoming(?:-[0-9a-f]{64}|-none)?$/.test(name)) await deleteFolder(join(folder, name))
  }
}

function sealedName({ parts }: MachineState): string {
  return `${INCOMING}-${sha256Id(concat(...parts))}`
}

function deleteFolder(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true })
}
