/** Writes the parts of a streamed response to a submission, with proofs if they were requested. */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { type PagedResults, packResults, type StreamedResults } from '../../../protocol/contract/packed-results.js'
import type { Caller } from '../../../system/caller.js'
import { errorResponse } from '../error-response.js'
import { type Executed, executedResults, type NodeState, transactionResponse } from '../reads/response-builders.js'
import { type Certifier, isExecuted, provePages, proveResults } from './add-proofs.js'

/** A result or an error, and the index of its transaction in the request. */
type PlacedDocument = readonly [place: number, document: object]

export interface PartWriterOptions {
  state: NodeState
  caller: Caller
  send: (part: StreamedResults | PagedResults) => void
  /** The indexes of each admitted transaction in the request, which may contain it twice. */
  places: ReadonlyMap<Id, readonly number[]>
  /** Without a certifier, parts have no proofs and are written at once. */
  certifier: Certifier | undefined
  /** Whether the receipts of a batch are sent in pages. */
  isPaged: (batchId: Id) => boolean
  /** Removes from a result what the client may not see. */
  restrict?: ((document: object) => object) | undefined
}

export class PartWriter {
  /** The writes that `finish` waits for. */
  readonly #writes: Promise<void>[] = []
  /**
   * The transactions of each batch whose pages wait for their certificate. Those that finish
   * meanwhile join them, so that no page is sent twice.
   */
  readonly #awaitingPages = new Map<Id, Executed[]>()

  constructor(private readonly options: PartWriterOptions) {}

  /** Returns the document of each result or error at each of its places. */
  place(results: ReadonlyMap<Id, object>): PlacedDocument[] {
    const placed: PlacedDocument[] = []
    results.forEach((result, txId) => {
      const document = result instanceof Error ? errorResponse(result, this.options.caller, { txId }).document : result
      for (const place of this.options.places.get(txId) ?? []) placed.push([place, document])
    })
    return placed
  }

  /** Writes one part as soon as its proof exists. */
  async write(placed: readonly PlacedDocument[], certifier = this.options.certifier): Promise<void> {
    const documents = placed.map(([, document]) => this.options.restrict?.(document) ?? document)
    const proof = certifier && proveResults(certifier, documents)
    // The results are packed while the other signers work on their shares.
    const part = { places: placed.map(([place]) => place), ...packResults(documents) }
    this.options.send({ ...part, ...(proof && (await proof)) })
  }

  /** Starts writing. With proofs, each batch gets a part, so that none waits for another. */
  writeByBatch(results: ReadonlyMap<Id, object>): void {
    const placed = this.place(results)
    if (placed.length === 0) return
    const groups = new Map<Id | null | undefined, PlacedDocument[]>()
    for (const one of this.options.certifier ? placed : [])
      getOrAdd(groups, isExecuted(one[1]) ? one[1].batchId : undefined, () => []).push(one)
    for (const group of groups.size > 0 ? groups.values() : [placed]) this.#track(this.write(group))
  }

  /** Starts writing the results of executed transactions, in pages where that is possible. */
  writeExecuted(executed: readonly Executed[]): void {
    const unpaged: Executed[] = []
    for (const one of executed) {
      const { batchId, isKeyless } = one.outcome
      const waiting = batchId === null || isKeyless ? undefined : this.#waitForPages(batchId)
      const group = waiting ?? unpaged
      group.push(one)
    }
    this.writeByBatch(executedResults(this.options.state, unpaged))
  }

  /** Resolves when all parts are written. */
  async finish(): Promise<void> {
    await Promise.all(this.#writes)
  }

  /** Returns the transactions that wait for the pages of a batch, or undefined if it has none. */
  #waitForPages(batchId: Id): Executed[] | undefined {
    const { certifier, isPaged } = this.options
    const known = this.#awaitingPages.get(batchId)
    if (known || !certifier || !isPaged(batchId)) return known
    const waiting: Executed[] = []
    this.#awaitingPages.set(batchId, waiting)
    this.#track(this.#writePages(certifier, batchId, waiting))
    return waiting
  }

  async #writePages(certifier: Certifier, batchId: Id, executed: Executed[]): Promise<void> {
    const { state, send, places } = this.options
    const certificate = await certifier.certify([{ type: 'pages', batchId }])
    this.#awaitingPages.delete(batchId)
    const [first] = executed.sort((a, b) => (a.outcome.index ?? 0) - (b.outcome.index ?? 0))
    const indexes = executed.map(({ outcome }) => outcome.index ?? 0)
    const proved = typeof certificate === 'string' ? undefined : provePages(certificate, batchId, indexes)
    const [shared] = first ? packResults([transactionResponse(state, first.txId, undefined, first.outcome)]).shared : []
    if (proved && shared)
      return send({ places: executed.flatMap(({ txId }) => places.get(txId) ?? []), shared, ...proved })
    // The node has certified the single receipts instead, or nothing.
    await this.write(this.place(executedResults(state, executed)), { certify: async () => certificate })
  }

  #track(writing: Promise<void>): void {
    // An error is reported by `finish`, which may be called much later.
    writing.catch(() => {})
    this.#writes.push(writing)
  }
}
