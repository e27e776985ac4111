/** External measurements for the soak test: the signers' use of memory, disk and cores. */
import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { processesOf } from '../../../src/lib/tools/cluster/process-control.js'

export async function pidsOfSigners(folder: ClusterFolder): Promise<(number | undefined)[]> {
  const pids = new Map((await processesOf(folder)).map(({ name, pid }) => [name, pid]))
  return folder.read().signers.map(({ index }) => pids.get(String(index)))
}

/** For how long a process's main thread has run, and has waited for a core. Both are 0 if unknown. */
export function schedulingOf(pid: number | undefined): { ranNs: number; waitedNs: number } {
  try {
    const [ranNs = 0, waitedNs = 0] = readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ').map(Number)
    return { ranNs, waitedNs }
  } catch {
    return { ranNs: 0, waitedNs: 0 }
  }
}

/** Returns 0 if the process does not run. */
export function residentBytes(pid: number | undefined): number {
  try {
    return 1024 * Number(/^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0)
  } catch {
    return 0
  }
}

/**
 * The size of each signer's store on the disk in bytes, including deleted files that its process
 * still has open.
 */
export async function storeBytes(folder: ClusterFolder): Promise<number[]> {
  const unnamed = (await processesOf(folder)).flatMap(({ pid }) => unnamedFiles(pid))
  return folder.read().signers.map(({ store }) => {
    const path = folder.resolve(store)
    const own = unnamed.filter((file) => file.path.startsWith(`${path}/`))
    return own.reduce((sum, { bytes }) => sum + bytes, bytesUnder(path))
  })
}

/** The bytes in each file or folder of a store, and in LevelDB's MANIFEST and LOG. Numbers become N. */
export function bytesByFile(store: string): Map<string, number> {
  const sizes = new Map<string, number>()
  for (const path of readdirSync(store, { recursive: true, encoding: 'utf8' })) {
    const file = statSync(join(store, path), { throwIfNoEntry: false })
    // A sample catches a file that is being written only by chance.
    if (!file?.isFile() || path.endsWith('.new')) continue
    const name = (/\/(MANIFEST|LOG)/.test(path) ? path : path.replace(/\/.*/, '/')).replace(/\d+/g, 'N')
    sizes.set(name, (sizes.get(name) ?? 0) + file.size)
  }
  return sizes
}

function unnamedFiles(pid: number): { path: string; bytes: number }[] {
  const fds = `/proc/${pid}/fd`
  return (existsSync(fds) ? readdirSync(fds) : []).flatMap((fd) => {
    try {
      const path = readlinkSync(join(fds, fd))
      return path.endsWith(' (deleted)') ? [{ path, bytes: statSync(join(fds, fd)).size }] : []
    } catch {
      // The process closed this file descriptor after the directory was listed.
      return []
    }
  })
}

function bytesUnder(path: string): number {
  let bytes = 0
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    const inner = join(path, entry.name)
    // Files of a database may disappear meanwhile.
    bytes += entry.isDirectory() ? bytesUnder(inner) : (statSync(inner, { throwIfNoEntry: false })?.size ?? 0)
  }
  return bytes
}
