/**
 * Imports a file, with the result of applying its rows one by one (protocol/clients.md,
 * *Transactions in order*). The rows go in *runs*, and a run is sent when the one before it has
 * ended. `run-planner.ts` chooses a run and finds its keys. A row is signed shortly before it is
 * sent, so that it cannot expire while it waits, and is saved before it is sent.
 */
import { present } from '../../../base/errors.js'
import { defaultAttemptsOf } from '../../../client/submitting/submit-new.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { defaultExpiry } from '../../../protocol/model/retention.js'
import { signTransaction, type Transaction } from '../../../protocol/model/transaction.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import { writeTimeoutMs } from '../default-timeouts.js'
import { type ClusterConnection, withCluster } from '../open-cluster-client.js'
import { findCurrentMachine } from '../submission/find-current-machine.js'
import type { SubmitSettings } from '../submission/submit-one.js'
import { findDataVersion } from './data-version.js'
import type { EarlierProgress, ImportJournal } from './import-journal.js'
import { ImportProgress } from './import-progress.js'
import type { RepeatFlag } from './import-record.js'
import type { ImportSource } from './import-source.js'
import { inheritImports } from './inherited-records.js'
import { InputCheck } from './input-check.js'
import { openJournal } from './open-journal.js'
import { findOvertaken } from './overtaking.js'
import type { RetryFile } from './retry-file.js'
import { type Outcome, RetryingSubmitter, type Submittable } from './retrying-submitter.js'
import { RowQueue } from './row-queue.js'
import { countIndependent, isSigned, keysOf, type Row, RunPlanner, type Step } from './run-planner.js'
import { Senders } from './sender-keys.js'
import type { RowOutcome } from './tally.js'
import { tracerFor } from './uncertain-rows.js'

export interface ImportOptions {
  source: ImportSource
  /** The file for rows that must be submitted again. */
  rest?: RetryFile | undefined
  /** What to do if the input repeats an earlier import. Without a flag, it is refused. */
  flag?: RepeatFlag | undefined
  /** How many rows are checked before the first one is sent. */
  checkedFirst?: number | undefined
  /** Called for each row that is checked ahead of its turn. */
  onChecked(item: TransactionLine): void
  /**
   * Called before the first row is sent. The number of remaining rows is unknown unless all were checked. `skipped`
   * counts the rows that other imports have applied.
   */
  onStart(rowCount: number | undefined, earlier: EarlierProgress | undefined, skipped: number): void
  /** Called at the end if repeating the import would resume it. */
  onUnfinished?(): void
  /** Called when a row is finished. Rows that an interruption leaves unsent are left out. */
  onOutcome(outcome: RowOutcome): void
}

/** Checking more rows first would keep the user waiting. */
const CHECKED_FIRST = 100_000
/** A row that was signed while the previous run was in flight is signed again after this many seconds. */
const MAX_SIGNATURE_AGE = 2

/**
 * Submits the rows to the signer that default clients currently use, unless `to` names another
 * signer. Sending stops when the signal aborts, when no result has arrived for `timeoutMs`, or at a
 * malformed row, whose `BAD_INPUT` is thrown after the rows in flight have their outcomes.
 */
export function runImport(settings: SubmitSettings, options: ImportOptions): Promise<void> {
  const { source, rest, flag, checkedFirst = CHECKED_FIRST, onChecked, onOutcome } = options
  const { signal } = settings
  // The requests in flight may finish after an interruption. Otherwise their outcomes would be unknown
  // permanently if the import is resumed after their receipts are pruned.
  return withCluster({ ...settings, signal: undefined }, async (connection) => {
    const { folder, manifest } = connection
    const machine = await findCurrentMachine(connection)
    const senders = await Senders.open(connection, settings)
    const { timeoutMs = writeTimeoutMs(manifest) } = settings
    const dataVersion = await findDataVersion(connection, machine, timeoutMs)
    const tracer = tracerFor(connection, timeoutMs)
    const request = { folder, source, machine, rest, flag, dataVersion, tracer, checkedFirst, signal }
    await inheritImports(folder, manifest.genesisState)
    const journal = await openJournal({ ...request, senderKey: senders.given.publicKey })
    const { selection, earlier } = journal
    const progress = rest && new ImportProgress(rest, senders)
    const check = new InputCheck({ source, machine, senders, selection, progress, rest, signal, onChecked })
    try {
      const rowCount = await check.begin(checkedFirst)
      const { skipped } = selection
      options.onStart(rowCount && rowCount - skipped - (earlier?.ended ?? 0), earlier, skipped)
      const queue = new RowQueue(journal.remaining(source.read(machine)), senders)
      await new Import(connection, settings, { machine, queue, check, senders, progress, journal, onOutcome }).run()
    } finally {
      if (await journal.finish(check.isComplete)) options.onUnfinished?.()
    }
  })
}

