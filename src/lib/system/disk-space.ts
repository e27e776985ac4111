/** Measures the space on the file system of a folder. */
import { execFile } from 'node:child_process'
import { type StatsFs, statfsSync } from 'node:fs'
import { promisify } from 'node:util'
import { diskOf } from './disk.js'

/** The bytes in use, and those that a user can still fill. */
export interface DiskSpace {
  used: number
  free: number
}

type Statistics = StatsFs & { frsize?: number }

const USUAL_BLOCK_BYTES = 4096
/** The unit of the block counts, by folder and `bsize`, where Node does not report it. */
const fragmentSizes = new Map<string, number>()

export async function measureDiskSpace(folder: string): Promise<DiskSpace> {
  const statistics = await diskOf(folder).fs.promises.statfs(folder)
  await learnFragmentSize(folder, statistics)
  return spaceOf(folder, statistics)
}

/** The blocking form, for the disk of a store. Its first results may still count in `bsize`. */
export function diskSpaceOf(folder: string): DiskSpace {
  const statistics = statfsSync(folder)
  void learnFragmentSize(folder, statistics)
  return spaceOf(folder, statistics)
}

/** Blocks are counted in `frsize`. On a virtual machine's shared folder, `bsize` is far larger. */
function spaceOf(folder: string, { frsize, bsize, blocks, bfree, bavail }: Statistics): DiskSpace {
  const unit = frsize || fragmentSizes.get(`${bsize} ${folder}`) || bsize
  return { used: unit * (blocks - bfree), free: unit * bavail }
}

async function learnFragmentSize(folder: string, { frsize, bsize }: Statistics): Promise<void> {
  const key = `${bsize} ${folder}`
  if (frsize || bsize <= USUAL_BLOCK_BYTES || process.platform !== 'linux' || fragmentSizes.has(key)) return
  fragmentSizes.set(key, bsize)
  try {
    fragmentSizes.set(key, Number((await promisify(execFile)('stat', ['-f', '-c', '%S', '--', folder])).stdout))
  } catch {
    // Without the program, `bsize` is the best guess.
  }
}
