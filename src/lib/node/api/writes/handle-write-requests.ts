/**
 * Handles a signer's write requests: submitting transactions, and injecting link faults in a test
 * cluster. Validates the request bodies, and follows each transaction until it is executed or its
 * wait ends. `routes.ts` lists the routes.
 */

import type { Id } from '../../../base/bytes.js'
import { fromJson, rejectValue, uint } from '../../../base/codec.js'
import { getOrAdd } from '../../../base/collections.js'
import { invariant, MusigError, present } from '../../../base/errors.js'
import { packResults } from '../../../protocol/contract/packed-results.js'
import { Rejection } from '../../../protocol/contract/rejection.js'
import { type LinkFault, MAX_FAULT_DURATION_MS } from '../../../protocol/contract/signer-set.js'
import { decodeTransactions, type Transaction } from '../../../protocol/model/transaction.js'
import { checkFaults, linkFaultsCodec, requireTestCluster } from '../../links/link-fault-injection.js'
import type { Reply } from '../../replica/driver.js'
import type { Authenticator } from '../access/authentication.js'
import { type PacedClient, Pacing } from '../admission/pacing.js'
import type { Slice } from '../admission/submission-pacer.js'
import { errorResponse } from '../error-response.js'
import { recordRejection } from '../reads/pruned-transactions.js'
import { transactionResponse } from '../reads/response-builders.js'
import { API_LIMITS, type ApiRequest, isCbor, readBody, readBytes } from '../request-validation.js'
import type { JsonResponse, RequestContext, StreamedResponse, WriteHandler } from '../route-handlers.js'
import type { SignerStatusSource } from '../status/signer-status.js'
import { requireSender, restrictResult, userCertifier } from '../users/user-transactions.js'
import { acceptCopies } from './accept-copies.js'
import { type Certifier, proveResults, wantsProof } from './add-proofs.js'
import { type AwaitExecution, type Results, unknownOutcomeAdvice } from './await-transaction-execution.js'
import { readJsonTransaction, readJsonTransactions } from './read-json-transactions.js'
import { type Submit, submitTogether } from './submit-together.js'
import { DEFAULT_WAIT_MS, isDetachedIn, parseWaitMode, type WaitMode } from './wait-mode.js'
import { PartWriter, type PartWriterOptions } from './write-streamed-results.js'

export interface SignerWriteHandlerOptions {
  state: SignerStatusSource
  authenticator: Authenticator
  submit: Submit
  /** Returns how many more transactions the signer's queue can use. */
  queueRoom: () => number
  /**
   * Removes transactions from the signer's queue unless they are already in a batch. Returns the
   * ids of the removed transactions.
   */
  withdraw: (txIds: readonly Id[]) => readonly Id[]
  /** Resolves with the indexes of the other signers that currently respond. */
  respondingSigners: () => Promise<number[]>
  /** Replaces the faults that are injected into the signer's links, for `durationMs` if that is given. */
  setFaults: (faults: readonly LinkFault[], durationMs: number | undefined) => void
  /** Authorizes and carries out an order to ignore a signer. */
  ignoreSigner: (request: ApiRequest) => Promise<object>
  /** Called with internal errors, which the client did not cause. */
  log?: (error: unknown, path: string) => void
}

/** The value of the `packed` parameter that requests results as a stream. */
const STREAMED = 'parts'

interface Submitter extends PacedClient {
  awaitExecution: AwaitExecution
}

/** A transaction of a request, with its index there and the reason why it was not admitted. */
interface Submitted {
  txId: Id
  place: number
  error?: Error
}

export class SignerWriteHandler implements WriteHandler {
  readonly pacing: Pacing
  readonly #options: SignerWriteHandlerOptions
  readonly #state: SignerStatusSource
  readonly #submitTogether: Submit
  #pendingProbe: Promise<number[]> | undefined

  constructor(options: SignerWriteHandlerOptions) {
    this.#options = options
    this.#state = options.state
    this.#submitTogether = submitTogether(options.submit)
    this.pacing = new Pacing(options.state, options.authenticator, options.queueRoom)
  }

  authorize(request: ApiRequest): void {
    this.#options.authenticator.checkWrite(request, 'transactions')
  }

  count(request: ApiRequest, transactions: number): void {
    this.#options.authenticator.count?.(request, transactions)
  }

