/**
 * Keeps the state machine files of a node in `<store>/machines/`, each named by its digest. A node
 * needs every version that its history has used. Operators install the files; no node accepts code
 * through its API. Another process may install a file while the node runs.
 */
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { copyFile, lchown, mkdir, open, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { isKeyedMachine, isMachineFile, parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { type MachineCode, machineFileName, readMachineCode } from './machine-code.js'

/** An installed state machine file. */
export interface InstalledFile {
  /** The digest of the file, as in `sha256:HEX`. */
  digest: string
  path: string
}

/** The extension of an installed file, which tells the loader how to run it. */
const EXTENSIONS: Readonly<Record<MachineCode['kind'], string>> = { module: '.mjs', program: '' }
const INSTALLED_NAME = /^([0-9a-f]{64})(\.mjs)?$/
const DIGEST_PREFIX = 'sha256:'

/**
 * Copies a state machine file into a store atomically and durably, and creates the store's folder
 * if it is missing. Throws `NOT_FOUND` or `BAD_INPUT` for the file, and `STORE_FAILED`.
 */
export async function installMachineFile(store: string, file: string): Promise<InstalledFile> {
  const { digest, kind } = await readMachineCode(await machineFileName(file), file)
  const path = pathOf(store, digest, EXTENSIONS[kind])
  if (await isIntact(digest, path)) return { digest, path }
  const folder = dirname(path)
  const temporary = join(folder, `.${randomBytes(6).toString('hex')}${EXTENSIONS[kind]}`)
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await copyDurably(file, temporary, kind === 'program' ? 0o700 : 0o600)
    await giveToOwnerOf(store, [folder, temporary])
    if ((await machineFileName(temporary)) !== digest)
      throw new MusigError('BAD_INPUT', `${file} changed while it was being installed; try again`)
    await rename(temporary, path)
    // The same content may have been installed as the other kind by mistake.
    await rm(pathOf(store, digest, EXTENSIONS[kind === 'module' ? 'program' : 'module']), { force: true })
    for (const changed of [folder, dirname(folder), dirname(dirname(folder))]) await syncFolder(changed)
    return { digest, path }
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => undefined)
    if (error instanceof MusigError) throw error
    throw new MusigError('STORE_FAILED', `cannot install ${file} in ${folder}: ${reasonOf(error)}`, { cause: error })
  }
}

/**
 * Returns the path of the file that a manifest or a step names, with any version. Returns undefined
 * if the file is missing or damaged, so that installing it again is the remedy for both.
 */
export async function findMachineFile(store: string, name: string): Promise<string | undefined> {
  if (!isMachineFile(name)) return undefined
  const { machine: digest } = parseMachineName(name)
  for (const extension of Object.values(EXTENSIONS)) {
    const path = pathOf(store, digest, extension)
    if (await isIntact(digest, path)) return path
  }
  return undefined
}

/** Lists the installed files by their names, without reading them. */
export function listMachineFiles(store: string): InstalledFile[] {
  const folder = folderOf(store)
  try {
    return readdirSync(folder)
      .sort()
      .flatMap((name) => {
        const hex = INSTALLED_NAME.exec(name)?.[1]
        return hex === undefined ? [] : [{ digest: DIGEST_PREFIX + hex, path: join(folder, name) }]
      })
  } catch {
    return []
  }
}

/** The error for a node that was started without the file of its manifest's state machine. */
export function machineFileNotGiven(name: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `the manifest names a custom state machine by its file digest, ${name}: pass that file with --machine-file`,
  )
}

/**
 * Installs the files with which a node is started, and returns the file of its genesis manifest's
 * state machine `name`. A whole-state machine runs from the given file, because a
 * program may rely on its location. Throws `BAD_INPUT` if that file is missing, and the errors of
 * `installMachineFile`.
 */
export async function installStartupFiles(
  store: string,
  name: string,
  files: readonly string[],
): Promise<string | undefined> {
  const digests: string[] = []
  for (const file of files) digests.push((await installMachineFile(store, file)).digest)
  if (!isMachineFile(name)) return undefined
  const { machine: wanted } = parseMachineName(name)
  const found =
    (isKeyedMachine(name) ? undefined : files[digests.indexOf(wanted)]) ?? (await findMachineFile(store, name))
  // A node that has a later version may start from a checkpoint that does not need the first one.
  if (found !== undefined || (files.length === 0 && listMachineFiles(store).length > 0)) return found
  if (files.length === 0) throw machineFileNotGiven(name)
  throw new MusigError(
    'BAD_INPUT',
    `${files[0]} is not the state machine of the manifest: its digest is ${digests[0]}, not ${wanted}; a node needs the file of every version, so pass the first one with --machine-file as well`,
  )
}

function folderOf(store: string): string {
  return resolve(store, 'machines')
}

function pathOf(store: string, digest: string, extension: string): string {
  return join(folderOf(store), digest.slice(DIGEST_PREFIX.length) + extension)
}

function isIntact(digest: string, path: string): Promise<boolean> {
  return readMachineCode(digest, path).then(
    () => true,
    () => false,
  )
}

async function copyDurably(from: string, to: string, mode: number): Promise<void> {
  await copyFile(from, to)
  // The source may be read-only, and only Windows needs write access to sync a file.
  const handle = await open(to, process.platform === 'win32' ? 'r+' : 'r')
  try {
    await handle.chmod(mode)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Lets a service read what root has installed in its store. */
export async function giveToOwnerOf(store: string, paths: readonly string[]): Promise<void> {
  if (process.getuid?.() !== 0) return
  const { uid, gid } = await stat(store)
  for (const path of paths) await lchown(path, uid, gid)
}
