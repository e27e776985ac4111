/** Decides whether the import of a file begins, resumes or is refused (building/data.md, *Resuming an import*). */
import { createHash } from 'node:crypto'
import { fromJson } from '../../../base/codec.js'
import { MusigError, shellWord } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { transactionCodec, transactionId } from '../../../protocol/model/transaction.js'
import { clusterFlagSuffix } from '../cluster-folder.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { hasExpired, ImportJournal } from './import-journal.js'
import { type Claim, type FileIdentity, type ImportRecord, ImportRecords, newImport } from './import-records.js'
import type { ImportSource } from './import-source.js'
import type { InputFile } from './input-file.js'
import type { RetryFile } from './retry-file.js'
import { RowDigests } from './row-digests.js'
import { SampleComparison } from './row-sample.js'
import { LineRanges } from './tally.js'

interface JournalRequest {
  connection: Pick<ClusterConnection, 'folder' | 'manifest'>
  source: ImportSource
  machine: string
  senderKey: Uint8Array
  rest: RetryFile | undefined
  /** Whether the user wants the rows applied although earlier imports may have applied them. */
  again: boolean
  signal: AbortSignal | undefined
}

/**
 * Returns undefined for a pipe, and for a retry file that records its own progress. Throws
 * `ALREADY_EXISTS` if the import could apply a row twice, `BUSY` if it is running, and `BAD_INPUT`.
 */
export async function openJournal(request: JournalRequest): Promise<ImportJournal | undefined> {
  const { connection, source, senderKey, rest, again } = request
  const { path } = source.file
  if (path === undefined) return undefined
  // A malformed first row is refused before the whole file is read.
  for await (const _ of rowsOf(request)) break
  const file = { path, content: await digestOf(source.file, request.signal) }
  const records = new ImportRecords(connection.folder)
  const claim = await records.claim(file, again)
  try {
    await settleEarlierImports(request, records, claim, file)
    const parts = { records, claim, file, digests: new RowDigests(senderKey), rest: rest?.path }
    if (!rest?.isSource) return new ImportJournal(parts)
    await records.discard(claim)
  } catch (error) {
    if (claim.record.count === 0) await records.discard(claim)
    await claim.release()
    throw error
  }
  await claim.release()
  return undefined
}

async function settleEarlierImports(
  request: JournalRequest,
  records: ImportRecords,
  claim: Claim,
  file: FileIdentity,
): Promise<void> {
  const { source, rest, again } = request
  const { count, isAgain, startedAt } = claim.record
  if (count === 0) {
    if (again) return
    const finished = await records.finished(file)
    const repeated = await findRepeated(request, finished)
    if (repeated) throw alreadyImported(source.name, repeated)
    const previous = finished.findLast(({ path }) => path === file.path)
    return previous && refuseCorrectedFile(request, previous)
  }
  const obstacle = await findObstacle(request, claim)
  const unfinished = `the import of ${source.name} that began at ${startedAt} is unfinished`
  if (obstacle === undefined) {
    if (!rest) return
    // A file of `--rest` cannot take over the progress, and `--again` does not restart an import that can resume.
    throw new MusigError('ALREADY_EXISTS', `${unfinished}; to resume it, repeat the command without --rest`)
  }
  // Someone who repeats an interrupted command that had `--again` has not asked for a third time.
  if (again && !isAgain) return records.save(claim, newImport(file, again))
  const wayOut = isAgain ? `delete ${claim.path}` : 'add --again'
  throw new MusigError(
    'ALREADY_EXISTS',
    `${unfinished}, and ${obstacle} remove the rows that took effect from the file, and ${wayOut} to import the others`,
  )
}

/** Returns why an unfinished import cannot be resumed, and what to do. */
async function findObstacle(request: JournalRequest, { record }: Claim): Promise<string | undefined> {
  const { connection, source } = request
  if (!(await findRepeated(request, [record])))
    return `the first ${record.count} transactions, which it has sent, have changed; restore them and the flags that it had, or`
  const expired = record.open.flatMap(({ line, transaction: json }) => {
    const transaction = json === undefined ? undefined : fromJson(transactionCodec, json, 'the record of the import')
    return transaction && hasExpired(transaction) ? [{ line, transaction }] : []
  })
  const [first] = expired
  if (!first) return undefined
  const lines = new LineRanges()
  for (const { line } of expired) lines.add(line)
  const txId = transactionId(connection.manifest.clusterId, first.transaction)
  const lookup = `musig tx show ${txId}${clusterFlagSuffix(connection.folder.name)}`
  return `${lines.format(source.unit)}, which it sent last, expired with an unknown outcome; read the values that they would have changed, or look up the first with “${lookup}”; then`
}

/** Returns an import whose rows are the first rows of the input. */
async function findRepeated(
  request: JournalRequest,
  imports: readonly ImportRecord[],
): Promise<ImportRecord | undefined> {
  const digests = new RowDigests(request.senderKey)
  let candidates = imports
  for await (const item of rowsOf(request)) {
    const { turn, digest } = digests.add(item)
    const repeated = candidates.findLast((candidate) => candidate.digest === digest)
    if (repeated) return repeated
    candidates = candidates.filter(({ count, firstDigest }) => count > turn + 1 && (turn > 0 || firstDigest === digest))
    if (candidates.length === 0) break
  }
  return undefined
}

/** People correct a few rows of a file and repeat the command, which would apply all other rows again. */
async function refuseCorrectedFile(request: JournalRequest, previous: ImportRecord): Promise<void> {
  const { source, senderKey } = request
  const digests = new RowDigests(senderKey)
  const comparison = new SampleComparison(previous.applied)
  let repeatedLine: number | undefined
  for await (const item of rowsOf(request)) if (comparison.add(digests.digestOf(item))) repeatedLine ??= item.line
  if (!comparison.isSimilar(previous.unsuccessful.count)) return
  throw new MusigError(
    'ALREADY_EXISTS',
    `${source.name} has much in common with its import at ${previous.startedAt}, and ${source.unit} ${repeatedLine} for example already took effect then, so nothing was sent; keep only the transactions that are new or have failed, or to apply the whole file, add --again`,
  )
}

function alreadyImported(name: string, { count, startedAt, rest }: ImportRecord): MusigError {
  const rows = count === 1 ? `the first transaction of ${name} was` : `the first ${count} transactions of ${name} were`
  const file = shellWord(rest ?? '')
  const resume = rest === undefined ? '' : `; submit any that remain with --batch ${file} --rest ${file}`
  return new MusigError(
    'ALREADY_EXISTS',
    `${rows} already imported at ${startedAt}, so nothing was sent${resume}; to apply the whole file a second time, add --again`,
  )
}

async function* rowsOf({ source, machine, signal }: JournalRequest): AsyncGenerator<TransactionLine> {
  for await (const group of source.read(machine)) {
    signal?.throwIfAborted()
    yield* group
  }
}

async function digestOf(file: InputFile, signal: AbortSignal | undefined): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of file.chunks()) {
    signal?.throwIfAborted()
    hash.update(chunk)
  }
  return hash.digest('hex')
}
