/**
 * The API of a signer or peer: HTTP and one WebSocket. `callers.ts` says who may ask. A signer's
 * API shares its server with plain links. Owns routes, waiting and the subscription.
 * `http-guard.ts` has the checks for all requests, `answers.ts` the answers, `changes.ts` the
 * changes.
 *
 * POST /api/transactions /api/faults
 * GET /api/transactions[/ID] /api/batches/ID /api/certificates/ID /api/descriptions/ID
 * /api/groups/ID /api/timelines/ID /api/query /api/status /api/conduct /api/evidence/FILE
 * /api/manifest /api/subscribe
 * GET /healthz /metrics
 * GET / tells people where to look.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import type { Id } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import { plain } from '../../base/printed.js'
import { excerpt, idPrefix } from '../../base/typed.js'
import { manifestToJson } from '../../core/model/manifest.js'
import type { Reached } from '../../core/model/reached.js'
import { reachedText } from '../execution/reached.js'
import { answer, isLinkTarget } from '../links/accepting.js'
import { systemCode } from '../system/private-file.js'
import {
  batchAnswer,
  batchesLike,
  certificateAnswer,
  findId,
  historyAnswer,
  latestOnKey,
  type OfBatch,
  type Subject,
  type TransactionResult,
  transactionAnswer,
} from './answers.js'
import { type Callers, isAskedByBrowser } from './callers.js'
import { descriptionAnswer, groupAnswer, timelineAnswer } from './descriptions.js'
import { HeadsAhead } from './heads-ahead.js'
import { API_LIMITS, errorAnswer, REACHED_HEADER, READS, Refusal, sendJson, sendParts } from './http-guard.js'
import { digestsOf } from './node-status.js'
import { conductAnswer } from './participation.js'
import { PlacedSubscriber, placeOf, push } from './placed-subscriber.js'
import { type IsLevel, Reads } from './reads.js'

export interface ApiOptions {
  server: Server
  /** Whether the transport takes links on the same server. */
  sharedWithLinks: boolean
  subject: Subject
  /** Who may ask. */
  callers: Pick<Callers, 'check' | 'headersFor'>
  /** The answer to GET /api/status, without the digests. */
  status: () => object
  /**
   * Whether it can do its work now, and the answer to GET /healthz. `withinMs`: how long others
   * have to answer; without it the state of the links counts.
   */
  health: (withinMs: number | undefined) => Health | Promise<Health>
  /** What POST requests may do here. */
  changes: Changes
  /**
   * The error for a transaction that was not executed in time. `isDropped`: it never will be, as
   * far as this member is concerned.
   */
  late: (txId: Id, timeoutMs: number, isDropped: boolean) => Promise<MusigError>
  /**
   * Drops transactions for which nobody waits any more, if that is possible still. Returns these.
   * Absent if none are handed in here.
   */
  drop?: (txIds: readonly Id[]) => ReadonlySet<Id>
  /** The metrics in the text format of Prometheus, with their content type. */
  metrics: () => Promise<{ contentType: string; text: string }>
  /**
   * A proof that is kept here, by the name of its file. Absent if none are kept here. Errors:
   * `NOT_FOUND`.
   */
  evidence?: (name: string) => Promise<object>
  /** Whether this member is level. */
  isLevel: IsLevel
  /**
   * Why this member is behind for good, if it is. Those who want the present state must ask another
   * signer.
   */
  stale?: () => string | undefined
  /** Called with errors that are no caller's fault. */
  log?: (error: unknown, path: string) => void
}

export interface Health {
  isWell: boolean
  document: object
}

/** The results of transactions, or the errors for their callers. */
export type Results = ReadonlyMap<Id, TransactionResult | MusigError>

/**
 * Waits for the execution of transactions and gives the results. Those that `told` was given
 * meanwhile are not among them.
 */
export type Executed = (txIds: readonly Id[], timeoutMs: number, told?: (results: Results) => void) => Promise<Results>

/** What callers may change. */
export interface Changes {
  /** Handles a POST on `/api/TOPIC`. Errors: for the caller. */
  post(topic: string, request: IncomingMessage, url: URL, executed: Executed): Promise<Answer | AnswerInParts>
}

/** An HTTP status, and the JSON that goes with it. */
export interface Answer {
  status: number
  document: object
}

/** An answer in parts, each a JSON document on a line. */
export interface AnswerInParts {
  /** Writes all parts. */
  parts: (write: (part: object) => void) => Promise<void>
}

