/**
 * Chooses the next *run* of an import: the rows that are in flight together, with the keys that they
 * have when they are applied in the file's order (protocol/clients.md, *Transactions in order*).
 *
 * A search that has not seen an earlier row can miss keys. A payment from an account that the row
 * before it opens fails early, and never touches the recipient. The keys of a search are right only
 * if it has seen every earlier row that has one of them, so a run ends before any other search.
 */

import { nonceSuffixOf } from '../../../app/machine/caller-versions.js'
import { getOrAdd } from '../../../base/collections.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import { MAX_ORDERED_KEY_SEARCHES, PLACEHOLDER_KEY } from '../../../protocol/contract/dry-run.js'
import { prefixThatFits } from '../../../protocol/core/batching/transaction-selection.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import { sizeOf, type Transaction } from '../../../protocol/model/transaction.js'
import { findMissingKey } from '../submission/find-missing-key.js'
import { draftNew, rejectedResult } from '../submission/submit-one.js'
import type { Outcome, RetryingSubmitter } from './retrying-submitter.js'
import type { Senders } from './sender-keys.js'

export const MAX_RUN_LENGTH = MAX_ORDERED_KEY_SEARCHES
/** The most bytes of transactions in one search. They are at least twice as large in JSON. */
const MAX_SEARCH_BYTES = API_LIMITS.bodyBytes / 3
/** How many more rows are searched than the previous full batch had. */
const SPARE_ROWS = 4

/** A transaction of the input. */
export interface Row {
  item: TransactionLine
  /** The number of rows before it. */
  turn: number
  /** How many of its transactions have failed for lack of a key. */
  attempts: number
}

/** A row with its transaction, which is signed only if the input had it, or with its outcome. */
export type Step = { row: Row; transaction: Transaction } | { row: Row; outcome: Outcome; transaction?: undefined }

interface Candidate {
  step: Step
  /** Identifies the search that found the keys. It has seen the other rows with the same value. */
  search?: object
  /** Whether there is no transaction because the search has failed on the present state. */
  dependsOnState?: boolean
}

/** What the planner needs from the cluster. */
type Searcher = Pick<RetryingSubmitter, 'manifest' | 'findKeysInOrder' | 'prepare'>

export class RunPlanner {
  /** How many rows to offer next. It follows the runs, because a search behind the end of a run is wasted. */
  window = MAX_RUN_LENGTH
  readonly #nonceSuffixes = new Map<boolean, Uint8Array>()

  constructor(
    private readonly searcher: Searcher,
    private readonly senders: Pick<Senders, 'of'>,
    private readonly machine: string,
    /** The version of the data for which the rows were written. */
    private readonly dataVersion?: number,
  ) {}

  /**
   * Returns the steps of the first rows. `inFlight` is the run before them, if it has not ended. The
   * list is empty if the rows depend on that run, and must be planned again after it.
   */
  async plan(rows: readonly Row[], inFlight: readonly Step[] = []): Promise<Step[]> {
    const candidates = await this.#findKeys(rows)
    const keysInFlight = new Set(inFlight.flatMap(keysOf))
    /** For each key so far, the one search that has seen all rows with it. */
    const seenBy = new Map<string, object | undefined>()
    const run: Step[] = []
    for (const { step, search, dependsOnState } of candidates) {
      const keys = keysOf(step)
      if (dependsOnState ? keysInFlight.size > 0 : search && keys.some((key) => keysInFlight.has(key))) return []
      const hasMissedRow = (key: string) => seenBy.has(key) && seenBy.get(key) !== search
      if (dependsOnState ? seenBy.size > 0 : search && keys.some(hasMissedRow)) break
      for (const key of keys) seenBy.set(key, search)
      run.push(step)
    }
    const length = Math.max(countIndependent(run), countThatFit(run))
    // After a full batch, the next one will hold about as many rows.
    const wanted = length === rows.length ? 2 * this.window : length < run.length ? length + SPARE_ROWS : 2 * length
    this.window = Math.min(MAX_RUN_LENGTH, wanted)
    return run.slice(0, length)
  }

  /** Returns the candidates for at least the first row. */
  async #findKeys(rows: readonly Row[]): Promise<Candidate[]> {
    const drafts = rows.map((row) => this.#draft(row))
    const found = new Map<Step, Candidate | undefined>()
    await Promise.all(
      inRequests(drafts.filter(needsSearch)).map(async (steps) => {
        const candidates = await this.#search(steps)
        for (const [i, step] of steps.entries()) found.set(step, candidates[i])
      }),
    )
    const candidates: Candidate[] = []
    for (const step of drafts) {
      const candidate = found.has(step) ? found.get(step) : { step }
      if (!candidate) break
      candidates.push(candidate)
    }
    return candidates
  }

