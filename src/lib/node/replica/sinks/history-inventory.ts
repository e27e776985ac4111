/** Knows which files in a history's folder are whole, replaces damaged ones, and marks the gaps. */
import { join } from 'node:path'
import { MusigError } from '../../../base/errors.js'
import { GENESIS_FILE, requireGenesisState } from '../../execution/genesis-state.js'
import { openExportFile } from '../../execution/state-export-file.js'
import { epochInBaseName } from '../history/base-file.js'
import type { HistorySource } from '../history/closed-epochs.js'
import { describeEpochs, epochFileName, epochInFileName, padEpoch } from '../history/epoch-file.js'
import { checkCode, checkFrames, type Finding } from '../history/file-check.js'
import { decodeFrames } from '../history/frame-reader.js'
import { type HistoryFolder, ignoreMissing, type Pieces } from './history-folder.js'
import type { FolderMarker } from './history-position.js'

/** Only this many of the latest epochs and bases are watched, so that a review stays short. */
const WATCHED_FILES = 1000
const CODE_NAME = /^machines[/\\][0-9a-f]{64}(\.mjs)?$/

/** Epochs that have no whole file, and the file that says so. */
export interface Gap {
  first: number
  last: number
  path: string
}

export interface Review {
  gaps: Gap[]
  /** The files that are not whole or not of this history, by name. */
  faults: Map<string, Fault>
  /** The latest epoch that has a file or a base, or −1. */
  lastEpoch: number
}

type Fault = Exclude<Finding, 'whole'>

const FAULTS: Record<Fault, string> = {
  damaged: 'is damaged or cut off; replace it with a copy from another node, or move it away',
  'another-cluster':
    'is not a file of this cluster’s history; move the folder’s content away, or give the sink another folder',
  'another-past':
    'has other batches than this node has executed, as after a restore from a backup; move the files of all epochs that ended after that backup to a place of their own, apart from this history',
}

export class HistoryInventory {
  constructor(
    private readonly folder: HistoryFolder,
    private readonly marker: FolderMarker,
    private readonly source: HistorySource,
  ) {}

  describe(name: string, fault: Fault): string {
    return `${join(this.folder.path, name)} ${FAULTS[fault]}`
  }

  /** Adds a file unless it is there and whole. Throws `CHECK_FAILED` if it is of another history. */
  async ensure(name: string, open: () => Pieces): Promise<void> {
    const { stamps } = this.marker.content
    // Check the file again, because the store may have been restored since it was found whole.
    stamps.delete(name)
    for (;;) {
      const finding = await this.#find(name)
      // Another node, or this one before a crash, may not have synced the file's name yet.
      if (finding === 'whole') return this.folder.sync()
      if (finding === 'damaged') await this.#setAside(name)
      else if (finding) throw new MusigError('CHECK_FAILED', this.describe(name, finding))
      const stamp = await this.folder.add(name, open)
      if (stamp) return void stamps.set(name, stamp)
    }
  }

