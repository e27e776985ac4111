/**
 * Reads the records of imports that release 0.11.0 has stored (reference/stored-formats.md). They have the digest of an
 * import's rows in their order, and a sample of those that took effect. An input that begins with the same rows shows
 * what they were, so the record is then converted. For any other input, the sample can only refuse it.
 */
import { createHash } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { toHex } from '../../../../base/bytes.js'
import type { TransactionLine } from '../../../../protocol/machines/transaction-file-parser.js'
import { makePrivateFolder, writePrivateFile } from '../../../../system/private-files.js'
import type { ImportInput, InputParts } from '../import-input.js'
import { addApplied, type ImportRecord, newRecord, type OpenRow } from '../import-record.js'
import { type ImportRecords, namesIn, readJson } from '../import-records.js'
import { MIN_IMPORT_SIZE } from '../repeated-imports.js'
import { extendDigest } from '../row-fingerprints.js'

/** Besides those with its path or its content, an input is compared with this many of the latest imports. */
const MAX_OTHER_IMPORTS = 100
const SAMPLE_DIGITS = 16
const CONVERTED_AT_ONCE = 65_536

const FOLDERS = ['finished', 'unfinished']

interface SampledRecord {
  id: string
  path: string
  /** The digest of the file's bytes. */
  content: string
  startedAt: string
  count: number
  digest: string
  firstDigest: string
  rest?: string
  /** How often each sampled row took effect, by the start of its digest. */
  applied: Record<string, number>
  unsuccessful: ImportRecord['unsuccessful']
  /** Set in the copy for another cluster, if nobody knows how much of the import its state includes. */
  isInexact?: boolean
  /** Only an unfinished import has these fields. The last one is not stored. */
  isAgain?: boolean
  open?: OpenRow[]
  file?: string
}

type Request = Pick<InputParts, 'source' | 'signal'> & { senderKey: Uint8Array }

export function hasSampledRecords({ folder }: ImportRecords): boolean {
  return FOLDERS.some((name) => existsSync(join(folder, name)))
}

/** Copies the records to a cluster from an export. That cluster cannot look up the rows of an unfinished import. */
export async function copySampledRecords(from: ImportRecords, to: ImportRecords, mayBeLater: boolean): Promise<void> {
  const forCopy = (record: SampledRecord) => ({
    ...record,
    isInexact: record.isInexact || mayBeLater || record.open !== undefined,
    open: record.open && [],
  })
  for (const folder of FOLDERS)
    for (const name of namesIn(join(from.folder, folder))) {
      const stored = readJson<SampledRecord | SampledRecord[]>(join(from.folder, folder, name))
      if (!stored) continue
      const text = JSON.stringify(Array.isArray(stored) ? stored.map(forCopy) : forCopy(stored))
      await makePrivateFolder(join(to.folder, folder))
      await writePrivateFile(join(to.folder, folder, name), text, { replace: true })
    }
}

export class SampledRecords {
  readonly #sender: string
  #content = ''
  /** The unfinished imports of this very file that cannot be resumed. */
  #stuck: SampledRecord[] = []

  constructor(
    private readonly request: Request,
    private readonly records: ImportRecords,
    private readonly input: ImportInput,
  ) {
    this.#sender = toHex(request.senderKey)
  }

