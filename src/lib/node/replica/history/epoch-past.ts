/**
 * The *past* at the end of an epoch: all that later epochs depend on, apart from the state. It
 * consists of state sync's execution history and chain of reconfigurations. Without its digest, a
 * false base could make the verifier skip a transaction, repeat one, or give it another time.
 */
import { bytesOfIds, concat, type Id, uint32 } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { statementId } from '../../../base/hash.js'
import type { Steps } from '../../../base/interruptible-computation.js'
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../protocol/core/journal/execution-history-entries.js'
import { type Transaction, transactionId } from '../../../protocol/model/transaction.js'
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../protocol/state-sync/history-digest.js'
import { endsEpoch } from '../../../protocol/state-sync/snapshot-history.js'
import { stateSyncEntryFilter } from '../checkpoints/retained-history.js'
import type { HistorySource } from './closed-epochs.js'
import { SpillFile } from './spill-file.js'

const EMPTY_RECEIPT = '{}'

export interface PastSource extends HistorySource {
  readonly checkpoints: { followSummaries(): () => Uint8Array | undefined }
}

interface EntryCollector {
  append(entry: Uint8Array, isLastOfEpoch: boolean): void
  close(): void
}

/** Computes the last part of a full head (protocol/histories.md, *The head*). */
export class PastDigest implements EntryCollector {
  readonly #file: TemporaryFile
  readonly #entries: HistoryDigest
  #reconfigurations = 0

  constructor(
    private readonly clusterId: Id,
    store: string,
  ) {
    this.#file = new SpillFile(store)
    this.#entries = new HistoryDigest(clusterId, this.#file)
  }

  /** Honest nodes order the entries of an epoch differently, so only an entry's epoch counts. */
  append(entry: Uint8Array, isLastOfEpoch: boolean): void {
    this.#entries.add(concat(uint32(this.#reconfigurations), entry))
    if (isLastOfEpoch) this.#reconfigurations++
  }

  *finish(chain: readonly Transaction[]): Steps<Id> {
    const txIds = chain.map((transaction) => transactionId(this.clusterId, transaction))
    return statementId('musig/v1/base', this.clusterId, bytesOfIds([yield* this.#entries.capture(), ...txIds]))
  }

  close(): void {
    void this.#file.close()
  }
}

/**
 * Collects the past of an epoch that the node has executed and left. The caller closes `entries`.
 * Throws `NOT_FOUND` if the node has discarded the end of that epoch.
 */
export function* collectPast<Collector extends EntryCollector>(
  source: PastSource,
  epoch: number,
  newCollector: () => Collector,
  isSliceOver: () => boolean,
): Steps<{ entries: Collector; chain: Transaction[] }> {
  for (;;) {
    const { logs } = source.journal
    const entries = newCollector()
    const steps = readPast(source, epoch, entries, isSliceOver)
    let chain: Transaction[] | undefined
    try {
      // A garbage collection replaces the logs and the summaries, so the work starts again.
      for (; logs === source.journal.logs; yield) {
        chain = steps.next().value
        if (chain) return { entries, chain }
      }
    } finally {
      if (!chain) entries.close()
    }
  }
}

function* readPast(
  { journal, checkpoints }: PastSource,
  epoch: number,
  collector: EntryCollector,
  isSliceOver: () => boolean,
): Steps<Transaction[]> {
  const [{ logs }, epochs] = [journal, journal.epochs.upTo(epoch + 1)]
  const end = epochs.manifest.epoch === epoch + 1 ? epochs.endOf(epoch) : undefined
  if (end === undefined || (logs.positionOf(end) === undefined && !logs.horizonBatchIds.includes(end)))
    throw new MusigError('NOT_FOUND', `this node no longer has the end of epoch ${epoch}`)
  while (!logs.hash(isSliceOver)) yield
  const [convert, nextSummary] = [stateSyncEntryFilter({ logs, epochs }), checkpoints.followSummaries()]
  for (; ; yield) {
    const summary = decodeEntry(present(nextSummary(), 'the summary of an executed batch'))
    for (const entry of convert(withoutReceipts(summary))) {
      if (entry) collector.append(encodeEntry(entry), endsEpoch(entry))
      yield
    }
    if (summary.type === 'batch' && summary.id === end) return epochs.chain.map(({ transaction }) => transaction)
  }
}

/** No later result depends on a receipt, and converting them would be most of the work. */
function withoutReceipts(entry: HistoryEntry): HistoryEntry {
  if (entry.type === 'keyless') return { ...entry, receipt: EMPTY_RECEIPT }
  if (!('transactions' in entry) || entry.transactions.indexes.length === 0) return entry
  // An empty line repeats the previous receipt.
  const receipts = EMPTY_RECEIPT + '\n'.repeat(entry.transactions.indexes.length - 1)
  return { ...entry, transactions: { ...entry.transactions, receipts } }
}
