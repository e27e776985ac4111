/**
 * Passes the records of imports on to a cluster that starts from an export. An export does not say which rows it
 * includes, so `state export` leaves a *mark* beside the records: how far each import had come.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { makePrivateFolder, writePrivateFile } from '../../../system/private-files.js'
import { makeSecretFolder } from '../../../system/secret-folder.js'
import { type ClusterFolder, clustersOf } from '../cluster-folder.js'
import { copySampledRecords, hasSampledRecords } from './formats/sampled-records.js'
import { type ImportRecord, uncertainRowsOf } from './import-record.js'
import { ImportRecords, namesIn, readJson } from './import-records.js'
import { settleUncertainRows, type Tracer } from './uncertain-rows.js'

const MAX_MARKS = 1000
/** The folder in the home that has the records of removed clusters, by their ids. */
const KEPT_FOLDER = 'kept-imports'

type Folder = Pick<ClusterFolder, 'path'>
type Genesis = NonNullable<Manifest['genesisState']>

/** By the id of each import, what was different about its record at the export. */
type Mark = Record<string, Partial<ImportRecord> & Pick<ImportRecord, 'applied'>>

/** Runs an export, and leaves its mark. A backup must not fail for want of one, so it may be left out. */
export async function withExportMark<T extends Genesis>(
  folder: Folder,
  { genesisState }: Pick<Manifest, 'genesisState'>,
  tracer: Tracer,
  exportState: () => Promise<T>,
): Promise<T> {
  const records = new ImportRecords(folder)
  const takeMark = async () => {
    await inheritImports(folder, genesisState)
    // Even without any import, the mark tells that all later ones are missing from the export.
    return records.locked(() => markOf(records, tracer))
  }
  const before = await takeMark().catch(ignoreOwnError)
  const exported = await exportState()
  if (before) await saveMark(records, before, exported).catch(ignoreOwnError)
  return exported
}

async function markOf(records: ImportRecords, tracer: Tracer): Promise<Mark> {
  const { all, running } = await records.list()
  const mark: Mark = {}
  for (const record of all) {
    let isExact = !running.has(record.id)
    if (isExact && uncertainRowsOf(record).length > 0) {
      const fates = await settleUncertainRows(record, tracer).catch(ignoreOwnError)
      isExact = fates !== undefined && [...fates.values()].every((fate) => fate === 'unseen')
      await records.save(record)
    }
    const { applied, count, digest, unsuccessful, isFinished } = record
    // The transactions are signed for this cluster, so the next one gives their rows new ones.
    const open = record.open.map(({ turn, line, before }) => ({ turn, line, before }))
    mark[record.id] = isFinished ? { applied } : { applied, count, digest, unsuccessful, isFinished, open }
    if (!isExact) mark[record.id] = { applied, isInexact: true }
  }
  return mark
}

function saveMark(records: ImportRecords, mark: Mark, exported: Genesis): Promise<void> {
  return records.locked(async () => {
    const { all, running } = await records.list()
    // Nobody knows which of the rows that were sent during the export it includes.
    for (const { id, applied } of all)
      if (running.has(id) || applied !== mark[id]?.applied) mark[id] = { applied, isInexact: true }
    const path = markPath(records, exported)
    const folder = dirname(path)
    await makePrivateFolder(folder)
    await writePrivateFile(path, JSON.stringify(mark), { replace: true })
    const paths = namesIn(folder).map((name) => join(folder, name))
    const changedAt = new Map(paths.map((one) => [one, statSync(one).mtimeMs]))
    paths.sort((a, b) => (changedAt.get(a) ?? 0) - (changedAt.get(b) ?? 0))
    for (const old of paths.slice(0, -MAX_MARKS)) await rm(old, { force: true })
  })
}

/**
 * Copies the records of the exported cluster, if they are in the same home and have not been copied yet. `source` is
 * the id of that cluster. With it, the records are also found for an export that has no mark.
 */
export async function inheritImports(folder: Folder, genesis: Genesis | undefined, source?: Id): Promise<void> {
  const records = new ImportRecords(folder)
  const done = join(records.folder, 'inherited')
  if (!genesis || existsSync(done)) return
  const home = homeOf(folder)
  const kept = join(home, KEPT_FOLDER)
  const clusters = clustersOf(home).filter(({ path }) => path !== folder.path)
  const others = [...clusters, ...(existsSync(kept) ? readdirSync(kept) : []).map((id) => ({ path: join(kept, id) }))]
  const marked = others.find((other) => existsSync(markPath(new ImportRecords(other), genesis)))
  const origin =
    marked ?? (source && (clusters.find((other) => idOf(other) === source) ?? { path: join(kept, source) }))
  const from = origin && new ImportRecords(origin)
  if (!from || !existsSync(from.folder)) return
  await records.locked(async () => {
    // A cluster that has its own records is older than the mark, which is then of a copy of its state.
    if (existsSync(done) || (await records.list()).all.some(({ number }) => number > 0)) return
    await from.locked(() => copyRecords(from, records, readJson<Mark>(markPath(from, genesis))))
    await writePrivateFile(done, '')
  })
}

async function copyRecords(from: ImportRecords, to: ImportRecords, mark: Mark | undefined): Promise<void> {
  const { all } = await from.list()
  const last = all.at(-1)?.number ?? 0
  const ids = new Set(all.map(({ id }) => id))
  for (const record of all) {
    // Without the first import of a series, the rows that a later one has skipped may be all that remains of it.
    const isLastTrace = record.flag === 'only-new' && !ids.has(record.series) && from.flaggedCount(record) > 0
    const inexact = { applied: record.applied, isInexact: true }
    const then: Mark[string] | undefined = mark?.[record.id] ?? (!mark || isLastTrace ? inexact : undefined)
    // The import began after the export.
    if (!then) continue
    const latest = record.latest.slice(0, Math.max(0, record.latest.length - (record.applied - then.applied)))
    // The numbers stay below those of the new cluster's own imports. The file of `--rest` lacks the lost rows.
    const [number, lastUse] = [record.number - last, record.number - last]
    await to.copy({ ...record, isFinished: true, open: [], rest: undefined, ...then, latest, number, lastUse }, from)
  }
  await copySampledRecords(from, to, mark === undefined)
}

/** Keeps the records of a cluster that is about to be removed, if a new cluster may start from one of its exports. */
export async function keepImports(folder: ClusterFolder): Promise<void> {
  const records = new ImportRecords(folder)
  const id = idOf(folder)
  const hasRecords = !records.isEmpty || hasSampledRecords(records)
  if (id === undefined || !hasRecords || !existsSync(join(records.folder, 'exports'))) return
  const kept = new ImportRecords({ path: join(homeOf(folder), KEPT_FOLDER, id) })
  await rm(kept.folder, { recursive: true, force: true })
  // The records have the payloads that were in flight.
  await makeSecretFolder(join(homeOf(folder), KEPT_FOLDER))
  await makePrivateFolder(dirname(kept.folder))
  await rename(records.folder, kept.folder)
}

function markPath(records: ImportRecords, { digest, checksum }: Genesis): string {
  return join(records.folder, 'exports', `${digest}-${checksum}.json`)
}

function homeOf({ path }: Folder): string {
  return dirname(dirname(path))
}

function idOf(folder: ClusterFolder): Id | undefined {
  try {
    return folder.read().id
  } catch (error) {
    return ignoreOwnError(error)
  }
}

function ignoreOwnError(error: unknown): undefined {
  if (!(error instanceof MusigError)) throw error
  return undefined
}
