/**
 * Reads each signer's outcomes and a sample of certificates during a run, because signers with a
 * retention period have discarded most of them by its end.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'
import type { LogPosition, SignerState } from './checker.js'
import { type FetchedCertificate, found, statesOf } from './collect.js'
import { positionOf, type Transfers } from './transfers.js'

const POLL_MS = 1000
const TIMEOUT_MS = 5000
/** How long a signer is asked for an acknowledged transfer. After state sync it may never know. */
const ASK_FOR_MS = 60_000
const EPOCH_END_MS = 30_000

type Report = [txId: string, place: LogPosition]

/** Later reports replace earlier ones. A receipt that has outlived its batch has no position. */
function latestOf(reports: readonly Report[]): Map<string, LogPosition> {
  const places = new Map<string, LogPosition>()
  for (const [txId, place] of reports) {
    const { index, heights } = place.index < 0 ? (places.get(txId) ?? place) : place
    places.set(txId, { ...place, index, heights })
  }
  return places
}

export class Observer {
  /** Certificates by batch id. */
  readonly certificates = new Map<string, FetchedCertificate>()
  /** For each signer, the positions that it has reported, by transaction id. */
  readonly #places: Map<string, LogPosition>[]
  readonly #watchers: Promise<unknown>
  #isStopped = false

  /** `client` must not verify, so that each response is the report of one signer. */
  constructor(
    private readonly client: Client,
    private readonly n: number,
    private readonly transfers: Transfers,
  ) {
    this.#places = Array.from({ length: n }, () => new Map())
    this.#watchers = Promise.all(this.#places.map((places, from) => this.#watch(from, places)))
    // `stop` throws the error.
    this.#watchers.catch(() => {})
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#watchers
  }

  /**
   * Returns the signers' states with the whole history. A signer is given the others' positions for
   * transfers that it never reported. Its count of transactions and its digest still cover them.
   */
  async finalStates(): Promise<SignerState[]> {
    const states = await statesOf(this.client, this.n, this.transfers)
    const reported = [
      ...this.transfers.seen.flatMap(({ txId, place }): Report[] => (place ? [[txId, place]] : [])),
      ...[...this.#places, ...states.map(({ places }) => places)].flatMap((places) => [...places]),
    ]
    return await Promise.all(
      states.map(async (state) => {
        const places = latestOf([...reported, ...(this.#places[state.signer] ?? []), ...state.places])
        return { ...state, places, transactions: await this.#countTransfers(state.signer, places.size) }
      }),
    )
  }

  /** Each epoch ends with one transaction, so the count is off by one while an epoch is ending. */
  async #countTransfers(from: number, expected: number): Promise<number> {
    const deadline = performance.now() + EPOCH_END_MS
    for (; ; await sleep(POLL_MS)) {
      const { transactions, epoch } = await this.client.briefStatus({ from, timeoutMs: EPOCH_END_MS })
      if (transactions - epoch === expected || performance.now() > deadline) return transactions - epoch
    }
  }

  async #watch(from: number, places: Map<string, LogPosition>): Promise<void> {
    for (; !this.#isStopped; await sleep(POLL_MS))
      await this.#readNewOutcomes(from, places).catch((error: unknown) => {
        // The signer is down or paused.
        if (!(error instanceof MusigError)) throw error
      })
  }

  async #readNewOutcomes(from: number, places: Map<string, LogPosition>): Promise<void> {
    const options = { from, timeoutMs: TIMEOUT_MS }
    const since = performance.now() - ASK_FOR_MS
    const due = this.transfers.seen.filter(
      ({ txId, outcome, endedMs }) => !places.has(txId) && (outcome !== 'ok' || endedMs > since),
    )
    let batchId: string | null = null
    for (const { txId, operation } of due) {
      const result = await found(this.client.show(txId, options))
      if (result?.status !== 'executed') continue
      places.set(txId, positionOf(result, operation))
      batchId = result.batchId
    }
    if (batchId !== null) this.certificates.set(batchId, await this.client.certificate(batchId, options))
  }
}
