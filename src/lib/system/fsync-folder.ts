/**
 * Makes the file names in a folder durable, after a file was created or renamed there. Windows
 * cannot fsync a folder (the call fails with EPERM), so the step is skipped there.
 */
import { closeSync, fsyncSync, openSync } from 'node:fs'
import { open } from 'node:fs/promises'

const canSyncFolders = (): boolean => process.platform !== 'win32'

/** Makes the file names in a folder durable. Throws system errors. */
export async function syncFolder(folder: string): Promise<void> {
  if (!canSyncFolders()) return
  const handle = await open(folder, 'r')
  await handle.sync().finally(() => handle.close())
}

/** The blocking form of `syncFolder`. */
export function syncFolderBlocking(folder: string): void {
  if (!canSyncFolders()) return
  const descriptor = openSync(folder, 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
