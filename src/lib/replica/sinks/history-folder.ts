/**
 * The folder of a history sink (reference/history-files.md). Every call is asynchronous, because
 * the folder may be on a network disk that hangs.
 */
import { dirname, join } from 'node:path'
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { type Disk, diskOf } from '../../system/disk.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { systemCode } from '../../system/private-files.js'
import {
  describeEpochs,
  epochFileName,
  epochInFileName,
  findHeader,
  MAX_HEADER_BYTES,
  padEpoch,
} from '../history/epoch-file.js'

const MIB = 1024 * 1024
/** One sync of a whole large file would hold up the syncs of the node's votes on the same disk. */
const SYNC_BYTES = 4 * MIB
/** The space that a history leaves free on the disk of the store, without which the node ends. */
const RESERVE_MIB = 256

/** Epochs that the node could not write, and the file that says so. */
export interface Gap {
  first: number
  last: number
  path: string
}

export class HistoryFolder {
  readonly #fs: Disk['fs']['promises']

  /** `writer` distinguishes the unfinished files of nodes that share the folder. */
  constructor(
    private readonly path: string,
    private readonly owner: { clusterId: Id; store: string; writer: string },
  ) {
    this.#fs = diskOf(path).fs.promises
  }

  /** Creates the folder. Throws `CHECK_FAILED` if it holds another cluster's history. */
  async open(): Promise<void> {
    await this.#makeFolder(this.path)
    await this.#fs.rm(this.#unfinished, { force: true })
    const last = (await this.#fs.readdir(this.path))
      .sort()
      .flatMap((name) => epochInFileName(name) ?? [])
      .at(-1)
    if (last !== undefined) await this.hasEpoch(last)
  }

  get #unfinished(): string {
    return join(this.path, `.${this.owner.writer}.tmp`)
  }

  async #makeFolder(path: string): Promise<void> {
    if (await this.#fs.mkdir(path, { recursive: true, mode: 0o700 })) await syncFolder(dirname(path))
  }

  async has(name: string): Promise<boolean> {
    return (await this.#fs.stat(join(this.path, name)).catch(ignoreMissing)) !== undefined
  }

  /** Throws `CHECK_FAILED` if something else has the name of the epoch's file. */
  async hasEpoch(epoch: number): Promise<boolean> {
    const path = join(this.path, epochFileName(epoch))
    const file = await this.#fs.open(path, 'r').catch(ignoreMissing)
    if (!file) return false
    const start = new Uint8Array(MAX_HEADER_BYTES)
    const { bytesRead } = await file.read(start).finally(() => file.close())
    const header = findHeader(start.subarray(0, bytesRead))
    if (header?.clusterId === this.owner.clusterId && header.epoch === epoch) return true
    throw new MusigError(
      'CHECK_FAILED',
      `${path} is not a file of this cluster’s history; move the folder’s content away, or give the sink another folder`,
    )
  }

  /** Adds a file, which appears only once it is complete and durable. An existing one stays. */
  async add(name: string, pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    const path = join(this.path, name)
    await this.#makeFolder(dirname(path))
    await this.#requireRoom()
    const file = await this.#fs.open(this.#unfinished, 'w', 0o600)
    try {
      let unsynced = 0
      for await (const piece of pieces) {
        await file.writeFile(piece)
        unsynced += piece.length
        if (unsynced < SYNC_BYTES) continue
        unsynced = 0
        await file.sync()
        await this.#requireRoom()
      }
      await file.sync()
      await file.close()
      if (!(await this.has(name))) await this.#fs.rename(this.#unfinished, path)
      await syncFolder(dirname(path))
    } finally {
      await file.close().catch(() => {})
      await this.#fs.rm(this.#unfinished, { force: true })
    }
  }

  async #requireRoom(): Promise<void> {
    const { store } = this.owner
    const { bavail, bsize } = await this.#fs.statfs(this.path)
    if (bavail * bsize >= RESERVE_MIB * MIB) return
    if ((await this.#fs.stat(this.path)).dev === (await diskOf(store).fs.promises.stat(store)).dev)
      throw new Error(`the last ${RESERVE_MIB} MiB of the disk are left to the store; move finished files away`)
  }

  async addGap(first: number, last: number): Promise<void> {
    const text = `The node had pruned or skipped ${describeEpochs(first, last)}. Copy the files from another node.\n`
    await this.add(`${padEpoch(first)}-${padEpoch(last)}.gap`, [Buffer.from(text)])
  }

  /** Returns the epochs that are still missing, and removes the marks of the gaps that are filled. */
  async updateGaps(): Promise<Gap[]> {
    const names = new Set((await this.#fs.readdir(this.path)).sort())
    const gaps: Gap[] = []
    for (const name of names) {
      const match = /^(\d{10})-(\d{10})\.gap$/.exec(name)
      if (!match) continue
      const gap = { first: Number(match[1]), last: Number(match[2]), path: join(this.path, name) }
      while (gap.first <= gap.last && names.has(epochFileName(gap.first))) gap.first++
      if (gap.first <= gap.last) gaps.push(gap)
      else await this.#fs.rm(gap.path, { force: true })
    }
    return gaps
  }
}

function ignoreMissing(error: unknown): undefined {
  if (systemCode(error) !== 'ENOENT') throw error
}
