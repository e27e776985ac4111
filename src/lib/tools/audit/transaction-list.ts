/** Collects the transactions that an audit executes, as the lines that a `jsonl` sink would write. */
import type { Id } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import { timeText } from '../../base/time.js'
import { ExecutedLog, executedBatchesIn } from '../../node/execution/executed-transaction-log.js'
import type { StartedBatch } from '../../node/execution/started-batch.js'
import type { Replica } from '../../node/replica/replica.js'
import { headerLine, recordLine } from '../../node/replica/sinks/jsonl-sink.js'
import { LogDigest } from '../../node/replica/sinks/prefix-digest.js'
import { type DecisionPath, sinkRecord } from '../../node/replica/sinks/sink-interface.js'
import { decodeReconfiguration } from '../../protocol/model/reconfiguration.js'
import type { HistoryList, HistoryOptions, ValidHistory } from './history-verdict.js'
import type { ListPeriod, StepTime } from './list-period.js'
import type { ByteRange, PendingFile } from './pending-file.js'

/** The lines of a large batch are written in pieces of about this many characters. */
const PIECE_CHARACTERS = 64 * 1024

export class TransactionList {
  /** The number of transactions that are left out only because of a timestamp that nobody has checked. */
  omittedKeyless = 0
  /** The paths of the batches that are ordered and not yet committed. */
  readonly #paths = new Map<Id, DecisionPath>()
  /** The lines of all reconfigurations. Only the end shows which of them belong to the period. */
  readonly #steps: (ByteRange & { time: StepTime })[] = []
  /** The position of the next transaction in the history. */
  #position: number
  #count = 0
  #error: unknown

  /** Starts a list. The replica must be at the start of the first epoch of the audit. */
  static async start(
    replica: Replica,
    file: PendingFile,
    period: ListPeriod,
    options: HistoryOptions,
  ): Promise<TransactionList> {
    const log = new ExecutedLog(
      replica.executor,
      executedBatchesIn(() => replica.journal),
    )
    // No head covers the order of a base's transactions, so the digest must not depend on that order.
    const hasDigest = log.size === 0 || log.digestStarts.includes(log.size - 1)
    const digest = hasDigest ? LogDigest.empty(log, replica.journal.manifest.clusterId) : undefined
    await digest?.upTo(log.size)
    return new TransactionList(replica, file, period, digest, options)
  }

  private constructor(
    private readonly replica: Replica,
    private readonly file: PendingFile,
    private readonly period: ListPeriod,
    private readonly digest: LogDigest | undefined,
    private readonly options: HistoryOptions,
  ) {
    this.#position = replica.executor.executedTransactions
    replica.observe({
      recordStep: (_, effects) => {
        for (const effect of effects) {
          if (effect.type !== 'execute') continue
          const { batch, certificate } = effect.executed
          const { type } = certificate
          this.#paths.set(batch.id, type === 'fast' ? { type } : { type, ballot: certificate.ballot })
        }
      },
    })
    replica.executor.queue.onCommit((_, __, ___, batch) => {
      try {
        if (!this.#error) this.#add(batch)
      } catch (error) {
        // The execution queue would take it for a failure of the application.
        this.#error = error
      }
    })
  }

  /** Throws if a line is lost, as on a full disk. */
  throwIfFailed(): void {
    if (this.#error) throw this.#error
  }

  /** Creates the file. Call this only once the whole history is verified. */
  async publish(verified: Pick<ValidHistory, 'anchored' | 'head' | 'from'>): Promise<HistoryList> {
    this.throwIfFailed()
    const period = this.period.describe()
    const omitted = this.#steps.filter(({ time, from, to }) => to > from && !this.period.includes(time.timeMs))
    const { clusterId, name: cluster } = this.replica.options.config.manifest
    const header = headerLine({ clusterId, cluster, ...describeLimits(verified, period) })
    await this.file.publish(header, omitted, this.options.signal)
    return { file: this.file.path, transactions: this.#count - omitted.length, ...period }
  }

  #add(batch: StartedBatch): void {
    const { executed, reconfiguration } = batch
    const from = this.file.length
    this.#writeLines(batch)
    if (!reconfiguration) {
      this.period.onBatch(executed)
      return
    }
    const time = this.period.onStep(executed, decodeReconfiguration(reconfiguration.transaction).step)
    this.#steps.push({ from, to: this.file.length, time })
  }

  #writeLines({ executed, outcomes, reconfiguration }: StartedBatch): void {
    const { batch, heights } = executed
    const certificate = present(this.#paths.get(batch.id), 'the path of an ordered batch')
    this.#paths.delete(batch.id)
    let lines = ''
    for (const [index, outcome] of outcomes.entries()) {
      if (!outcome) continue
      const txId = present(batch.txIds[index], 'the id of a transaction')
      const position = this.#position++
      this.digest?.add(txId, outcome)
      if (!reconfiguration && !this.period.includes(this.period.timeOf(executed, index))) {
        if (batch.keys.length === 0) this.omittedKeyless++
        continue
      }
      const transaction = present(batch.transactions[index], 'a transaction')
      const listed = { txId, transaction, batch, heights, certificate, outcome: { index, receipt: outcome.receipt } }
      lines += recordLine(sinkRecord(listed, position, this.digest?.value ?? null))
      this.#count++
      if (lines.length < PIECE_CHARACTERS) continue
      this.file.append(lines)
      lines = ''
    }
    if (lines !== '') this.file.append(lines)
  }
}

/** The file may travel without its verdict, so it must not look like a whole, anchored history unless it is one. */
function describeLimits(
  { anchored, head, from }: Pick<ValidHistory, 'anchored' | 'head' | 'from'>,
  { sinceMs, untilMs, isCovered }: Pick<HistoryList, 'sinceMs' | 'untilMs' | 'isCovered'>,
): { audit?: object } {
  if (anchored && from === null && sinceMs === null && untilMs === null) return {}
  const [since, until] = [sinceMs, untilMs].map((timeMs) => (timeMs === null ? null : timeText(timeMs, 'ms')))
  return { audit: { from, head: anchored ? head : null, since, until, isCovered } }
}
