/** `musig tx submit`: submits one transaction, or many from a file. */

import { Args, Flags } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { MusigCommand } from '../../lib/cli/base-command.js'
import { fileFlag } from '../../lib/cli/path-flags.js'
import { nameOf, readInput, readTextInput } from '../../lib/cli/read-input.js'
import type { Cell } from '../../lib/cli/render-table.js'
import { staleStateWarning } from '../../lib/cli/stale-state-warning.js'
import { sendFlags, submitSettingsOf } from '../../lib/cli/transaction-flags.js'
import { ClusterFolder } from '../../lib/cluster/cluster-folder.js'
import { dryRunLines, exceptionLines } from '../../lib/cluster/submission/describe-dry-run.js'
import { applyNotes } from '../../lib/cluster/submission/progress-notes.js'
import { type SubmitOutcome, submitMany } from '../../lib/cluster/submission/submit-many.js'
import { dryRunOne, isAccepted, type SubmitSettings, submitOne } from '../../lib/cluster/submission/submit-one.js'
import {
  exampleSubmitCommand,
  hasExampleTransaction,
} from '../../lib/cluster/submission/suggest-command-for-first-transaction.js'
import { Tally } from '../../lib/cluster/submission/tally.js'
import { MAX_BATCH_BYTES, RetryFile } from '../../lib/cluster/submission/unfinished-transactions-file.js'
import { preferOpenssl } from '../../lib/crypto/ed25519.js'
import {
  NARROW,
  TRANSACTION_COLUMNS,
  transactionRow,
  transactionText,
} from '../../lib/inspect/report/format-transaction.js'
import { isEmptyTransaction } from '../../lib/machines/no-op-transaction.js'
import { hasEmptyTransactions, parseMachineName } from '../../lib/machines/state-machine-versions.js'
import { plainDraft, readTransactionLines, trimmedLines } from '../../lib/machines/transaction-file-parser.js'
import { withFileLock } from '../../lib/system/lock-file.js'

/** How many transactions of a file are listed individually. Unsuccessful ones are always listed. */
const MAX_LISTED = 40

export default class TxSubmit extends MusigCommand {
  static override summary = 'Submit a transaction, wait for its execution and show its position in the order.'
  static override description =
    `The payload is text or JSON, in the format that the state machine expects. Transactions that share a dependency key are executed in the same order on every node. With --deps and no payload, a built-in state machine orders an empty transaction on these keys, which changes no state; clusters created by earlier releases need a payload.

With --deps auto, one signer first runs the transaction to find its keys. If the verified receipt then shows that a key was missing, the command tries again a few times. Do not use this with a state machine that acts on transaction.deps. If there are no keys to find, “auto” is taken as the name of a key.

Exit code 1 means that the transaction was rejected (it is invalid) or that it failed (it was ordered, and the state machine declined it). Exit code 3 means that the cluster was unreachable or the wait timed out. After that, or a rejection that is not “definite”, the transaction may still be executed, so check with “musig tx show ID”.

With --batch, each line of a file, or each item of a JSON list, is a transaction: {"deps":[…],"payload":…} or an operation {"op":…} of a built-in state machine. With --deps auto, a signer finds the keys of each line without “deps”, and an operation may be one of your own. By default, the transactions are sent concurrently to one signer, the same one that other clients use at that time; --to any spreads them over all signers. A transaction that gets no response in time is submitted again, and is still executed only once. The command stops sending if no result arrives for the duration of --timeout. Unsuccessful transactions are listed first. With --json there is one line for each transaction and a summary line, in which “refused” counts the transactions that the state machine declined and “failed” those without a result.

--rest saves the transactions that did not succeed in a file that you can pass to --batch and --rest, even days later. A transaction whose outcome is unknown, as after a rejection that is not definite, is saved with the same id, so it cannot be executed twice. Any other is saved as you wrote it. Ctrl-C waits for the transactions in flight. The file is valid even if the command is killed, and is deleted when no transaction remains.`
  static override examples = [
    `<%= config.bin %> tx submit '{"op":"open","account":"alice","amount":100}' --deps acct:alice`,
    `<%= config.bin %> tx submit '{"op":"transfer","from":"alice","to":"bob","amount":1}' --deps auto`,
    '<%= config.bin %> tx submit --deps acct:alice   # an empty transaction',
    '<%= config.bin %> tx submit hello --deps greetings --cluster log   # after cluster up --machine append --cluster log',
    '<%= config.bin %> tx submit --payload order.json --deps stock:17 --as shop --json',
    'echo hello | <%= config.bin %> tx submit --payload - --wait none',
    '<%= config.bin %> tx submit --batch transfers.jsonl --deps auto --rest rest.jsonl',
    '<%= config.bin %> tx submit --batch rest.jsonl --rest rest.jsonl',
  ]
  static override args = { payload: Args.string({ ignoreStdin: true, description: 'The payload: text or JSON.' }) }
  static override flags = {
    deps: Flags.string({
      description:
        'Dependency keys, or “auto” to let a signer find them. Write auto,auto for a single key that is named auto.',
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ',',
      helpValue: 'K,K…|auto',
    }),
    payload: fileFlag({ description: 'Read the payload unchanged from this file, - for stdin.' }),
    batch: fileFlag({
      description: 'Submit the transactions in this file (JSON lines or one JSON list), - for stdin.',
      helpValue: 'FILE.jsonl',
    }),
    rest: fileFlag({
      description: 'With --batch, save the transactions that did not succeed in this file, to submit them again.',
      helpValue: 'FILE.jsonl',
    }),
    'dry-run': Flags.boolean({
      description:
        'Order nothing, and show what the transaction would do on the state of one signer: its receipt, its changes, its log, the budget that it uses, and any exception or undeclared key. Needs a keyed state machine.',
      exclusive: ['batch'],
    }),
    ...sendFlags,
  }