  /**
   * Converts the latest record with whose rows the input begins, and adds it to `all`. Returns another import that the
   * input repeats in a way that the converted record does not cover.
   */
  async convertMatching(all: ImportRecord[]): Promise<Pick<ImportRecord, 'name' | 'startedAt' | 'rest'> | undefined> {
    const candidates = await this.#read()
    // A file of `--rest` has the rows that remain, even if they equal rows that took effect.
    if (candidates.length === 0 || candidates.some(({ rest }) => rest && rest === this.request.source.file.path))
      return undefined
    const { begun, similar, behindPrefix } = await this.#compare(candidates)
    const isConverted = ({ id }: SampledRecord) => all.some((record) => record.id === id)
    if (begun && !isConverted(begun)) all.unshift(await this.#convert(begun))
    const later = candidates.slice(begun ? candidates.indexOf(begun) + 1 : 0).filter((one) => !isConverted(one))
    this.#stuck = later.filter((record) => record.open && this.#isSameFile(record))
    const found =
      later.findLast((record) => similar.has(record) || this.#stuck.includes(record)) ??
      behindPrefix.findLast((record) => !isConverted(record))
    return (
      found && { name: found.path, startedAt: found.startedAt, rest: found.rest ? { path: found.rest } : undefined }
    )
  }

  /** After `--again`, these would refuse every later file at their path. */
  async discardUnfinished(): Promise<void> {
    for (const { file } of this.#stuck) if (file) await rm(file, { force: true })
  }

  /** Returns the records in the order of their imports. */
  async #read(): Promise<SampledRecord[]> {
    const [finished = '', unfinished = ''] = FOLDERS.map((name) => join(this.records.folder, name))
    if (!hasSampledRecords(this.records)) return []
    const { source, signal } = this.request
    const content = createHash('sha256')
    for await (const chunk of source.file.chunks()) {
      signal?.throwIfAborted()
      content.update(chunk)
    }
    this.#content = content.digest('hex')
    const path = createHash('sha256').update(source.file.path ?? '')
    const listAt = (name: string) => readJson<SampledRecord[]>(join(finished, name)) ?? []
    const byTime = (a: SampledRecord, b: SampledRecord) => Date.parse(a.startedAt) - Date.parse(b.startedAt)
    const latest = namesIn(finished)
      .filter((name) => name.startsWith('path-'))
      .map((name) => ({ name, changedAt: statSync(join(finished, name)).mtimeMs }))
      .sort((a, b) => a.changedAt - b.changedAt)
      .slice(-MAX_OTHER_IMPORTS)
      .flatMap(({ name }) => listAt(name))
    const found = [
      ...latest.sort(byTime).slice(-MAX_OTHER_IMPORTS),
      ...[`path-${path.digest('hex')}.json`, `content-${this.#content}.json`].flatMap(listAt),
      ...namesIn(unfinished).flatMap((name) => {
        const record = readJson<SampledRecord>(join(unfinished, name))
        return record?.count ? [{ ...record, file: join(unfinished, name) }] : []
      }),
    ]
    return [...new Map(found.map((record) => [record.id, record])).values()].sort(byTime)
  }

  async #compare(candidates: readonly SampledRecord[]) {
    const counts = new Map(candidates.flatMap(({ applied }) => Object.keys(applied).map((key) => [key, 0])))
    const wanted = new Set(candidates.map(({ digest }) => digest))
    const prefixes = new Set<string>()
    const lastTurns = new Map<string, number>()
    let [turn, prefix, lastTurn] = [0, '', 1]
    for await (const item of this.input.items()) {
      const digest = this.#digestOf(item)
      const key = digest.slice(0, SAMPLE_DIGITS)
      if (counts.has(key)) {
        counts.set(key, (counts.get(key) ?? 0) + 1)
        lastTurns.set(key, turn)
      }
      if (turn === 0)
        lastTurn = Math.max(
          0,
          ...candidates.filter(({ firstDigest }) => firstDigest === digest).map((one) => one.count),
        )
      if (turn++ >= lastTurn) continue
      prefix = this.#digestOf(item, prefix)
      if (wanted.has(prefix)) prefixes.add(prefix)
    }
    const similar = candidates.filter((record) => {
      const sample = Object.entries(record.applied)
      const total = sample.reduce((sum, [, count]) => sum + count, 0)
      const common = sample.reduce((sum, [key, count]) => sum + Math.min(count, counts.get(key) ?? 0), 0)
      if (this.#isSameFile(record)) return common > 0 && 2 * common >= total
      return record.count >= MIN_IMPORT_SIZE && 2 * common > Math.min(total, turn)
    })
    const begun = candidates.findLast(({ digest }) => prefixes.has(digest))
    const end = begun?.count ?? Number.POSITIVE_INFINITY
    // A file with its newest rows first has those of earlier imports after the prefix, where they would count as new.
    const behindPrefix = similar.filter(
      ({ digest, count, applied }) =>
        !(prefixes.has(digest) && count <= end) &&
        Object.keys(applied).some((key) => (lastTurns.get(key) ?? -1) >= end),
    )
    return { begun, similar: new Set(similar), behindPrefix }
  }

  async #convert(old: SampledRecord): Promise<ImportRecord> {
    const { id, startedAt, count, unsuccessful } = old
    const record = { ...newRecord(0, old.path, this.#sender), id, series: id, startedAt, count, unsuccessful }
    record.size = old.open ? Math.max(count, MIN_IMPORT_SIZE) : count
    record.isFinished = !old.open
    // That release could resume an import with `--again` although it repeats another.
    if (old.isAgain) record.flag = 'again'
    if (old.rest) record.rest = { path: old.rest }
    // The failed rows are known only by their numbers, which differ in another format.
    const knowsFailures =
      unsuccessful.count === 0 || (unsuccessful.count === unsuccessful.lines.length && this.#isSameFile(old))
    record.isFinished ||= old.isInexact === true
    record.isInexact = old.isInexact || old.rest !== undefined || !knowsFailures
    const open = new Map(old.open?.map((row) => [row.turn, row]))
    let turn = 0
    for await (const item of this.input.items()) {
      const [before, fingerprint, row] = [record.digest, this.input.fingerprintOf(item), open.get(turn)]
      const isOwn = !('nonce' in item.content)
      record.digest = extendDigest(before, fingerprint)
      if (row) record.open.push({ ...row, before, fingerprint: isOwn && row.transaction ? fingerprint : undefined })
      else if (isOwn && !unsuccessful.lines.includes(item.line)) addApplied(record, fingerprint)
      if (record.latest.length === CONVERTED_AT_ONCE) await this.records.fileLatest(record)
      if (++turn === count) break
    }
    await this.records.save(record)
    if (old.file) await rm(old.file, { force: true })
    return record
  }

  #isSameFile({ path, content }: SampledRecord): boolean {
    return path === this.request.source.file.path || content === this.#content
  }

  /** Without `before`, the digest identifies a row wherever it stands. */
  #digestOf({ content, findsDeps, senderLabel }: TransactionLine, before = ''): string {
    const sender = 'nonce' in content ? toHex(content.nonce) : (senderLabel ?? this.#sender)
    const head = JSON.stringify([before, sender, findsDeps ? 'auto' : content.deps])
    return createHash('sha256').update(head).update(content.payload).digest('hex')
  }
}
