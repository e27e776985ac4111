/**
 * The archive that `manifest create` writes and `deploy` reads: a plain tar file with everything that
 * the other operators need, and no secret (reference/files.md, *The cluster's archive*).
 */
import { existsSync } from 'node:fs'
import { rm, stat, symlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { create, extract, type ReadEntry } from 'tar'
import { MusigError, namesPath, reasonOf, withOriginalPath } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { type Access, writeAccess } from '../../../node/api/access/token-file.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { installMachineFile, listMachineFiles } from '../../../node/execution/machine-files.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { makeTemporaryFolder } from '../../../system/temporary-folder.js'

/** The paths of the files that describe a cluster to its operators. */
export interface ClusterFiles {
  manifest: string
  addresses: string
  /** The genesis state, if it is not beside the manifest. */
  genesis?: string | undefined
  /** The files of the manifest's state machine and of its upgrades and repairs. */
  machineFiles?: readonly string[] | undefined
  /** The tokens and peers that the signers admit from the start. */
  access?: string | undefined
  /** The file with the public key from which the founders derive the tokens in `access`. Only stored archives have one. */
  operators?: string | undefined
}

const NAMES = {
  manifest: 'manifest.json',
  addresses: 'addresses.json',
  genesis: GENESIS_FILE,
  access: 'access.json',
  operators: 'operators.json',
} as const
const MACHINE_FILE = /^machines\/[0-9a-f]{64}(\.mjs)?$/

/** Writes or replaces an archive. Throws `BAD_INPUT`. */
export async function writeClusterArchive(archive: string, files: ClusterFiles, access: Access): Promise<void> {
  const folder = makeTemporaryFolder('musig-archive-')
  try {
    // A genesis state may be too large for the temporary folder.
    for (const kind of ['manifest', 'addresses', 'genesis'] as const)
      if (files[kind] !== undefined) await symlink(resolve(files[kind]), join(folder, NAMES[kind]))
    for (const file of files.machineFiles ?? []) await installMachineFile(folder, file)
    await writeAccess(join(folder, NAMES.access), access)
    const entries = [...Object.values(NAMES), 'machines'].filter((name) => existsSync(join(folder, name)))
    await writePrivateFile(archive, create({ cwd: folder, portable: true, follow: true }, entries), { replace: true })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/**
 * Runs `work` with the files of an archive, or of a folder with the same layout. Throws `NOT_FOUND`
 * or `BAD_INPUT`.
 */
export async function withClusterFiles<T>(path: string, work: (files: ClusterFiles) => Promise<T>): Promise<T> {
  const status = await stat(path).catch((cause: unknown) => {
    throw new MusigError('NOT_FOUND', `${path} cannot be read: ${reasonOf(cause)}`, { cause })
  })
  if (status.isDirectory()) return work(filesIn(path, path))
  const folder = makeTemporaryFolder('musig-archive-')
  try {
    await unpack(path, status.size, folder)
    return await work(filesIn(folder, path))
  } catch (error) {
    // The temporary folder is gone by the time that the operator reads the message.
    throw namesPath(error, folder) ? withOriginalPath(error, folder, path) : error
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** Another operator has written the archive, so only regular files with known names are unpacked. */
async function unpack(archive: string, archiveBytes: number, folder: string): Promise<void> {
  let problem: string | undefined
  let bytes = 0
  const seen = new Set<string>()
  const isExpected = ({ path, type, size }: ReadEntry): boolean => {
    if (type === 'Directory') return false
    const name = path.replace(/^\.\//, '')
    const isKnown = Object.values<string>(NAMES).includes(name) || MACHINE_FILE.test(name)
    if (type !== 'File' || !isKnown) problem ??= `it contains “${excerpt(path)}”, which does not belong there`
    if (seen.has(name)) problem ??= `it contains “${excerpt(name)}” twice`
    seen.add(name)
    bytes += size
    if (bytes > archiveBytes) problem ??= 'it is compressed or cut off'
    return problem === undefined
  }
  const filter = (_: string, entry: unknown) => isExpected(entry as ReadEntry)
  // Node.js 20 lacks zstd, and `tar` would then throw where nothing can catch it.
  const options = { strict: true, preserveOwner: false, zstd: false, brotli: false }
  await extract({ file: archive, cwd: folder, filter, ...options }).catch((error: unknown) => {
    problem ??= reasonOf(error)
  })
  if (problem !== undefined) throw notAnArchive(archive, problem)
}

function filesIn(folder: string, source: string): ClusterFiles {
  const find = (name: string) => (existsSync(join(folder, name)) ? join(folder, name) : undefined)
  const [manifest, addresses] = [find(NAMES.manifest), find(NAMES.addresses)]
  if (manifest === undefined || addresses === undefined)
    throw notAnArchive(source, `it has no ${manifest === undefined ? NAMES.manifest : NAMES.addresses}`)
  const machineFiles = listMachineFiles(folder).map(({ path }) => path)
  return { manifest, addresses, machineFiles, access: find(NAMES.access), operators: find(NAMES.operators) }
}

function notAnArchive(path: string, problem: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `${path} is not a cluster’s archive: ${problem}; give the file NAME.cluster.tar that “musig manifest create” wrote`,
  )
}
