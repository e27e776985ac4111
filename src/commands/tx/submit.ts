/** `musig tx submit`: submits one transaction, or many from a file. */

import { Args, Flags } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { explainChangingKeys } from '../../lib/client/submitting/changing-keys.js'
import { NARROW, TRANSACTION_COLUMNS, transactionText } from '../../lib/inspect/report/format-transaction.js'
import { isEmptyTransaction } from '../../lib/protocol/machines/no-op-transaction.js'
import { hasEmptyTransactions, parseMachineName } from '../../lib/protocol/machines/state-machine-versions.js'
import { hasTrimmedKey, plainDraft } from '../../lib/protocol/machines/transaction-file-parser.js'
import { preferOpenssl } from '../../lib/system/crypto/ed25519.js'
import { withFileLock } from '../../lib/system/lock-file.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { checkPayloadAfterKeys } from '../../lib/tools/cli/key-taken-as-payload.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { readInput } from '../../lib/tools/cli/read-input.js'
import { staleStateWarning } from '../../lib/tools/cli/stale-state-warning.js'
import { encodingOf, tableFlags, tableOptionsOf } from '../../lib/tools/cli/table-flags.js'
import { sendFlags, submitSettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import type { EarlierProgress } from '../../lib/tools/cluster/import/import-journal.js'
import type { RepeatFlag } from '../../lib/tools/cluster/import/import-record.js'
import { ImportRecords } from '../../lib/tools/cluster/import/import-records.js'
import { ImportReport } from '../../lib/tools/cluster/import/import-report.js'
import { ImportSource, type SourceOptions } from '../../lib/tools/cluster/import/import-source.js'
import { openInputFile } from '../../lib/tools/cluster/import/input-file.js'
import { RetryFile } from '../../lib/tools/cluster/import/retry-file.js'
import { runImport } from '../../lib/tools/cluster/import/run-import.js'
import type { RowOutcome } from '../../lib/tools/cluster/import/tally.js'
import { LineRanges, Tally } from '../../lib/tools/cluster/import/tally.js'
import { dryRunLines, exceptionLines } from '../../lib/tools/cluster/submission/describe-dry-run.js'
import {
  dryRunAsAccount,
  dryRunOne,
  isAccepted,
  type SubmitSettings,
  submitOne,
} from '../../lib/tools/cluster/submission/submit-one.js'
import {
  exampleSubmitCommand,
  hasExampleTransaction,
} from '../../lib/tools/cluster/submission/suggest-command-for-first-transaction.js'

/** While the input is checked, the progress is shown after this many lines. */
const CHECKED_PER_REPORT = 10_000

export default class TxSubmit extends MusigCommand {
  static override summary = 'Submit a transaction, wait for its execution and show its position in the order.'
  static override description =
    'The payload is text or JSON, in the format that the state machine expects. With --batch, the command imports a file of JSON or CSV (docs/building/data.md). Exit code 1: the transaction was rejected, or the state machine declined it. Exit code 3: the cluster was unreachable or the wait timed out. After that, or a rejection that is not “definite”, the transaction may still be executed, so check with “musig tx show ID”. See docs/reference/command-details.md.'
  static override examples = [
    `<%= config.bin %> tx submit '{"op":"open","account":"alice","amount":9}' --deps acct:alice`,
    '<%= config.bin %> tx submit --deps acct:alice   # an empty transaction',
    `<%= config.bin %> tx submit '{"op":"transfer","from":"alice","to":"bob","amount":1}' --deps acct:alice,acct:bob`,
    '<%= config.bin %> tx submit hello --deps greetings --cluster log   # after cluster up --machine append --cluster log',
    '<%= config.bin %> tx submit --payload order.json --deps stock:17 --as shop --json',
    `<%= config.bin %> tx submit '{"op":"cancel","ref":"a1"}' --dry-run --account ann@north`,
    'echo hello | <%= config.bin %> tx submit --payload - --wait none',
    '<%= config.bin %> tx submit --batch transfers.jsonl --deps auto --rest rest.jsonl',
    '<%= config.bin %> tx submit --batch items.csv --field op=addItem --number price,stock --deps auto --rest rest.jsonl',
    '<%= config.bin %> tx submit --batch rest.jsonl --rest rest.jsonl',
    '<%= config.bin %> tx submit --batch corrected.jsonl --deps auto --only-new',
  ]
  static override args = { payload: Args.string({ ignoreStdin: true, description: 'The payload: text or JSON.' }) }
  static override flags = {
    deps: Flags.string({
      description:
        'Dependency keys, separated by commas, or “auto” to let a signer find them. Write auto,auto for a single key that is named auto.',
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ',',
      helpValue: 'K,K…|auto',
    }),
    payload: fileFlag({ description: 'Read the payload unchanged from this file, - for stdin.' }),
    batch: fileFlag({
      description: 'Submit the transactions in this file (JSON or CSV), - for stdin.',
      helpValue: 'FILE',
    }),
    rest: fileFlag({
      description: 'With --batch, save the transactions that did not succeed in this file, to submit them again.',
      helpValue: 'FILE.jsonl',
    }),
    again: Flags.boolean({
      description:
        'With --batch, apply all rows although they repeat an earlier import. An unfinished import without --rest still resumes if it can.',
      dependsOn: ['batch'],
    }),
    'only-new': Flags.boolean({
      description: 'With --batch, skip the rows that have taken effect in the earlier imports that the input repeats.',
      dependsOn: ['batch'],
      exclusive: ['again'],
    }),
    'dry-run': Flags.boolean({
      description:
        'Order nothing, and show what the transaction would do on the state of one signer: its receipt, its changes, its log, the budget that it uses, and any exception or undeclared key. Needs a keyed state machine.',
      exclusive: ['batch'],
    }),
    account: Flags.string({
      description:
        'With --dry-run, act as this account of a musig-paxos/app application, such as ann@north. It need not have signed in. The signer finds the keys.',
      helpValue: 'ACCOUNT',
    }),
    ...tableFlags,
    ...sendFlags,
  }

  async run(): Promise<object | undefined> {
    const { args, flags } = await this.parse(TxSubmit)
    const { account } = flags
    if (account !== undefined && !flags['dry-run'])
      throw new MusigError('BAD_INPUT', `only the devices of ${account} can submit as that account; add --dry-run`)
    if (account !== undefined && (flags.as !== undefined || (flags.deps?.join() ?? 'auto') !== 'auto'))
      throw new MusigError('BAD_INPUT', '--account chooses the sender and the keys; leave out --as and --deps')
    const sending = submitSettingsOf(flags, this.home(flags))
    const sources = [args.payload, flags.payload, flags.batch].filter((source) => source !== undefined)
    if (sources.length > 1) throw new MusigError('BAD_INPUT', 'give one of: a payload, --payload FILE, --batch FILE')
    const folder = new ClusterFolder(sending.home, sending.cluster)
    const first = () => exampleSubmitCommand(folder)
    const machine = () => folder.manifest(folder.read()).machine
    const acceptsEmpty = () => hasEmptyTransactions(parseMachineName(machine()))
    checkPayloadAfterKeys(this.argv, args.payload, machine)
    if (sources.length === 0 && !(flags.deps && acceptsEmpty()))
      throw new MusigError(
        'BAD_INPUT',
        `nothing to submit: give a payload, --payload FILE or --batch FILE, as in: ${first()}`,
      )
    if (flags.batch !== undefined) {
      const { batch, rest } = flags
      const deps = flags.deps?.join() === 'auto' ? 'auto' : flags.deps
      const table = tableOptionsOf(flags)
      const encoding = await encodingFor(folder, batch, rest, encodingOf(flags.encoding))
      const flag = (['again', 'only-new'] as const).find((name) => flags[name])
      const submit = () => this.submitFile(sending, batch, rest, { deps, table, encoding, flag })
      // The lock also covers the reading of the input, which may be the same file.
      return rest === undefined ? submit() : withFileLock(rest, submit)
    }
    if (flags.rest !== undefined)
      throw new MusigError('BAD_INPUT', '--rest needs --batch; to check on a single transaction, run: musig tx show ID')
    const payload =
      flags.payload === undefined ? utf8(args.payload ?? '') : Uint8Array.from(await readInput(flags.payload))
    const draft = plainDraft(flags.deps ?? [], payload)
    const content = flags.deps?.join() === 'auto' ? { deps: 'auto' as const, payload } : draft
    // An empty argument, file or pipe is more likely a mistake than a request for no effect.
    if (sources.length > 0 && isEmptyTransaction(draft) && acceptsEmpty())
      this.warn('the payload is empty, so this transaction changes no state')
    preferOpenssl()
    if (flags['dry-run']) {
      const trial = await this.interruptible((signal) =>
        account === undefined
          ? dryRunOne({ ...sending, signal }, content)
          : dryRunAsAccount({ ...sending, signal }, account, payload),
      )
      const warning = staleStateWarning('the state of this dry run', trial.ageMs)
      if (warning) this.warn(warning)
      if (!trial.receipt.ok) this.markCheckFailed()
      for (const line of dryRunLines(trial)) this.log(line)
      return trial
    }
    const result = await this.interruptible((signal) => submitOne({ ...sending, signal }, content))
    if (isAccepted(result) && result.deps?.join() === 'auto')
      this.warn('no other key was found, so the transaction has the key “auto”; write --deps auto,auto to mean that')
    if (!isAccepted(result)) this.markCheckFailed()
    this.draw((options) => transactionText(result, options))
    const { attempts = 1 } = result
    if (attempts > 1) this.log(`This was attempt ${attempts}; the others lacked a key and changed nothing.`)
    const advice = result.receipt?.ok === false && explainChangingKeys(result.receipt.reason, attempts)
    if (advice) this.warn(`the transaction has failed, because ${advice}`)
    if (result.exception) for (const line of exceptionLines(result.exception)) this.log(line)
    else if (result.status === 'rejected' && !this.jsonEnabled() && hasExampleTransaction(folder))
      this.note(`Example of a valid transaction for this cluster: ${first()}`)
    return result
  }

  private async submitFile(
    sending: SubmitSettings,
    file: string,
    restFile: string | undefined,
    options: SourceOptions & { flag: RepeatFlag | undefined },
  ): Promise<undefined> {
    const input = await openInputFile(file)
    try {
      const source = await ImportSource.open(input, options, (message) => this.warn(message))
      if (source.unit !== 'row' && options.table.fields.length + options.table.numbers.length > 0)
        this.warn(`--field and --number have no effect, because ${source.name} is JSON and not a table`)
      if (source.unit !== 'row' && options.table.booleans?.length)
        this.warn(`--boolean has no effect, because ${source.name} is JSON and not a table`)
      const rest = restFile === undefined ? undefined : await RetryFile.open(restFile, file)
      await this.importFrom(sending, source, rest, options.flag)
    } finally {
      await input.close()
    }
  }

  private async importFrom(
    sending: SubmitSettings,
    source: ImportSource,
    rest: RetryFile | undefined,
    flag: RepeatFlag | undefined,
  ): Promise<void> {
    const { unit } = source
    const startedAt = performance.now()
    const tally = new Tally()
    const report = new ImportReport(unit, (line) => this.log(line))
    const trimmed = new LineRanges()
    let total: number | undefined
    let earlier: EarlierProgress | undefined
    let skipped = 0
    let isUnfinished = false
    const send = (reportProgress: (detail: string) => void, signal: AbortSignal) => {
      signal.addEventListener('abort', () => reportProgress('waiting for the transactions in flight'))
      return runImport(
        { ...sending, signal },
        {
          source,
          rest,
          flag,
          onUnfinished: () => {
            isUnfinished = true
          },
          onChecked: (item) => {
            if (hasTrimmedKey(item)) trimmed.add(item.line)
            if (item.line % CHECKED_PER_REPORT === 0) reportProgress(`checking ${unit} ${item.line}`)
          },
          onStart: (rowCount, resumed, skippedRows) => {
            skipped = skippedRows
            total = rowCount
            earlier = resumed
            if (trimmed.count > 0)
              this.warn(`white space around dependency keys was removed in ${trimmed.format(unit)}`)
          },
          onOutcome: (outcome) => {
            tally.add(outcome)
            const unsuccessful = tally.count - tally.kinds.accepted
            const problems = unsuccessful > 0 ? `, ${unsuccessful} unsuccessful` : ''
            reportProgress(`${tally.count}${total === undefined ? '' : ` of ${total}`}${problems}`)
            if (this.jsonEnabled()) this.logJsonLine(documentOf(outcome))
            else report.add(outcome)
          },
        },
      )
    }
    // After Ctrl-C or an error, the results received so far are still printed.
    let failure: MusigError | undefined
    const isStopped = await this.interruptible(async (signal) => {
      await this.steps([{ title: 'Submit transactions', run: (reportProgress) => send(reportProgress, signal) }]).catch(
        (error: unknown) => {
          if (tally.count === 0 || !(error instanceof MusigError)) throw error
          failure = error
        },
      )
      return signal.aborted
    })
    if (earlier) this.printEarlier(earlier, unit)
    this.printResults(tally, report, { isStopped, earlier, skipped, durationMs: performance.now() - startedAt })
    if (isUnfinished) this.log('The import is unfinished; repeat the command to resume it.')
    if (rest && rest.left > 0)
      this.log(`The remaining transactions are in ${rest.path}; submit them again with --batch and --rest`)
    const sent = tally.count + (earlier?.ended ?? 0)
    if (failure) {
      const advice = rest ? `go on with ${rest.path}` : 'leave them as they are, and repeat the command'
      const message = `${failure.message}; the first ${sent} transactions were submitted, so ${advice}`
      throw new MusigError(failure.code, message, { cause: failure })
    }
    const unsent = total === undefined ? `all but the first ${sent}` : `${total - tally.count} of ${total}`
    if (isStopped) this.stopped(undefined, `${unsent} transactions were not sent`)
  }

  private printEarlier({ startedAt, ended, unsuccessful }: EarlierProgress, unit: string): void {
    this.log(
      `Resumed the import that began at ${startedAt}, after ${ended} ${ended === 1 ? 'transaction' : 'transactions'}.`,
    )
    if (unsuccessful.count === 0) return
    this.markCheckFailed()
    const lines = new LineRanges()
    for (const line of unsuccessful.lines.toSorted((a, b) => a - b)) lines.add(line)
    const unlisted = unsuccessful.count - lines.count
    this.log(`Failed or rejected before: ${lines.format(unit)}${unlisted > 0 ? ` and ${unlisted} more` : ''}`)
  }

  private printResults(
    tally: Tally,
    report: ImportReport,
    {
      isStopped,
      earlier,
      skipped,
      durationMs,
    }: { isStopped: boolean; earlier: EarlierProgress | undefined; skipped: number; durationMs: number },
  ): void {
    const summary = tally.summarize(durationMs)
    if (summary.failed > 0) process.exitCode = 3
    else if (summary.refused + summary.rejected > 0) this.markCheckFailed()
    if (this.jsonEnabled())
      return this.logJsonLine({ summary: { ...summary, ...(earlier && { earlier }), ...(skipped > 0 && { skipped }) } })
    const { firstError } = tally
    if (firstError && tally.notSubmitted.count === tally.count && !isStopped)
      throw new MusigError(firstError.code, `nothing was sent: ${firstError.message}`)
    report.printProblems()
    const succeeded = report.successRows()
    if (succeeded.length > 0) this.table([report.title, 'via', ...TRANSACTION_COLUMNS], succeeded, NARROW)
    if (tally.count > 0 || !(earlier || skipped > 0)) report.printSummary(tally, durationMs)
    if (skipped > 0)
      this.log(`Skipped ${skipped} ${skipped === 1 ? 'row that was' : 'rows that were'} already imported.`)
  }
}

/**
 * Returns the encoding in which the input is read. A retry file is always UTF-8, and a user who
 * submits it with the flags of the first command would otherwise import garbled text.
 */
async function encodingFor(
  folder: ClusterFolder,
  batch: string,
  rest: string | undefined,
  named: string | undefined,
): Promise<string | undefined> {
  if (named === undefined || !folder.hasRecord()) return named
  const records = new ImportRecords(folder)
  if (rest !== undefined) await records.addRetryFile(rest)
  return records.isRetryFile(batch) ? undefined : named
}

function documentOf({ line, to, txId, result, error, overtakenBy }: RowOutcome): object {
  return {
    line,
    to,
    ...(result ?? { error: error && { code: error.code, message: error.message, definite: error.definite } }),
    txId,
    ...(overtakenBy !== undefined && { overtakenBy }),
  }
}