  async run(): Promise<object | undefined> {
    const { args, flags } = await this.parse(TxSubmit)
    const sending = submitSettingsOf(flags, this.home(flags))
    const sources = [args.payload, flags.payload, flags.batch].filter((source) => source !== undefined)
    if (sources.length > 1) throw new MusigError('BAD_INPUT', 'give one of: a payload, --payload FILE, --batch FILE')
    const folder = new ClusterFolder(sending.home, sending.cluster)
    const first = () => exampleSubmitCommand(folder)
    const acceptsEmpty = () => hasEmptyTransactions(parseMachineName(folder.manifest(folder.read()).machine))
    if (sources.length === 0 && !(flags.deps && acceptsEmpty()))
      throw new MusigError(
        'BAD_INPUT',
        `nothing to submit: give a payload, --payload FILE or --batch FILE, as in: ${first()}`,
      )
    if (flags.batch !== undefined) {
      const isAuto = flags.deps?.join() === 'auto'
      if (flags.deps && !isAuto)
        throw new MusigError(
          'BAD_INPUT',
          'with --batch, --deps can only be “auto”; give other dependency keys on each line of the file',
        )
      const { batch, rest } = flags
      const submit = () => this.submitFile(sending, batch, rest, isAuto)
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
      const trial = await this.interruptible((signal) => dryRunOne({ ...sending, signal }, content))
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
    if (result.exception) for (const line of exceptionLines(result.exception)) this.log(line)
    else if (result.status === 'rejected' && !this.jsonEnabled() && hasExampleTransaction(folder))
      this.note(`Example of a valid transaction for this cluster: ${first()}`)
    return result
  }

  private async submitFile(
    sending: SubmitSettings,
    file: string,
    restFile: string | undefined,
    isAuto: boolean,
  ): Promise<undefined> {
    const text = applyNotes(await readTextInput(file, MAX_BATCH_BYTES), nameOf(file))
    const rest = restFile === undefined ? undefined : await RetryFile.open(restFile, file)
    const startedAt = performance.now()
    const tally = new Tally(MAX_LISTED)
    let given = 0
    const send = async (reportProgress: (detail: string) => void, signal: AbortSignal) => {
      if (rest) signal.addEventListener('abort', () => reportProgress('waiting for the transactions in flight'))
      await submitMany(
        { ...sending, signal },
        {
          rest,
          contentsOf: (machine) => {
            const lines = readTransactionLines(text, machine, nameOf(file), isAuto)
            given = lines.length
            const trimmed = trimmedLines(lines)
            if (trimmed.length > 0) this.warn(`white space around dependency keys was removed in ${linesText(trimmed)}`)
            return lines
          },
          done: (sent) => {
            tally.add(sent)
            const { length } = tally.unsuccessful
            reportProgress(`${tally.count} of ${given}${length > 0 ? `, ${length} unsuccessful` : ''}`)
            if (this.jsonEnabled()) this.logJsonLine(documentOf(sent))
          },
        },
      )
    }
    // After Ctrl-C, the results received so far are still printed.
    const isStopped = await this.interruptible(async (signal) => {
      await this.steps([{ title: 'Submit transactions', run: (reportProgress) => send(reportProgress, signal) }])
      return signal.aborted
    })
    const summary = tally.summarize(performance.now() - startedAt)
    if (summary.failed > 0) process.exitCode = 3
    else if (summary.refused + summary.rejected > 0) this.markCheckFailed()
    if (this.jsonEnabled()) this.logJsonLine({ summary })
    else this.printResults(tally, summary, isStopped)
    if (!this.jsonEnabled() && rest && rest.left > 0)
      this.log(`The remaining transactions are in ${restFile}; submit them again with --batch and --rest`)
    if (isStopped) this.stopped(undefined, `${given - tally.count} of ${given} transactions were not sent`)
  }

  private printResults(tally: Tally, summary: ReturnType<Tally['summarize']>, isStopped: boolean): void {
    const others = tally.unsuccessful.toSorted((a, b) => a.line - b.line)
    const notSubmitted = others.filter(({ error }) => error?.definite)
    const [first] = notSubmitted
    if (first?.error && notSubmitted.length === tally.count && !isStopped)
      throw new MusigError(first.error.code, `nothing was sent: ${first.error.message}`)
    const unsuccessful = others.filter(({ error }) => !error?.definite)
    const succeeded = tally.firstSucceeded.slice(0, Math.max(0, MAX_LISTED - unsuccessful.length))
    const shown = [...unsuccessful, ...succeeded]
    if (shown.length > 0) this.table(['line', 'via', ...TRANSACTION_COLUMNS], shown.map(rowOf), NARROW)
    if (summary.accepted > succeeded.length) this.log(`and ${summary.accepted - succeeded.length} more that succeeded`)
    const { sent, accepted, refused, rejected, failed, fast, slow, latencyMs, seconds } = summary
    const uncertain = others.filter(({ result }) => result?.definite === false).length
    const counts: [number, string][] = [
      [accepted, 'succeeded'],
      [refused, 'failed (ordered, but declined by the state machine)'],
      [rejected - uncertain, 'rejected (invalid, never ordered)'],
      [uncertain, 'rejected, but not definitely (they may still be executed)'],
      [failed - notSubmitted.length, 'timed out (they may still be executed)'],
      [notSubmitted.length, 'not submitted'],
    ]
    const countTexts = counts.filter(([count]) => count > 0).map(([count, what]) => `${count} ${what}`)
    this.log()
    this.log(`${sent} sent in ${seconds} s: ${countTexts.join(', ')}`)
    if (first?.error)
      this.log(`Not submitted: ${linesText(notSubmitted.map(({ line }) => line))} (${first.error.message})`)
    if (fast + slow > 0)
      this.log(
        `${fast} on the fast path, ${slow} on the slow path; latency p50 ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms`,
      )
  }
}

function documentOf({ line, to, txId, result, error }: SubmitOutcome): object {
  return {
    line,
    to,
    ...(result ?? { error: error && { code: error.code, message: error.message, definite: error.definite } }),
    txId,
  }
}

function rowOf({ line, to, txId, result, error }: SubmitOutcome): Cell[] {
  const row = result
    ? transactionRow(result)
    : [txId?.slice(0, 8), undefined, undefined, undefined, undefined, undefined, error?.message]
  return [line, to, ...row]
}

/** Formats line numbers as ranges, such as “lines 1–3, 7”. */
function linesText(lines: readonly number[]): string {
  const ranges: [first: number, last: number][] = []
  for (const line of lines) {
    const range = ranges.at(-1)
    if (range?.[1] === line - 1) range[1] = line
    else ranges.push([line, line])
  }
  return `line${lines.length > 1 ? 's' : ''} ${ranges.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(', ')}`
}