  #draft(row: Row): Step {
    const { content, failure } = row.item
    if (failure) return { row, outcome: earlierFailure(failure) }
    if (isSigned(row) && 'nonce' in content) return { row, transaction: content }
    const reason = hasListedKeys(row.item) ? findMissingKey(this.machine, content) : undefined
    if (reason !== undefined)
      return { row, outcome: { txId: null, to: 0, result: { ...rejectedResult('', reason, true), definite: true } } }
    const deps = row.item.findsDeps ? [] : content.deps
    const draft = draftNew(this.searcher.manifest, { deps, payload: content.payload })
    const nonce = Uint8Array.of(...draft.nonce, ...this.#nonceSuffixOf(row))
    return { row, transaction: { ...draft, nonce, client: this.senders.of(row.item).publicKey } }
  }

  /** An application on the library then refuses the row if a migration changes its tables during the import. */
  #nonceSuffixOf({ item }: Row): Uint8Array {
    const { dataVersion } = this
    if (dataVersion === undefined) return new Uint8Array()
    return getOrAdd(this.#nonceSuffixes, !item.findsDeps, () =>
      nonceSuffixOf({ versions: [dataVersion, dataVersion], hasFixedKeys: !item.findsDeps }),
    )
  }

  /** Rows that a signer has not searched in order are searched one by one. */
  async #search(steps: readonly Draft[]): Promise<Candidate[]> {
    const found = await this.searcher.findKeysInOrder(steps.map(({ transaction }) => transaction))
    const search = {}
    return Promise.all(
      steps.slice(0, found.length || steps.length).map(({ row, transaction }, i) => {
        const keys = found[i]
        if (!keys) return this.#searchAlone(row)
        const deps = keys.length > 0 ? keys : [PLACEHOLDER_KEY]
        return { step: { row, transaction: { ...transaction, deps } }, search }
      }),
    )
  }

  async #searchAlone(row: Row): Promise<Candidate> {
    const { secretKey } = this.senders.of(row.item)
    const prepared = await this.searcher.prepare(
      { deps: 'auto', payload: row.item.content.payload, secretKey, nonceSuffix: this.#nonceSuffixOf(row) },
      row.turn,
    )
    if ('nonce' in prepared) return { step: { row, transaction: prepared }, search: {} }
    return { step: { row, outcome: prepared.outcome }, dependsOnState: prepared.dependsOnState }
  }
}

type Draft = Extract<Step, { transaction: Transaction }>

/** Whether the row is submitted as the complete transaction that the input has. */
export function isSigned({ item, attempts }: Row): boolean {
  return 'nonce' in item.content && attempts === 0
}

export function keysOf({ transaction }: Step): readonly string[] {
  return transaction?.deps ?? []
}

/** Returns how many of the first steps have no key in common. */
export function countIndependent(steps: readonly Step[]): number {
  const keys = new Set<string>()
  for (const [i, step] of steps.entries()) {
    if (keysOf(step).some((key) => keys.has(key))) return i
    for (const key of keysOf(step)) keys.add(key)
  }
  return steps.length
}

/** Returns how many of the first steps fit into one batch. Two batches could swap their places. */
function countThatFit(steps: readonly Step[]): number {
  const queued = steps.flatMap(({ transaction }, index) => (transaction ? [{ transaction, since: 0, index }] : []))
  return queued[prefixThatFits(queued, MAX_RUN_LENGTH).size]?.index ?? steps.length
}

/** The keys of an operation are derived from it, and so cannot lack one. */
function hasListedKeys({ json }: TransactionLine): boolean {
  const { deps, op } = json as { deps?: unknown; op?: unknown }
  return op === undefined && deps !== 'auto'
}

function needsSearch(step: Step): step is Draft {
  return step.transaction !== undefined && step.row.item.findsDeps === true && !isSigned(step.row)
}

function inRequests(steps: readonly Draft[]): Draft[][] {
  const requests: Draft[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const step of steps) {
    const size = sizeOf(step.transaction)
    if (bytes + size > MAX_SEARCH_BYTES) {
      requests.push([])
      bytes = 0
    }
    requests.at(-1)?.push(step)
    bytes += size
  }
  return requests
}

function earlierFailure({ txId, reason }: { txId: string; reason: string }): Outcome {
  const { reason: _, ...empty } = rejectedResult(txId, reason, false)
  return { txId, to: 0, result: { ...empty, status: 'executed', receipt: { ok: false, reason } } }
}