  async #setAside(name: string): Promise<void> {
    let number = 1
    while (await this.folder.stampOf(`${name}.damaged-${number}`)) number++
    await this.folder.rename(name, `${name}.damaged-${number}`)
  }

  /** Throws `CHECK_FAILED` if the folder holds the history of another cluster. */
  async requireOwnCluster(): Promise<void> {
    const last = (await this.folder.list()).findLast((name) => epochOf(name) !== undefined)
    if (last && (await this.#check(last)) === 'another-cluster')
      throw new MusigError('CHECK_FAILED', this.describe(last, 'another-cluster'))
  }

  async lastEpochBefore(end: number): Promise<number | undefined> {
    return (await this.folder.list()).map(epochOf).findLast((epoch) => epoch !== undefined && epoch < end)
  }

  /** Reads the files before the epoch `next` that are new or have changed. */
  async review(next: number): Promise<Review> {
    const names = await this.folder.list()
    const marks = names.flatMap((name) => rangeInGapName(name) ?? [])
    const isInGap = (epoch = -1): boolean => marks.some(({ first, last }) => first <= epoch && epoch <= last)
    const watched = new Set([
      ...names.filter((name) => isInGap(epochInFileName(name))).slice(0, WATCHED_FILES),
      ...names.filter((name) => (epochOf(name) ?? next) < next).slice(-WATCHED_FILES),
      ...names.filter((name) => name === GENESIS_FILE && this.source.journal.epochs.first.genesisState),
      ...(names.includes('machines') ? await this.folder.list('machines') : []).filter((name) => CODE_NAME.test(name)),
    ])
    const faults = new Map<string, Fault>()
    for (const name of watched) {
      const finding = await this.#find(name)
      if (finding && finding !== 'whole') faults.set(name, finding)
    }
    const { stamps } = this.marker.content
    for (const name of stamps.keys()) if (!watched.has(name)) stamps.delete(name)
    // The mark remains if the faulty file is moved away together with the good ones.
    for (const epoch of [...faults.keys()].flatMap((name) => epochInFileName(name) ?? []))
      if (!names.includes(gapName(epoch, epoch))) names.push(await this.addGap(epoch, epoch))
    const gaps = await this.#updateGaps(new Set(names), (name) => watched.has(name) && !faults.has(name))
    return { gaps, faults, lastEpoch: names.map(epochOf).findLast((epoch) => epoch !== undefined) ?? -1 }
  }

  /** Marks a gap, after which a base is due. Returns the name of the mark. */
  async addGap(first: number, last: number): Promise<string> {
    const text = `The node could not write ${describeEpochs(first, last)}. Copy the files from another node.\n`
    await this.marker.save({ baseAtMs: 0 })
    await this.folder.add(gapName(first, last), () => [Buffer.from(text)])
    return gapName(first, last)
  }

  /** Returns the epochs that are still missing, and removes the marks of the gaps that are filled. */
  async #updateGaps(names: ReadonlySet<string>, isWhole: (name: string) => boolean): Promise<Gap[]> {
    const gaps: Gap[] = []
    for (const name of names) {
      const range = rangeInGapName(name)
      if (!range) continue
      const gap = { ...range, path: join(this.folder.path, name) }
      while (gap.first <= gap.last && isWhole(epochFileName(gap.first))) gap.first++
      // A review checks only the start of a long gap, so the next one must begin further on.
      if (gap.first <= gap.last && gap.first - range.first >= WATCHED_FILES) {
        const rest = gapName(gap.first, gap.last)
        await this.folder.rename(name, rest)
        gap.path = join(this.folder.path, rest)
      }
      if (gap.first <= gap.last) gaps.push(gap)
      else await this.folder.remove(name)
    }
    return gaps
  }

  /** Returns undefined if there is no such file. */
  async #find(name: string): Promise<Finding | undefined> {
    const stamp = await this.folder.stampOf(name)
    const { stamps } = this.marker.content
    if (stamp === undefined) return undefined
    if (stamp === stamps.get(name)) return 'whole'
    // A known fault is kept, because once the node has pruned that epoch and restarted, it could no
    // longer tell that the file is from another past.
    const known = (Object.keys(FAULTS) as Fault[]).find((fault) => stamps.get(name) === `${stamp} ${fault}`)
    if (known) return known
    const finding = await this.#check(name).catch(ignoreMissing)
    if (finding) stamps.set(name, finding === 'whole' ? stamp : `${stamp} ${finding}`)
    return finding
  }

  #check(name: string): Promise<Finding> {
    if (name === GENESIS_FILE) return this.#checkGenesisState()
    const [epoch, chunks] = [epochOf(name), this.folder.read(name)]
    if (epoch === undefined) return checkCode(name, chunks)
    return checkFrames(this.source, name === epochFileName(epoch) ? 'epoch' : 'base', epoch, decodeFrames(chunks))
  }

  async #checkGenesisState(): Promise<Finding> {
    const [{ folder }, path] = [this, join(this.folder.path, GENESIS_FILE)]
    let fault: Fault = 'damaged'
    // An earlier cluster may have left its genesis state here without closing an epoch.
    const onHeader = (header: Parameters<typeof requireGenesisState>[1]): void => {
      fault = 'another-cluster'
      requireGenesisState(this.source.journal.epochs.first, header, path)
      fault = 'damaged'
    }
    try {
      const state = await folder.call(() => openExportFile(path, { onHeader }))
      try {
        const groups = state.type === 'entries' && state.entries[Symbol.asyncIterator]()
        while (groups && !(await folder.call(() => groups.next())).done);
      } finally {
        await state.close()
      }
      return 'whole'
    } catch (error) {
      if (error instanceof MusigError && error.code !== 'NOT_FOUND') return fault
      throw error
    }
  }
}

function epochOf(name: string): number | undefined {
  return epochInFileName(name) ?? epochInBaseName(name)
}

function rangeInGapName(name: string): Omit<Gap, 'path'> | undefined {
  const match = /^(\d{10})-(\d{10})\.gap$/.exec(name)
  return match ? { first: Number(match[1]), last: Number(match[2]) } : undefined
}

function gapName(first: number, last: number): string {
  return `${padEpoch(first)}-${padEpoch(last)}.gap`
}