  async post(
    resource: string,
    { request, url, waiter, caller, user }: RequestContext,
  ): Promise<JsonResponse | StreamedResponse> {
    if (resource === 'ignore') return { status: 200, document: await this.#options.ignoreSigner(request) }
    const submitter = { awaitExecution: waiter(), signal: caller().signal, request, user }
    this.#options.authenticator.checkWrite(request, resource)
    return resource === 'faults' ? this.#setFaults(request) : this.#submit(request, url, submitter)
  }

  /**
   * Returns the error for a transaction that was admitted but not executed in time: `NO_QUORUM` if
   * too few voting signers are reachable, and `TIMED_OUT` otherwise.
   */
  async timeoutError(txId: Id, timeoutMs: number, isDropped: boolean): Promise<MusigError> {
    const { manifest, connected, isVoting } = this.#state
    const outcome = isDropped ? 'this signer has dropped the transaction' : unknownOutcomeAdvice(txId)
    const isMaybe = !isDropped
    // If the transaction was dropped, the outcome is certain, so respond without probing the other
    // signers. The client waits only slightly longer than the timeout that it sent.
    const others = isDropped ? [...connected] : await this.#respondingSigners()
    const reachable = 1 + others.length
    const nonVoting = others.filter((signer) => !isVoting(signer)).length
    if (reachable - nonVoting < manifest.quorum) {
      const idle = nonVoting === 0 ? '' : `, of which ${nonVoting} ${nonVoting === 1 ? 'does' : 'do'} not vote`
      const message = `no quorum: ${reachable} of ${manifest.n} signers reachable${idle}, and a quorum is ${manifest.quorum}; ${outcome}`
      return new MusigError('NO_QUORUM', message, { isMaybe })
    }
    return new MusigError(
      'TIMED_OUT',
      `not executed within ${timeoutMs} ms, with ${reachable} of ${manifest.n} signers reachable; ${outcome}`,
      { isMaybe },
    )
  }

  /**
   * Drops the transactions that no client waits for any more, unless they are already in a batch.
   * Returns the ids of the dropped transactions.
   */
  drop(txIds: readonly Id[]): ReadonlySet<Id> {
    const { waiting } = this.#state.executor
    const dropped = new Set(this.#options.withdraw(txIds.filter((txId) => waiting.isAbandoned(txId))))
    for (const txId of dropped) waiting.drop(txId)
    return dropped
  }

  async #submit(request: ApiRequest, url: URL, submitter: Submitter): Promise<JsonResponse | StreamedResponse> {
    if (isCbor(request)) {
      const transactions = decodeTransactions(
        this.#state.manifest.clusterId,
        await readBytes(request),
        API_LIMITS.bodyBytes,
      )
      return this.#submitAll(transactions, request, url, submitter)
    }
    const body = await readBody(request)
    if (typeof body !== 'object' || body === null) rejectValue('body', 'not an object')
    if ('transactions' in body) return this.#submitAll(readJsonTransactions(body.transactions), request, url, submitter)
    if (!('transaction' in body)) rejectValue('body', '“transaction” is missing')
    const transactions = [readJsonTransaction(body.transaction)]
    if (url.searchParams.has('copy')) return this.#submitAll(transactions, request, url, submitter)
    if (submitter.user) requireSender(submitter.user, transactions)
    const [response] = await this.#submitAndWait(transactions, parseWaitMode(url), submitter)
    invariant(response, 'one transaction must have exactly one response')
    return {
      ...response,
      document: { ...response.document, ...(await this.#proofOf([response.document], url, submitter)) },
    }
  }

  #proofOf(results: readonly object[], url: URL, submitter: Submitter): Promise<object | undefined> | undefined {
    const certifier = this.#certifierFor(url, submitter)
    return certifier && proveResults(certifier, results)
  }

  /** Returns undefined unless the request asks for proofs. */
  #certifierFor(url: URL, { user }: Submitter): Certifier | undefined {
    const preferred = url.searchParams.has('linkProof') ? 'link' : 'bls'
    if (!wantsProof(url)) return undefined
    return user
      ? userCertifier(this.#state, preferred)
      : { certify: (subjects) => this.#state.results.certify(subjects, preferred) }
  }

  async #submitAll(
    transactions: readonly Transaction[],
    request: ApiRequest,
    url: URL,
    submitter: Submitter,
  ): Promise<JsonResponse | StreamedResponse> {
    if (submitter.user) requireSender(submitter.user, transactions)
    else this.#options.authenticator.count?.(request, transactions.length)
    if (url.searchParams.has('copy'))
      return acceptCopies(
        this.#state,
        transactions,
        (admitted) => this.#options.submit(admitted, true),
        this.pacing,
        submitter,
      )
    if (url.searchParams.get('packed') === STREAMED)
      return { parts: (write) => this.#submitAndStream(transactions, url, submitter, write) }
    const responses = await this.#submitAndWait(transactions, parseWaitMode(url), submitter)
    const results = responses.map(({ document }) => document)
    const document = url.searchParams.has('packed') ? packResults(results) : { results }
    return { status: 200, document: { ...document, ...(await this.#proofOf(results, url, submitter)) } }
  }

  /**
   * Submits transactions and waits as the client requested. Does not throw, because each
   * transaction gets its own result or error.
   */
  async #submitAndWait(
    transactions: readonly Transaction[],
    mode: WaitMode,
    submitter: Submitter,
  ): Promise<JsonResponse[]> {
    const responses = new Array<JsonResponse>(transactions.length)
    await this.#inSlices(transactions, mode, submitter, async (slice, modeOfSlice) => {
      for (const [index, response] of (await this.#awaitSlice(slice, modeOfSlice, submitter)).entries())
        responses[present(slice.places[index], 'a place')] = response
    })
    return responses
  }

  /** Calls `handle` with each slice that the signer lets in, and the time that is left. */
  #inSlices(
    transactions: readonly Transaction[],
    mode: WaitMode,
    submitter: Submitter,
    handle: (slice: Slice, mode: WaitMode) => Promise<void>,
  ): Promise<void> {
    const { timeoutMs } = mode
    const wait = { maxWaitMs: timeoutMs || DEFAULT_WAIT_MS, isDetached: isDetachedIn(mode) }
    return this.pacing.submit(submitter, transactions, wait, (slice) =>
      handle(slice, { ...mode, timeoutMs: timeoutMs && Math.max(1, timeoutMs - slice.waitedMs) }),
    )
  }

  async #awaitSlice(slice: Slice, mode: WaitMode, submitter: Submitter): Promise<JsonResponse[]> {
    const { forExecution, timeoutMs } = mode
    const submitted = await this.#submitToSigner(slice, mode)
    const admitted = submitted.filter(({ error }) => error === undefined).map(({ txId }) => txId)
    const results = forExecution ? await submitter.awaitExecution(admitted, timeoutMs) : this.#currentResults(admitted)
    return submitted.map(({ txId, error }) => {
      const result = error ?? results.get(txId)
      // The error includes the transaction id, so that the client can look the transaction up
      // later.
      const { status, document } =
        result === undefined || result instanceof Error
          ? errorResponse(result, submitter.signal.caller, { txId })
          : { status: forExecution ? 200 : 202, document: result }
      const { clusterId } = this.#state.manifest
      return { status, document: submitter.user ? restrictResult(clusterId, slice.transactions, document) : document }
    })
  }

  /**
   * Submits transactions and streams their results. The first part lists the transactions that were
   * refused at once. Later parts carry results as the transactions are executed.
   */
  async #submitAndStream(
    transactions: readonly Transaction[],
    url: URL,
    submitter: Submitter,
    send: PartWriterOptions['send'],
  ): Promise<void> {
    const mode = parseWaitMode(url)
    const submitted: Submitted[] = []
    await this.#inSlices(transactions, mode, submitter, async (slice, modeOfSlice) => {
      const some = await this.#submitToSigner(slice, modeOfSlice)
      if (mode.forExecution) await this.#stream(slice.transactions, some, modeOfSlice, url, submitter, send)
      else submitted.push(...some)
    })
    // A client that does not wait for execution gets everything in one part.
    if (!mode.forExecution) await this.#stream(transactions, submitted, mode, url, submitter, send)
  }

