/**
 * Makes the file names in a folder durable, after a file was created or renamed there. Windows
 * cannot fsync a folder (the call fails with EPERM), so the step is skipped there.
 */
import { diskOf } from './disk.js'

const canSyncFolders = (): boolean => process.platform !== 'win32'

/** Makes the file names in a folder durable. Throws system errors. */
export async function syncFolder(folder: string): Promise<void> {
  if (!canSyncFolders()) return
  const handle = await diskOf(folder).fs.promises.open(folder, 'r')
  await handle.sync().finally(() => handle.close())
}

/** The blocking form of `syncFolder`. */
export function syncFolderBlocking(folder: string): void {
  if (!canSyncFolders()) return
  const { closeSync, fsyncSync, openSync } = diskOf(folder).fs
  const descriptor = openSync(folder, 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
