/**
 * Keeps whether a node has diverged (protocol/results.md, *Divergence*). A restart restores the
 * same wrong state, so a file in the store keeps the node diverged until its operator removes it.
 */

import { join } from 'node:path'
import type { Logger } from 'pino'
import { fromJson, id, nullable, object, text } from '../../../base/codec.js'
import { MusigError, reasonOf, shellWord } from '../../../base/errors.js'
import type { DivergenceReport } from '../../../protocol/contract/machine-status.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { Divergence } from '../../../protocol/results/result-host.js'
import { existsSync } from '../../../system/disk.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { createSerialQueue } from '../../../system/serial-queue.js'
import { readLimitedSync } from '../../../system/size-limited-read.js'
import type { ExecutedState } from './receipt-facts.js'

const MAX_FILE_BYTES = 4096
const reportCodec = object({
  batchId: nullable(id),
  txId: nullable(id),
  key: nullable(text(LIMITS.keyBytes)),
  since: text(64),
})

/** The name of the file in the store folder that marks a node as diverged. */
export const DIVERGENCE_FILE = 'diverged.json'

export class DivergenceState {
  /** Undefined unless the node has diverged. */
  report: DivergenceReport | undefined
  readonly #path: string
  readonly #listeners: ((refusal: MusigError) => void)[] = []
  readonly #writes = createSerialQueue()

  /** Throws `STORE_FAILED` if the folder has a report that cannot be read. */
  constructor(
    folder: string,
    private readonly state: ExecutedState,
    private readonly log: Logger,
  ) {
    this.#path = join(folder, DIVERGENCE_FILE)
    this.report = readReport(this.#path)
    if (this.report) this.#logReport(this.report)
  }

  /** Why this node serves no results, or undefined if it does. */
  get refusal(): MusigError | undefined {
    return this.report && refusalFor(this.report)
  }

  /** Calls `listener` whenever the report changes, and at once if the node has diverged. */
  watch(listener: (refusal: MusigError) => void): void {
    this.#listeners.push(listener)
    if (this.refusal) listener(this.refusal)
  }

  record({ subject, txId, key }: Divergence): void {
    const batchId = subject.type === 'value' ? null : subject.batchId
    const batch = batchId === null ? undefined : this.state.journal.get(batchId)?.batch
    const writer = batch?.txIds.findLast((_, i) => key !== undefined && batch.transactions[i]?.deps.includes(key))
    const since = this.report?.since ?? new Date().toISOString()
    const report = { batchId, txId: txId ?? writer ?? null, key: key ?? null, since }
    this.report = report
    this.#logReport(report)
    this.#writes(() => writePrivateFile(this.#path, `${JSON.stringify(report)}\n`, { replace: true })).catch(
      (error: unknown) =>
        this.log.error({ err: error }, `cannot write ${this.#path}; a restart forgets the divergence`),
    )
    for (const listener of this.#listeners) listener(refusalFor(report))
  }

  /** Resolves when the report is stored. */
  flushed(): Promise<void> {
    return this.#writes(async () => {})
  }

  #logReport(report: DivergenceReport): void {
    this.log.error(
      report,
      `diverged: ${describeDifference(report)} differs from what a majority of the signers has certified. Fix the cause, rebuild this node’s state, and remove ${shellWord(this.#path)} (docs/operating/runbook.md)`,
    )
  }
}

function refusalFor(report: DivergenceReport): MusigError {
  return new MusigError('UNREACHABLE', 'this node has diverged; use another node', {
    detail: 'diverged',
    forOperators: `${describeDifference(report)} differs from the certified one`,
  })
}

function readReport(path: string): DivergenceReport | undefined {
  if (!existsSync(path)) return undefined
  try {
    return fromJson(reportCodec, JSON.parse(readLimitedSync(path, MAX_FILE_BYTES).toString('utf8')), 'the report')
  } catch (error) {
    throw new MusigError(
      'STORE_FAILED',
      `this node has diverged, and its report cannot be read (${reasonOf(error)}); rebuild its state and remove ${shellWord(path)}`,
    )
  }
}

/** Returns one clause that names what differs, such as `the receipt of transaction …`. */
export function describeDifference({ batchId, txId, key }: DivergenceReport): string {
  const place = txId === null ? `batch ${batchId}` : `transaction ${txId}`
  if (key !== null) return `the value of the key ${JSON.stringify(key)}${batchId === null ? '' : ` after ${place}`}`
  return txId === null ? `a result of ${place}` : `the receipt of ${place}`
}
