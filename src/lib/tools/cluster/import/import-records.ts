/**
 * The records of imports in a cluster's folder (reference/files.md). An unfinished import has its own
 * file, which is locked while a command works on it. A finished one is listed under the digest of its
 * content and under that of its path, so that a lookup does not grow with the number of imports.
 */
import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { takeLock, withFileLock } from '../../../system/lock-file.js'
import { makePrivateFolder, systemCode, writePrivateFile } from '../../../system/private-files.js'
import type { ClusterFolder } from '../cluster-folder.js'
import type { RowSample } from './row-sample.js'

/** A program may import another file under the same path every minute. */
const MAX_LISTED_IMPORTS = 100

/** How a file is recognised. */
export interface FileIdentity {
  path: string
  /** The digest of its bytes. */
  content: string
}

export interface ImportRecord extends FileIdentity {
  id: string
  startedAt: string
  /** How many of the first rows have had their turn, the digest of these rows, and that of the first one. */
  count: number
  digest: string
  firstDigest: string
  /** The file of `--rest`, which then has the progress instead. */
  rest?: string | undefined
  /** Some of the rows that took effect. */
  applied: RowSample
  /** How many rows were declined or rejected, and the numbers of the first ones. */
  unsuccessful: { count: number; lines: number[] }
}

/** A row that has had its turn, but has no outcome. */
export interface OpenRow {
  turn: number
  line: number
  /** The digest of the rows before it. */
  before: string
  /** The transaction that may have been executed, as JSON. Without one, the row has had no effect. */
  transaction?: unknown
}

export interface UnfinishedImport extends ImportRecord {
  /** Whether it was started with `--again`. */
  isAgain: boolean
  /** Whether a row that has its outcome may have changed the state. */
  hasEffect: boolean
  open: OpenRow[]
}

/** The right to work on the import of one file. */
export interface Claim {
  /** The file of the record. */
  path: string
  record: UnfinishedImport
  release(): Promise<void>
}

/** All methods throw `BAD_INPUT` if a file cannot be read or written. */
export class ImportRecords {
  readonly #folder: string

  constructor(cluster: Pick<ClusterFolder, 'path'>) {
    this.#folder = join(cluster.path, 'imports')
  }

  /** Returns the unfinished import of a file, or else begins one. Throws `BUSY` if a command is running it. */
  async claim(file: FileIdentity, isAgain: boolean): Promise<Claim> {
    const folder = join(this.#folder, 'unfinished')
    await makePrivateFolder(folder)
    return withFileLock(folder, async () => {
      const names = (await readdir(folder)).filter((name) => name.endsWith('.json'))
      const records = await Promise.all(names.map((name) => readJson<UnfinishedImport>(join(folder, name))))
      const name =
        names.find((_, i) => records[i]?.content === file.content) ??
        names.find((_, i) => records[i]?.path === file.path) ??
        `${randomId()}.json`
      const path = join(folder, name)
      const release = await takeLock(`${path}.lock`, (holder) => `${file.path} is being imported by ${holder}`)
      try {
        // The previous holder may have gone on since the folder was read.
        const record = await readJson<UnfinishedImport>(path)
        if (record?.count) return { path, record, release }
        const claim = { path, record: newImport(file, isAgain), release }
        await this.save(claim, claim.record)
        return claim
      } catch (error) {
        await release()
        throw error
      }
    })
  }

  /** Resolves when the record is durable. */
  save(claim: Claim, record: UnfinishedImport): Promise<void> {
    claim.record = record
    return writePrivateFile(claim.path, JSON.stringify(record), { replace: true })
  }

  discard(claim: Claim): Promise<void> {
    return rm(claim.path, { force: true })
  }

  /** Returns the finished imports that had this path or this content, the latest of each last. */
  async finished(file: FileIdentity): Promise<ImportRecord[]> {
    const lists = await Promise.all(this.#listsOf(file).map((path) => readJson<ImportRecord[]>(path)))
    return lists.flatMap((list) => list ?? [])
  }

  /** Lists an import as finished, or takes it off the lists if it has had no effect. */
  async setFinished(record: ImportRecord, hasEffect: boolean): Promise<void> {
    const { id, path, content, startedAt, count, digest, firstDigest, rest, applied, unsuccessful } = record
    await makePrivateFolder(join(this.#folder, 'finished'))
    for (const listPath of this.#listsOf(record)) {
      const list = ((await readJson<ImportRecord[]>(listPath)) ?? []).filter((other) => other.id !== id)
      if (hasEffect)
        list.push({ id, path, content, startedAt, count, digest, firstDigest, rest, applied, unsuccessful })
      if (list.length === 0) await rm(listPath, { force: true })
      else await writePrivateFile(listPath, JSON.stringify(list.slice(-MAX_LISTED_IMPORTS)), { replace: true })
    }
  }

  /** Notes that musig writes this file, and so writes it in UTF-8. */
  async addRetryFile(path: string): Promise<void> {
    await makePrivateFolder(this.#folder)
    await writePrivateFile(this.#markOf(path), '', { replace: true })
  }

  isRetryFile(path: string): boolean {
    return existsSync(this.#markOf(path))
  }

  #markOf(path: string): string {
    return join(this.#folder, `rest-${digestOf(resolve(path))}`)
  }

  #listsOf({ path, content }: FileIdentity): string[] {
    return [`path-${digestOf(path)}`, `content-${content}`].map((name) =>
      join(this.#folder, 'finished', `${name}.json`),
    )
  }
}

export function newImport(file: FileIdentity, isAgain: boolean): UnfinishedImport {
  return {
    id: randomId(),
    ...file,
    startedAt: new Date().toISOString(),
    isAgain,
    count: 0,
    digest: '',
    firstDigest: '',
    applied: {},
    hasEffect: false,
    open: [],
    unsuccessful: { count: 0, lines: [] },
  }
}

function randomId(): string {
  return randomBytes(8).toString('hex')
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

async function readJson<T>(path: string): Promise<T | undefined> {
  try {
    return JSON.parse(await readFile(path, 'utf8')) as T
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined
    throw new MusigError('BAD_INPUT', `cannot read ${path}, which records an import: ${reasonOf(error)}`, {
      cause: error,
    })
  }
}