interface ImportParts extends Pick<ImportOptions, 'onOutcome'> {
  machine: string
  queue: RowQueue
  check: InputCheck
  senders: Senders
  progress: ImportProgress | undefined
  journal: ImportJournal
}

/** A step whose transaction, if it has one, has been submitted. */
interface EndedStep {
  row: Row
  keys: readonly string[]
  outcome: Outcome
  lacksKey: boolean
}

class Import {
  readonly #submitter: RetryingSubmitter
  readonly #planner: RunPlanner

  constructor(
    private readonly connection: ClusterConnection,
    private readonly settings: SubmitSettings,
    private readonly parts: ImportParts,
  ) {
    this.#submitter = new RetryingSubmitter(connection, settings)
    this.#planner = new RunPlanner(this.#submitter, parts.senders, parts.machine, parts.journal.dataVersion)
  }

  async run(): Promise<void> {
    const { queue, progress } = this.parts
    try {
      await this.#submitter.checkReachable()
      await this.#sendRuns()
    } finally {
      await progress?.finish(queue.isEmpty && !queue.error && !this.#submitter.isStopped)
    }
    if (queue.error) throw queue.error
  }

  async #sendRuns(): Promise<void> {
    const { queue, check, journal } = this.parts
    let next: Step[] = []
    while (!this.settings.signal?.aborted) {
      const run = next.length > 0 ? next : await this.#plan([])
      const last = run.at(-1)
      if (!last) return
      // Ctrl-C ends a long check, and the rows so far are still reported.
      await check.reach(last.row.item.line).catch((error: unknown) => {
        if (!this.settings.signal?.aborted) throw error
      })
      if (this.settings.signal?.aborted) return
      await queue.remove(run.length)
      const sending = this.#send(run)
      // If the rows of this run depend on one another, those of the next one probably depend on them.
      const planning = countIndependent(run) === run.length ? this.#plan(run) : []
      // An error of the plan must not leave the outcomes of the run unrecorded.
      const [ended, planned] = await Promise.allSettled([sending, planning])
      if (ended.status === 'rejected') throw ended.reason
      await this.#finishRun(ended.value)
      if (planned.status === 'rejected') throw planned.reason
      if (run.some(({ row }) => journal.isOpen(row.item))) this.#submitter.stopAfterMissingResult()
      next = ended.value.some(({ lacksKey }) => lacksKey) ? [] : planned.value
    }
  }