  async #stream(
    transactions: readonly Transaction[],
    submitted: readonly Submitted[],
    { forExecution, timeoutMs }: WaitMode,
    url: URL,
    submitter: Submitter,
    send: PartWriterOptions['send'],
  ): Promise<void> {
    const places = new Map<Id, number[]>()
    for (const { txId, place, error } of submitted) if (!error) getOrAdd(places, txId, () => []).push(place)
    const state = this.#state
    const { caller } = submitter.signal
    // A page holds the receipts of other clients.
    const allowsPages = url.searchParams.has('pages') && !submitter.user
    const restrict =
      submitter.user && ((document: object) => restrictResult(state.manifest.clusterId, transactions, document))
    const isPaged = (batchId: Id) => allowsPages && state.results.isPaged(batchId)
    const parts = new PartWriter({
      state,
      caller,
      send,
      places,
      certifier: this.#certifierFor(url, submitter),
      isPaged,
      restrict,
    })
    // Here `definite` covers only this copy. A client that has sent another copy must take
    // the rejection for an unknown outcome.
    const errors = submitted.flatMap(({ txId, error, place }) =>
      error
        ? [
            [
              place,
              errorResponse(error, caller, { txId, ...(error instanceof Rejection && { definite: true }) }).document,
            ] as const,
          ]
        : [],
    )
    const admitted = [...places.keys()]
    const isQuiet = forExecution && errors.length === 0 && url.searchParams.has('quiet')
    if (!isQuiet) await parts.write([...errors, ...(forExecution ? [] : parts.place(this.#currentResults(admitted)))])
    if (forExecution)
      parts.writeByBatch(await submitter.awaitExecution(admitted, timeoutMs, (done) => parts.writeExecuted(done)))
    await parts.finish()
  }

  /** Returns the current status of these transactions without waiting. */
  #currentResults(txIds: readonly Id[]): Results {
    return new Map(txIds.map((txId) => [txId, transactionResponse(this.#state, txId)]))
  }

  /** Replaces the faults that are injected into the links. Allowed only in a test cluster. */
  async #setFaults(request: ApiRequest): Promise<JsonResponse> {
    const { self, manifest } = this.#state
    requireTestCluster(manifest)
    const body = await readBody(request)
    if (typeof body !== 'object' || body === null || !('faults' in body)) rejectValue('body', '“faults” is missing')
    const faults = fromJson(linkFaultsCodec, body.faults, 'faults')
    checkFaults(faults, self, manifest.n)
    const durationMs =
      'durationMs' in body ? fromJson(uint(MAX_FAULT_DURATION_MS), body.durationMs, 'durationMs') : undefined
    this.#options.setFaults(faults, durationMs)
    return { status: 200, document: { faults, durationMs } }
  }

  /**
   * Submits transactions to the signer. Each transaction that was not admitted gets an error:
   * `REJECTED`, `BUSY`, or the error of a signer that is not running.
   */
  async #submitToSigner(slice: Slice, mode: WaitMode): Promise<Submitted[]> {
    const { executor } = this.#state
    const { transactions, txIds } = slice
    const placeOf = (index: number) => present(slice.places[index], 'a place')
    const isDetached = isDetachedIn(mode)
    const now = performance.now() - slice.waitedMs
    try {
      const refusals = await slice.refusals
      for (const [index, txId] of txIds.entries())
        if (!refusals.has(index)) executor.waiting.submit(txId, now, isDetached)
      const admitted = refusals.size === 0 ? transactions : transactions.filter((_, index) => !refusals.has(index))
      const replies = (await this.#submitTogether(admitted, mode.isSentToAll)).values()
      return txIds.map((txId, index) => {
        const [place, error] = [placeOf(index), refusals.get(index)]
        if (error) return { txId, place, error }
        const reply = replies.next().value as Reply
        if (!('reason' in reply)) executor.waiting.onAdmitted(txId, now, isDetached)
        return { place, ...this.recordReply(reply, transactions[index]) }
      })
    } catch (thrown) {
      const error = thrown instanceof Error ? thrown : new Error(String(thrown))
      if (!(error instanceof MusigError) || error.code === 'INTERNAL') this.#options.log?.(error, '/api/transactions')
      for (const txId of txIds) executor.waiting.drop(txId)
      return txIds.map((txId, index) => ({ txId, place: placeOf(index), error }))
    } finally {
      slice.markSubmitted()
    }
  }

  /** Records the signer's reply to a transaction, and returns the error for the client, if any. */
  recordReply(reply: Reply, transaction?: Transaction): { txId: Id; error?: Error } {
    const { txId } = reply
    const { waiting } = this.#state.executor
    // The executor may still have the receipt of an expired transaction that the core has forgotten.
    const isKnown = reply.status === 'known' || (reply.status === 'rejected' && this.#state.executor.isExecuted(txId))
    if (isKnown) waiting.onResubmitted(txId)
    // Report no error if another signer has put the transaction into a batch, because it may still
    // be executed.
    if (isKnown || !('reason' in reply) || waiting.batchOf(txId)) return { txId }
    const { reason } = reply
    const error =
      reply.status === 'rejected'
        ? recordRejection(this.#state, reply, transaction?.expiry)
        : new MusigError('BUSY', `this signer cannot accept more transactions at the moment: ${reason}`, {
            afterMs: reply.afterMs,
          })
    waiting.drop(txId)
    return { txId, error }
  }

  /** Probes which signers respond. Transactions that time out together share one probe. */
  #respondingSigners(): Promise<number[]> {
    this.#pendingProbe ??= this.#options.respondingSigners().finally(() => {
      this.#pendingProbe = undefined
    })
    return this.#pendingProbe
  }
}
