/**
 * Stores the records of recent imports in a cluster's folder (reference/files.md). An unfinished import is locked while
 * a command works on it. Every other change needs the lock of the whole folder.
 */
import { createHash } from 'node:crypto'
import { constants, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { syncFolder } from '../../../system/fsync-folder.js'
import { takeLock, withFileLock } from '../../../system/lock-file.js'
import { makePrivateFolder, systemCode, writePrivateFile } from '../../../system/private-files.js'
import type { ClusterFolder } from '../cluster-folder.js'
import type { ImportRecord } from './import-record.js'
import {
  bytesOf,
  FINGERPRINT_BYTES,
  type Fingerprints,
  readFingerprintFile,
  unreadableRecord,
  wordsOf,
} from './row-fingerprints.js'

/** An import is recent until this many imports, imports of its series, or rows have followed it. */
export const RECENT = { imports: 1000, ofOneSeries: 100, rows: 20_000_000 }
/** A record holds up to this many fingerprints itself, which saves most runs a second write. */
const MAX_LATEST = 1024
/** Another command may be looking up uncertain rows, or comparing a large input. */
const LOCK_WAIT_MS = 300_000

/** The records, oldest first, and the ids of those on which a command is working. */
export interface RecordList {
  all: ImportRecord[]
  running: Set<string>
}

/** All methods throw `BAD_INPUT` if a file cannot be read or written. */
export class ImportRecords {
  readonly folder: string

  constructor(cluster: Pick<ClusterFolder, 'path'>) {
    this.folder = join(cluster.path, 'imports')
  }

  get isEmpty(): boolean {
    return namesIn(join(this.folder, 'open')).length + namesIn(join(this.folder, 'recent')).length === 0
  }

  async locked<T>(work: () => Promise<T>): Promise<T> {
    for (const name of ['open', 'recent', 'rows']) await makePrivateFolder(join(this.folder, name))
    return withFileLock(join(this.folder, 'recent'), work, LOCK_WAIT_MS)
  }

  /** Needs the folder's lock. Removes the records of commands that died before they sent anything. */
  async list(): Promise<RecordList> {
    const records = new Map<string, ImportRecord>()
    const running = new Set<string>()
    for (const id of this.#idsIn('open')) {
      const release = await this.claim({ id, name: id }).catch((error: unknown) => {
        if (!(error instanceof MusigError) || error.code !== 'BUSY') throw error
        running.add(id)
      })
      await release?.()
      const record = readJson<ImportRecord>(this.pathOf({ id, isFinished: false }))
      if (record && (record.count > 0 || running.has(id))) records.set(id, record)
      else if (record) await this.discard(record)
    }
    for (const id of this.#idsIn('recent')) {
      const record = readJson<ImportRecord>(this.pathOf({ id, isFinished: true }))
      if (!record) continue
      // A crash can leave both files.
      if (records.has(id)) await rm(this.pathOf({ id, isFinished: false }), { force: true })
      records.set(id, record)
    }
    return { all: [...records.values()].sort((a, b) => a.number - b.number), running }
  }

  /** Takes the right to work on an import, and returns the function that gives it up. Throws `BUSY`. */
  claim({ id, name }: Pick<ImportRecord, 'id' | 'name'>): Promise<() => Promise<void>> {
    return takeLock(`${this.pathOf({ id, isFinished: false })}.lock`, (by) => `${name} is being imported by ${by}`)
  }

  /** Resolves when the record is durable. It moves the fingerprints of `latest` into the file if they are many. */
  async save(record: ImportRecord): Promise<void> {
    if (record.latest.length > MAX_LATEST) await this.fileLatest(record)
    await writePrivateFile(this.pathOf(record), JSON.stringify(record), { replace: true })
    if (record.isFinished) await rm(this.pathOf({ ...record, isFinished: false }), { force: true })
  }

  /** The saved record does not count these fingerprints yet, so a crash leaves bytes that are later overwritten. */
  async fileLatest(record: ImportRecord): Promise<void> {
    const path = this.#rowsPath(record.id)
    const bytes = bytesOf(record.latest)
    const position = (record.applied - record.latest.length) * FINGERPRINT_BYTES
    try {
      const file = await open(path, constants.O_WRONLY | constants.O_CREAT, 0o600)
      try {
        const { bytesWritten } = await file.write(bytes, 0, bytes.length, position)
        if (bytesWritten < bytes.length) throw new RangeError('the disk is full')
        await file.datasync()
      } finally {
        await file.close()
      }
      if (position === 0) await syncFolder(join(this.folder, 'rows'))
    } catch (error) {
      throw new MusigError('BAD_INPUT', `cannot write ${path}: ${reasonOf(error)}`, { cause: error })
    }
    record.latest.splice(0, bytes.length / FINGERPRINT_BYTES)
  }

  appliedRowsOf({ id, applied, latest }: ImportRecord): Fingerprints {
    const path = this.#rowsPath(id)
    return function* () {
      yield* readFingerprintFile(path, applied - latest.length)
      yield wordsOf(latest)
    }
  }

  /** The rows to which the import's flag applied: its whole input for `--again`, and those that `--only-new` skipped. */
  flaggedRowsOf(record: ImportRecord): Fingerprints {
    return () => readFingerprintFile(this.#flaggedPath(record.id), this.flaggedCount(record))
  }

  flaggedCount({ id, flag }: ImportRecord): number {
    return flag ? countIn(this.#flaggedPath(id)) : 0
  }

  saveFlaggedRows({ id }: ImportRecord, rows: Fingerprints): Promise<void> {
    return writeFingerprints(this.#flaggedPath(id), rows)
  }

  /** The rows that an import with `--rest` had to send. Those that it has not applied are in that file. */
  givenRowsOf({ id }: ImportRecord): Fingerprints {
    const path = this.#givenPath(id)
    return () => readFingerprintFile(path, countIn(path))
  }

  saveGivenRows({ id }: ImportRecord, rows: Fingerprints): Promise<void> {
    return writeFingerprints(this.#givenPath(id), rows)
  }

  /** Takes over a record of another cluster. */
  async copy(record: ImportRecord, from: ImportRecords): Promise<void> {
    if (record.applied > 0) await writeFingerprints(this.#rowsPath(record.id), from.appliedRowsOf(record))
    if (from.flaggedCount(record) > 0) await this.saveFlaggedRows(record, from.flaggedRowsOf(record))
    await this.save(record)
  }

  async discard({ id }: ImportRecord): Promise<void> {
    const records = [false, true].map((isFinished) => this.pathOf({ id, isFinished }))
    const rows = [this.#rowsPath(id), this.#flaggedPath(id), this.#givenPath(id)]
    for (const path of [...records, ...rows]) await rm(path, { force: true })
  }

  /** Needs the folder's lock. Removes the records that are no longer recent. */
  async prune({ all, running }: RecordList): Promise<void> {
    const seriesSizes = new Map<string, number>()
    const mostSkipped = new Map<string, number>()
    const lastWriters = new Map(all.filter(({ rest }) => rest).map(({ series, id }) => [series, id]))
    let [imports, rows] = [0, 0]
    for (const record of all.toSorted((a, b) => b.lastUse - a.lastUse || b.number - a.number)) {
      const { id, series, flag } = record
      const later = seriesSizes.get(series) ?? 0
      seriesSizes.set(series, later + 1)
      if (running.has(id)) continue
      if (imports >= RECENT.imports || later >= RECENT.ofOneSeries || rows >= RECENT.rows) {
        await this.discard(record)
        continue
      }
      // The imports of a growing file would otherwise each keep a copy of its fingerprints. A shorter copy replaces no
      // longer one, which may be all that remains of the first imports.
      const skipped = flag === 'only-new' ? this.flaggedCount(record) : 0
      if (skipped > (mostSkipped.get(series) ?? 0)) mostSkipped.set(series, skipped)
      else if (skipped > 0 && record.isFinished) await rm(this.#flaggedPath(id), { force: true })
      // Each attempt at a large input would otherwise keep the fingerprints of all its remaining rows.
      const given = (record.rest ?? record.formerRest) ? countIn(this.#givenPath(id)) : 0
      if (lastWriters.get(series) === id && record.rest?.left !== 0) rows += given
      else if (given > 0) await rm(this.#givenPath(id), { force: true })
      imports++
      rows += record.applied + this.flaggedCount(record)
    }
  }

  pathOf({ id, isFinished }: Pick<ImportRecord, 'id' | 'isFinished'>): string {
    return join(this.folder, isFinished ? 'recent' : 'open', `${id}.json`)
  }

  /** Notes that musig writes this file, and so writes it in UTF-8. */
  async addRetryFile(path: string): Promise<void> {
    await makePrivateFolder(this.folder)
    await writePrivateFile(this.#markOf(path), '', { replace: true })
  }

  isRetryFile(path: string): boolean {
    return existsSync(this.#markOf(path))
  }

  #markOf(path: string): string {
    return join(this.folder, `rest-${createHash('sha256').update(resolve(path)).digest('hex')}`)
  }

  #idsIn(name: string): string[] {
    return namesIn(join(this.folder, name)).map((file) => file.slice(0, -'.json'.length))
  }

  #rowsPath(id: string): string {
    return join(this.folder, 'rows', `${id}.applied`)
  }

  #flaggedPath(id: string): string {
    return join(this.folder, 'rows', `${id}.flagged`)
  }

  #givenPath(id: string): string {
    return join(this.folder, 'rows', `${id}.given`)
  }
}

/** Returns the number of fingerprints in a file, which need not exist. */
function countIn(path: string): number {
  return Math.floor((statSync(path, { throwIfNoEntry: false })?.size ?? 0) / FINGERPRINT_BYTES)
}

function writeFingerprints(path: string, rows: Fingerprints): Promise<void> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (const { buffer, byteOffset, byteLength } of rows()) yield new Uint8Array(buffer, byteOffset, byteLength)
  }
  return writePrivateFile(path, chunks(), { replace: true })
}

/** Returns the names of the JSON files in a folder, which need not exist. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).filter((name) => name.endsWith('.json'))
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return []
    throw unreadableRecord(folder, error)
  }
}

export function readJson<T>(path: string): T | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as T
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined
    throw unreadableRecord(path, error)
  }
}