  async #plan(inFlight: readonly Step[]): Promise<Step[]> {
    const { queue, journal } = this.parts
    const offered = await queue.peek(this.#planner.window)
    // A signer may still hold what a killed command has sent, so no new row may travel with that.
    const resumed = offered.filter(({ item }) => journal.isResumed(item))
    const rows = resumed.length > 0 ? resumed : offered
    const run = rows.length === 0 ? [] : await this.#planner.plan(rows, inFlight)
    return run.map((step) =>
      step.transaction ? { ...step, transaction: this.#sign(step.row, step.transaction) } : step,
    )
  }

  async #send(run: readonly Step[]): Promise<EndedStep[]> {
    const { client } = this.connection
    const { to, wait } = this.settings
    const items = await this.#signAndSave(run)
    // `--to any` asks for a race. Keys that were found in order, however, hold only in that order.
    const isRace = to === 'any' && !run.some(({ row }) => row.item.findsDeps)
    // A later run could overtake one that is not executed yet.
    const until = isRace || this.parts.queue.isEmpty ? wait : 'executed'
    const outcomes = await (isRace || countIndependent(run) === run.length
      ? Promise.all(items.map((item) => this.#submitter.submit(item, until)))
      : this.#submitter.submitInOrder(items, until))
    return Promise.all(
      run.map(async (step) => {
        const { row } = step
        const outcome = step.transaction ? present(outcomes.shift(), 'the outcome of a row') : step.outcome
        const { result } = outcome
        const lacksKey =
          row.item.findsDeps === true && result !== undefined && (await client.lackedKey(result, this.settings))
        this.parts.journal.noteOutcome(row.item, outcome, lacksKey)
        return { row, keys: keysOf(step), outcome, lacksKey }
      }),
    )
  }

  #sign(row: Row, draft: Transaction): Transaction {
    // Once sending has stopped, the remaining rows only get their errors.
    if (isSigned(row) || this.#submitter.isStopped) return draft
    const { manifest } = this.#submitter
    const expiry = defaultExpiry(manifest, Math.floor(Date.now() / 1000))
    if (draft.signature && (expiry ?? 0) - (draft.expiry ?? 0) <= MAX_SIGNATURE_AGE) return draft
    const { secretKey } = this.parts.senders.of(row.item)
    return signTransaction(nodeEd25519, manifest.clusterId, secretKey, { ...draft, expiry })
  }

  /** Resolves when the transactions of the run may be sent. */
  async #signAndSave(run: readonly Step[]): Promise<Submittable[]> {
    const { progress, journal } = this.parts
    const steps = run.map((step) =>
      step.transaction ? { ...step, transaction: this.#sign(step.row, step.transaction) } : step,
    )
    const signed = steps.flatMap(({ row, transaction }) => (transaction ? [{ row, transaction }] : []))
    if (!this.#submitter.isStopped) {
      await journal.saveRun(steps)
      await Promise.all(
        signed.map(({ row, transaction }) => (isSigned(row) ? undefined : progress?.saveSigned(row.item, transaction))),
      )
    }
    return signed.map(({ row, transaction }) => ({ transaction, turn: row.turn, isRepeat: isSigned(row) }))
  }

  /** Reports the outcomes of a run, and tries the rows that lacked a key again. */
  async #finishRun(steps: readonly EndedStep[]): Promise<void> {
    const sent = steps.filter(mayTakeEffect)
    const overtaken = findOvertaken(
      sent.map(({ row, keys, outcome }) => ({ line: row.item.line, keys, result: outcome.result })),
    )
    await Promise.all(
      steps.map((step) => {
        const { row, outcome, lacksKey } = step
        return lacksKey
          ? this.parts.progress?.saveOutcome(row.item, outcome, true)
          : this.#report(step, overtaken.get(row.item.line))
      }),
    )
    for (const step of steps.filter(({ lacksKey }) => lacksKey)) {
      const last = await this.#retryAlone(step)
      const isOvertaker = ({ row, keys, outcome }: EndedStep) =>
        outcome.result && row.turn > step.row.turn && keys.some((key) => last.keys.includes(key))
      await this.#report(last, mayTakeEffect(last) ? sent.find(isOvertaker)?.row.item.line : undefined)
    }
  }

  /** If all rows take their key from a counter that others use too, only one attempt at a time can succeed. */
  async #retryAlone(first: EndedStep): Promise<EndedStep> {
    const maxAttempts = defaultAttemptsOf(this.connection.manifest)
    let last = first
    for (let attempts = 1; last.lacksKey && attempts < maxAttempts && !this.#submitter.isStopped; attempts++) {
      const [ended] = await this.#send(await this.#planner.plan([{ ...first.row, attempts }]))
      last = present(ended, 'the outcome of a row')
    }
    return last
  }

  async #report({ row: { item }, outcome, lacksKey }: EndedStep, overtakenBy: number | undefined): Promise<void> {
    // A row that has used up its attempts has failed, whereas one that was cut short gets more.
    this.parts.journal.noteOutcome(item, outcome, lacksKey && this.#submitter.isStopped)
    const saving = this.parts.progress?.saveOutcome(item, outcome, lacksKey)
    if (!(outcome.error?.definite && this.settings.signal?.aborted))
      this.parts.onOutcome({ line: item.line, ...outcome, overtakenBy })
    await saving
  }
}

/** Whether a row was executed with all of its keys, or has no result yet. */
function mayTakeEffect({ outcome: { result }, lacksKey }: EndedStep): boolean {
  return result === undefined || (result.status === 'executed' && !lacksKey)
}