/** Topics about the present state. They are refused by a member that is behind for good. */
const OF_THE_PRESENT: ReadonlySet<string> = new Set(['transactions', 'query', 'manifest'])

export class Api {
  readonly #options: ApiOptions
  readonly #subject: Subject
  readonly #webSockets: WebSocketServer
  readonly #closing = new AbortController()
  /** One for each caller that waits for transactions; it ends the wait. */
  readonly #waits = new Set<AbortController>()
  /** The latest answer on each connection. */
  readonly #answers = new WeakMap<Socket, ServerResponse>()
  /** Subscribers that go on from a place. */
  readonly #placed = new WeakMap<WebSocket, PlacedSubscriber>()
  readonly #heads: HeadsAhead
  readonly #reads: Reads
  readonly #unsubscribe: () => void
  readonly #onRequest = (request: IncomingMessage, response: ServerResponse) => void this.#answer(request, response)
  readonly #onUpgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => this.#upgrade(request, socket, head)

  constructor(options: ApiOptions) {
    this.#options = options
    this.#subject = options.subject
    this.#webSockets = new WebSocketServer({
      noServer: true,
      maxPayload: 1024,
      perMessageDeflate: false,
      clientTracking: true,
    })
    this.#reads = new Reads(options.subject.executor, options.isLevel)
    this.#heads = new HeadsAhead(() => options.subject.journal.logs)
    this.#unsubscribe = options.subject.executor.subscribe((txIds) => this.#publish(txIds))
    const { server } = options
    server.headersTimeout = API_LIMITS.headersMs
    server.requestTimeout = API_LIMITS.requestMs
    server.keepAliveTimeout = API_LIMITS.idleMs
    server.maxConnections = API_LIMITS.connections
    server.on('request', this.#onRequest)
    server.on('upgrade', this.#onUpgrade)
  }

  /**
   * Answers those who wait, ends subscriptions, and takes no more requests. The server's owner
   * closes the server.
   */
  close(): void {
    this.#heads.stop()
    this.#unsubscribe()
    this.#options.server.off('request', this.#onRequest)
    this.#options.server.off('upgrade', this.#onUpgrade)
    this.#closing.abort()
    this.endWaits('it stops')
    this.#webSockets.close()
  }

  /** Ends subscriptions and waits, so that callers turn to another signer. */
  endWaits(reason: string): void {
    for (const wait of this.#waits) wait.abort()
    for (const socket of this.#webSockets.clients) socket.close(1001, reason)
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const path = (request.url ?? '/').split('?', 1)[0] ?? '/'
    const { socket } = request
    // A caller that asks again before it has its answer could have thousands of answers worked out
    // and held at once.
    const before = this.#answers.get(socket)
    if (before && !before.writableEnded) {
      socket.destroy()
      return
    }
    this.#answers.set(socket, response)
    try {
      const { callers } = this.#options
      // Refusals have them too, or the page could not read why.
      for (const [name, value] of Object.entries(callers.headersFor?.(request) ?? {})) response.setHeader(name, value)
      callers.check(request)
      if (callers.headersFor && isAskedByBrowser(request)) {
        response.writeHead(204).end()
        return
      }
      const target = request.url ?? '/'
      if (!URL.canParse(target, 'http://127.0.0.1'))
        throw new MusigError('BAD_INPUT', `“${excerpt(target)}” is no path`)
      const url = new URL(target, 'http://127.0.0.1')
      if (path === '/metrics' && isRead(request)) {
        const { contentType, text } = await this.#options.metrics()
        response.writeHead(200, { 'content-type': contentType }).end(text)
        return
      }
      if (path === '/' && isRead(request)) {
        response.writeHead(200, { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' })
        response.end(this.#guidance)
        return
      }
      const answer = await this.#route(request, response, url)
      if ('parts' in answer) await sendParts(response, answer.parts, () => this.#reached)
      else this.#send(response, answer.status, answer.document)
    } catch (error) {
      // The caller broke off while it was sending. It waits for no answer, and this is no error
      // here.
      if (systemCode(error) === 'ECONNRESET') return
      if (!(error instanceof MusigError) || error.code === 'INTERNAL') this.#options.log?.(error, path)
      const { status, document } = errorAnswer(error)
      // The rest of a refused body is not read.
      if (status === 413 || status === 401) response.setHeader('connection', 'close')
      if (error instanceof Refusal)
        for (const [name, value] of Object.entries(error.headers)) response.setHeader(name, value)
      this.#send(response, status, document)
    } finally {
      cutUnlessRead(socket, response)
    }
  }

  /**
   * Sends an answer with how far this member has come, so that its caller sees no less elsewhere.
   */
  #send(response: ServerResponse, status: number, document: object): void {
    const reached = this.#reached
    if (reached !== undefined && !response.headersSent) response.setHeader(REACHED_HEADER, reached)
    sendJson(response, status, document)
  }

  /** A line for people who open the address of a member in a browser. */
  get #guidance(): string {
    const name = plain(this.#subject.manifest.name)
    return `A member of the cluster “${name}”. To see the cluster in the browser: musig explorer --cluster ${name}\n`
  }

  /** How far this member has come; undefined if the text would be too long. */
  get #reached(): string | undefined {
    const { reached } = this.#subject.executor
    const told = reached && reachedText(reached)
    return told !== undefined && told.length <= API_LIMITS.reachedBytes ? told : undefined
  }

  async #route(request: IncomingMessage, response: ServerResponse, url: URL): Promise<Answer | AnswerInParts> {
    const [root, topic, argument, ...more] = url.pathname.split('/').slice(1)
    const isApi = root === 'api' && more.length === 0
    const takesPosts = isApi && (topic === 'transactions' || topic === 'faults') && argument === undefined
    if (takesPosts && request.method === 'POST')
      return this.#options.changes.post(topic, request, url, this.#waiter(response))
    if (!isRead(request))
      throw new Refusal(405, `${request.method} is not taken here`, { allow: takesPosts ? `${READS}, POST` : READS })
    if (url.pathname === '/healthz') return this.#health(url)
    const answer = isApi ? await this.#read(topic ?? '', argument, response, url) : undefined
    if (answer === undefined) throw new MusigError('NOT_FOUND', `there is nothing at ${excerpt(url.pathname)}`)
    return { status: 200, document: answer }
  }

  async #read(
    topic: string,
    argument: string | undefined,
    response: ServerResponse,
    url: URL,
  ): Promise<object | undefined> {
    const subject = this.#subject
    if (OF_THE_PRESENT.has(topic) && argument === undefined) this.#checkPresent()
    switch (`${topic}${argument === undefined ? '' : '/'}`) {
      case 'transactions':
        return { transactions: this.#latest(url).map((txId) => transactionAnswer(subject, txId)) }
      case 'transactions/':
        return this.#show(argument ?? '', response, url)
      case 'batches/':
        return batchAnswer(subject, this.#batchId(argument ?? ''))
      case 'certificates/':
        return certificateAnswer(subject, this.#batchId(argument ?? ''))
      case 'descriptions/':
        return descriptionAnswer(subject, this.#batchId(argument ?? ''))
      case 'groups/':
        return groupAnswer(subject, this.#batchId(argument ?? ''))
      case 'timelines/':
        return timelineAnswer(subject, this.#batchId(argument ?? ''))
      case 'conduct':
        return conductAnswer(subject)
      case 'evidence/':
        return this.#options.evidence?.(argument ?? '')
      case 'query':
        return this.#query(url)
      case 'status':
        if (url.searchParams.has('brief')) return this.#options.status()
        await this.#heads.all()
        return { ...this.#options.status(), ...digestsOf(subject) }
      case 'machine':
        return historyAnswer(subject)
      case 'manifest':
        return manifestToJson(subject.manifest)
      default:
        return undefined
    }
  }

  /** Errors: `UNREACHABLE` if this member is behind for good. */
  #checkPresent(): void {
    const reason = this.#options.stale?.()
    if (reason !== undefined) throw new MusigError('UNREACHABLE', reason)
  }

  /** The id of a batch, found by its prefix or by that of a transaction in it. */
  #batchId(typed: string): Id {
    const { journal, executor } = this.#subject
    const prefix = idPrefix(unescaped(typed), 'batch or transaction')
    try {
      return findId(batchesLike(journal, prefix), prefix, 'batch')
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
      const txId = findId(executor.beginningWith(prefix), prefix, 'batch or transaction')
      const batchId = executor.outcome(txId)?.batchId ?? executor.waiting.batchOf(txId)
      if (batchId) return batchId
      const refusal = executor.waiting.refusal(txId)
      // Other signers know nothing of it.
      if (refusal !== undefined)
        throw new MusigError('BAD_INPUT', `transaction ${txId} stands in no batch, for it was rejected: ${refusal}`)
      throw new MusigError('NOT_FOUND', `transaction ${txId} stands in no batch yet`)
    }
  }

  #latest(url: URL): Id[] {
    const limit = wholeNumber(url, 'limit', 20, Number.POSITIVE_INFINITY)
    if (limit > API_LIMITS.listed)
      throw new MusigError(
        'BAD_INPUT',
        `limit=${limit} is more than ${API_LIMITS.listed}: ask for the others with before=ID`,
      )
    const { executor } = this.#subject
    const typed = url.searchParams.get('before')
    const prefix = typed === null ? undefined : idPrefix(typed, 'transaction')
    const before = prefix && findId(executor.beginningWith(prefix), prefix, 'transaction')
    const key = url.searchParams.get('key')
    if (key !== null) return latestOnKey(this.#subject, key, limit, before)
    if (before === undefined) return executor.latest(limit)
    // If `before` is a transaction that waits, all executed ones come before it.
    return executor.latest(limit, executor.placeOf(before) ?? Number.POSITIVE_INFINITY)
  }

  async #query(url: URL): Promise<object> {
    const path = url.searchParams.get('path')
    if (!path) throw new MusigError('BAD_INPUT', 'a query needs a path, as in ?path=acct:alice')
    const { executor } = this.#subject
    const limitMs = wholeNumber(url, 'timeoutMs', API_LIMITS.readMs, API_LIMITS.waitMs)
    const after = url.searchParams.get('after')
    if (url.searchParams.has('fresh')) await this.#reads.fresh(path, limitMs)
    else if (after) await this.#reads.after(after, path, limitMs)
    else await this.#reads.lately()
    const value = executor.machine.query(path)
    if (value === undefined) throw new MusigError('NOT_FOUND', `the state machine has nothing at “${excerpt(path)}”`)
    return {
      path,
      value,
      executed: executor.executedBatches,
      ageMs: url.searchParams.has('fresh') ? 0 : this.#reads.ageMs,
    }
  }

  async #health(url: URL): Promise<Answer> {
    const within = url.searchParams.has('within') ? wholeNumber(url, 'within', 0, API_LIMITS.lookMs) : undefined
    const { isWell, document } = await this.#options.health(within)
    return { status: isWell ? 200 : 503, document }
  }

  async #show(typed: string, response: ServerResponse, url: URL): Promise<TransactionResult> {
    const timeoutMs = wholeNumber(url, 'timeoutMs', 0, API_LIMITS.waitMs)
    const prefix = idPrefix(unescaped(typed), 'transaction')
    const txId = findId(this.#subject.executor.beginningWith(prefix), prefix, 'transaction')
    if (timeoutMs <= 0 || this.#subject.executor.waiting.refusal(txId) !== undefined)
      return transactionAnswer(this.#subject, txId)
    const result = (await this.#waiter(response)([txId], timeoutMs)).get(txId)
    if (result instanceof MusigError) throw result
    invariant(result, 'one answer for one transaction')
    return result
  }

  /** Makes the function that waits for executions as long as the caller is there. */
  #waiter(response: ServerResponse): Executed {
    // A signal of its own for each caller. Combined signals would stay in Node's memory for good.
    const gone = new AbortController()
    const { signal } = gone
    if (this.#closing.signal.aborted) gone.abort()
    this.#waits.add(gone)
    response.once('close', () => {
      this.#waits.delete(gone)
      // A caller that has its answer waits for nothing. Aborting would cost a stack trace.
      if (!response.writableFinished) gone.abort()
    })
    return async (txIds, timeoutMs, told) => {
      const { executor } = this.#subject
      const heard = told && ((executed: readonly Id[]) => told(this.#executed(executed)))
      await executor.waiting.wait(txIds, timeoutMs, signal, heard)
      const late = txIds.filter((txId) => !executor.isExecuted(txId))
      const dropped = this.#options.drop?.(late)
      const errors = await Promise.all(
        late.map(
          async (txId) => [txId, await this.#notExecuted(txId, timeoutMs, dropped?.has(txId) === true)] as const,
        ),
      )
      return new Map([...(told ? [] : this.#executed(txIds)), ...errors])
    }
  }

  /** The results of those that are executed. */
  #executed(txIds: readonly Id[]): Results {
    const batches = new Map<Id, OfBatch>()
    const executed = txIds.filter((txId) => this.#subject.executor.isExecuted(txId))
    return new Map(executed.map((txId) => [txId, transactionAnswer(this.#subject, txId, batches)]))
  }

  /**
   * The error for a transaction that was not executed in time: that it was refused; `UNREACHABLE`
   * if this signer stops or is behind for good; else what `late` gives.
   */
  async #notExecuted(txId: Id, timeoutMs: number, isDropped: boolean): Promise<MusigError> {
    const refusal = this.#subject.executor.waiting.refusal(txId)
    if (refusal !== undefined) return new MusigError('REJECTED', `the transaction was rejected: ${refusal}`)
    const stale = this.#options.stale?.()
    const ending = stale ?? (this.#closing.signal.aborted ? 'it stops' : undefined)
    if (ending === undefined) return this.#options.late(txId, timeoutMs, isDropped)
    return new MusigError('UNREACHABLE', isDropped ? ending : `${ending}; ${askAgain(txId)}`, { isMaybe: !isDropped })
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const target = request.url ?? ''
    // The transport listens on the same server, and takes these.
    if (isLinkTarget(target) && this.#options.sharedWithLinks) return
    const subscribers = this.#webSockets.clients.size
    let after: Reached | undefined
    try {
      this.#options.callers.check(request)
      if (target.split('?', 1)[0] !== '/api/subscribe') throw new Refusal(404, 'there is no WebSocket here')
      this.#checkPresent()
      if (subscribers >= API_LIMITS.subscribers) throw new Refusal(503, `there are ${subscribers} subscribers already`)
      after = placeOf(this.#subject, new URL(target, 'http://127.0.0.1').searchParams.get('after'))
    } catch (error) {
      const { status } = errorAnswer(error)
      answer(socket, `${status} Refused`)
      return
    }
    this.#webSockets.handleUpgrade(request, socket, head, (subscriber) => {
      // Subscribers only listen. Whatever they do wrong ends their connection alone.
      subscriber.on('error', () => subscriber.terminate())
      if (!after) return
      const placed = new PlacedSubscriber(subscriber, this.#subject, after)
      this.#placed.set(subscriber, placed)
      placed.start().catch((error: unknown) => {
        this.#options.log?.(error, '/api/subscribe')
        subscriber.terminate()
      })
    })
  }

  #publish(txIds: readonly Id[]): void {
    if (this.#webSockets.clients.size === 0) return
    const batches = new Map<Id, OfBatch>()
    const batchId = this.#subject.executor.outcome(txIds[0] ?? '')?.batchId
    let lines: string[] | undefined
    for (const subscriber of this.#webSockets.clients) {
      const placed = this.#placed.get(subscriber)
      if (placed && batchId) placed.executed(batchId)
      if (placed) continue
      lines ??= txIds.map((txId) => `${JSON.stringify(transactionAnswer(this.#subject, txId, batches))}\n`)
      for (const line of lines) push(subscriber, line)
    }
  }
}

/** For HEAD, Node sends the headers of the answer only. */
function isRead({ method }: IncomingMessage): boolean {
  return method === 'GET' || method === 'HEAD'
}

/**
 * Closes the connection of a caller that does not read its answer in time. It would keep the
 * connection, and all that waits on it, for ever.
 */
function cutUnlessRead(socket: Socket, response: ServerResponse): void {
  if (response.closed) return
  const timer = setTimeout(() => socket.destroy(), API_LIMITS.requestMs).unref()
  response.once('close', () => clearTimeout(timer))
}

/** A part of a path without its escapes. Errors: `BAD_INPUT`. */
function unescaped(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new MusigError('BAD_INPUT', `“${excerpt(part)}” is no part of a path`)
  }
}

/** The advice for a transaction whose result is unknown. */
export function askAgain(txId: Id): string {
  return `it may have happened: ask again with tx show ${txId.slice(0, 12)}`
}

/** A whole number in a query, at most `max`. Errors: `BAD_INPUT`. */
export function wholeNumber(url: URL, name: string, otherwise: number, max: number): number {
  const given = url.searchParams.get(name)
  if (given === null) return otherwise
  if (!/^\d{1,9}$/.test(given)) throw new MusigError('BAD_INPUT', `${name}=${excerpt(given)} is not a whole number`)
  return Math.min(Number(given), max)
}
