/**
 * The driver runs a `Steppable` in real time. Owns the order in which effects leave (protocol.md,
 * *A signer's state*: nothing before the records on which it depends are durable), the clock, the
 * wake-up for `tick`, encoding and decoding of messages, and stopping after a failure. Its owner
 * handles executed batches.
 *
 * Effects of one turn of the event loop are gathered: one append for all their records, then the
 * others in order. Steps go on during an append, and their effects are gathered for the next one.
 * Records for which nobody waits, as those of most certificates, wait a little for others, so that
 * a batch costs a signer one append instead of two.
 */
import { performance } from 'node:perf_hooks'
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import { MusigError } from '../base/errors.js'
import { LIMITS } from '../core/model/limits.js'
import {
  asksForSnapshot,
  decodeMessage,
  encodeMessage,
  type Message,
  messageCodec,
  questionCodec,
  type SnapshotQuestion,
} from '../core/model/message.js'
import type { Reached } from '../core/model/reached.js'
import { encodedRecords, recordCodec } from '../core/model/record.js'
import type { Transaction } from '../core/model/transaction.js'
import type { Effect, Event, ExecutedBatch, Steppable } from '../core/steppable.js'
import type { Signing, Store, Transport } from './ports.js'

/** The answer of a signer to a submitted transaction. */
export type Reply = Extract<Effect, { type: 'reply' }>

/** Observes a driver, for metrics, timelines and logs. It must not throw. */
export interface DriverObserver {
  /** After each step, before any of its effects has left. */
  stepped?(event: Event, effects: readonly Effect[]): void
  /** After each append. `records`: how many were in it. */
  appended?(records: number, durationMs: number): void
  received?(from: number, bytes: number): void
  sent?(to: number, bytes: number): void
  /** A frame that could not be decoded was dropped. */
  refused?(from: number, reason: string): void
  /** An own message that is too large for others to read was dropped. */
  unsendable?(to: number, what: string): void
}

export interface DriverOptions {
  steppable: Steppable
  clusterId: Id
  /** Ends of links from this number on are peers; absent: there are none. */
  peersFrom?: number
  store: Pick<Store, 'append'>
  transport: Transport
  /** Required if the steppable has votes signed and verified beside it. */
  signing?: Signing | undefined
  /** A peer asks about snapshots. */
  asked?: (peer: number, question: SnapshotQuestion) => void
  /** A batch was executed, and all that led to it is durable. Batches come in order. */
  executed: (batch: ExecutedBatch) => void
  /** Whether a client waits here for a transaction; absent: never. */
  isAwaited?: () => boolean
  /** The signer must be made anew from its records. This driver has stopped. */
  startsOver?: (reason: string) => void
  /**
   * The epoch is over, and this driver has stopped. `transactions`: those that wait for a batch.
   */
  epochEnds?: (transactions: readonly Transaction[]) => void
  /** The driver has stopped for good, after a failed append or a bug. The process must end. */
  failed: (error: MusigError) => void
  observers?: readonly DriverObserver[]
  /** Milliseconds of a clock that never runs backwards. */
  now?: () => number
  /** The wall clock in seconds since 1970, for batches. */
  time?: () => number
}

/** Transactions that were handed in together. Their replies leave in their order. */
interface Submission {
  /** The number of the first request after them. */
  next: number
  count: number
  replies: Reply[]
  resolve: (replies: Reply[]) => void
  reject: (error: MusigError) => void
}

/**
 * How long records wait for others while nobody waits for them, in milliseconds. Batches may be
 * executed here that much later.
 */
const PATIENCE_MS = 50
/** The longest timer of Node; longer ones fire at once. */
const MAX_TIMER_MS = 2 ** 31 - 1

export class Driver {
  readonly #options: DriverOptions
  readonly #now: () => number
  readonly #time: () => number
  readonly #messages: ReturnType<typeof messageCodec>
  readonly #records: ReturnType<typeof recordCodec>
  readonly #observers: readonly DriverObserver[]
  /** Encoded messages: each is sent to many and encoded once. */
  readonly #frames = new WeakMap<Message, Uint8Array>()
  /** Submissions that wait for replies, in the order of their requests. */
  #submissions: Submission[] = []
  #gathered: Effect[] = []
  #flushing: Promise<void> | undefined
  /** Ends the wait of gathered records, while there is one. */
  #hurry: (() => void) | undefined
  #timer: NodeJS.Timeout | undefined
  #timerAt = Number.POSITIVE_INFINITY
  #lastRequest = 0
  /** Readers that wait to be level, by request. */
  readonly #readers = new Map<number, (isLevel: boolean) => void>()
  /** How many votes are being signed. */
  #votesAhead = 0
  #started = false
  #stopped = false
  #failure: MusigError | undefined

  constructor(options: DriverOptions) {
    this.#options = options
    this.#now = options.now ?? (() => performance.now())
    this.#time = options.time ?? (() => Math.floor(Date.now() / 1000))
    this.#messages = messageCodec(options.clusterId)
    this.#records = recordCodec(options.clusterId)
    this.#observers = options.observers ?? []
  }

  /** Gives the steppable its first event, then opens the links. */
  async start(): Promise<void> {
    this.#started = true
    this.#step({ type: 'start', now: this.#now(), time: this.#time() })
    await this.#options.transport.start({
      message: (from, frame) => this.#receive(from, frame),
      connected: (signer) => this.#step({ type: 'connected', now: this.#now(), signer }),
      disconnected: (signer) => this.#step({ type: 'disconnected', now: this.#now(), signer }),
    })
  }

  /**
   * Submits transactions that clients gave together. Resolves with a reply for each, in order.
   * `limitMs`: the time that their clients wait. Errors: `STORE_FAILED` or `INTERNAL` if the driver
   * has failed, `UNREACHABLE` if it was stopped; even then some may have been taken.
   */
  submit(transactions: readonly Transaction[], limitMs?: number): Promise<Reply[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure || this.#stopped || !this.#started) {
        reject(this.#failure ?? new MusigError('UNREACHABLE', 'this signer is not running'))
        return
      }
      if (transactions.length === 0) return resolve([])
      const requests = transactions.map((transaction) => ({ requestId: ++this.#lastRequest, transaction }))
      this.#submissions.push({ next: this.#lastRequest + 1, count: transactions.length, replies: [], resolve, reject })
      this.#step({ type: 'submit', now: this.#now(), requests, time: this.#time(), limitMs })
    })
  }

  /**
   * Drops transactions for which nobody waits any more, unless they are in a batch. Returns the
   * dropped ones, which this signer will never propose.
   */
  withdraw(txIds: readonly Id[]): readonly Id[] {
    const effects = this.#step({ type: 'withdraw', now: this.#now(), txIds })
    return effects.flatMap((effect) => (effect.type === 'withdrawn' ? effect.txIds : []))
  }

  /**
   * Resolves with true when everything that was committed before is executed here, as far as it
   * concerns these keys, or all where `keys` is null. Resolves with false after `limitMs`, or when
   * this driver ends. `reached`: what is executed so far.
   */
  level(keys: readonly string[] | null, reached: Reached, limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#failure || this.#stopped || !this.#started) return resolve(false)
      const requestId = ++this.#lastRequest
      const timer = setTimeout(() => end(false), limitMs)
      const end = (isLevel: boolean) => {
        clearTimeout(timer)
        this.#readers.delete(requestId)
        resolve(isLevel)
      }
      this.#readers.set(requestId, end)
      this.#step({ type: 'level', now: this.#now(), requestId, keys, reached, limitMs })
    })
  }

  /**
   * Takes no more events. Resolves when all gathered effects are durable and have left. The caller
   * stops the transport afterwards.
   */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#sleep()
    this.#hurry?.()
    await this.#flushing
    this.#abandon(new MusigError('UNREACHABLE', 'this signer was stopped'))
  }

  /** How many effects wait for an append. */
  get queueLength(): number {
    return this.#gathered.length
  }

  #receive(from: number, frame: Uint8Array): void {
    if (this.#stopped || this.#failure) return
    this.#tell((observer) => observer.received?.(from, frame.length))
    const isPeer = from >= (this.#options.peersFrom ?? Number.POSITIVE_INFINITY)
    let message: Message
    try {
      message = isPeer ? decodeMessage(questionCodec, frame) : decodeMessage(this.#messages, frame)
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      this.#tell((observer) => observer.refused?.(from, reason))
      return
    }
    if (isPeer && asksForSnapshot(message)) this.#options.asked?.(from, message)
    else this.#step({ type: 'message', now: this.#now(), from, message })
  }

  /**
   * Sends a message at once, outside any step. It must not depend on a record that is not durable.
   */
  tell(to: number, message: Message): void {
    if (!this.#stopped && !this.#failure) this.#send(to, message)
  }

  /** Returns the effects, which are being carried out. */
  #step(event: Event): readonly Effect[] {
    if (this.#stopped || this.#failure) return []
    let effects: Effect[]
    try {
      effects = this.#options.steppable.step(event)
    } catch (error) {
      this.#fail(error)
      return []
    }
    this.#tell((observer) => observer.stepped?.(event, effects))
    for (const effect of effects) {
      if (effect.type === 'send' && effect.isPassedOn) this.#send(effect.to, effect.message)
      else if (effect.type === 'sign') this.#sign(effect)
      else if (effect.type === 'verify') this.#verify(effect)
      else this.#gathered.push(effect)
    }
    this.#wake()
    if (this.#hurry && !this.#canWait()) this.#hurry()
    if (this.#gathered.length > 0 && !this.#flushing) this.#flushing = this.#flush()
    return effects
  }

  #sign({ task, message }: Extract<Effect, { type: 'sign' }>): void {
    this.#votesAhead++
    this.#options.signing?.sign(message, (signature) => {
      this.#votesAhead--
      this.#step({ type: 'signed', now: this.#now(), task, signature })
    })
  }

  #verify({ task, parts, signature }: Extract<Effect, { type: 'verify' }>): void {
    this.#options.signing?.verify(parts, signature, (holds) =>
      this.#step({ type: 'verified', now: this.#now(), task, holds }),
    )
  }

  /** Runs from the end of this turn of the event loop until nothing is left to do. */
  async #flush(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    try {
      while (this.#gathered.length > 0 && !this.#failure) {
        if (this.#canWait()) await this.#patience()
        const turn = this.#gathered
        this.#gathered = []
        await this.#carryOut(turn)
      }
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#flushing = undefined
    }
  }

  /**
   * Whether nobody waits for the gathered effects. A batch or an accept is written at once, so that
   * its record is durable when the answers of others are here.
   */
  #canWait(): boolean {
    if (this.#stopped) return false
    return this.#gathered.every((effect) => {
      // While a vote is being signed, the record of its batch waits for that of the vote.
      if (effect.type === 'persist')
        return (effect.record.type !== 'batch' || this.#votesAhead > 0) && effect.record.type !== 'accept'
      return effect.type === 'execute' && !this.#options.isAwaited?.()
    })
  }

  /** Resolves when something is gathered that a caller waits for, or after PATIENCE_MS. */
  #patience(): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer)
        this.#hurry = undefined
        resolve()
      }
      const timer = setTimeout(end, PATIENCE_MS)
      this.#hurry = end
    })
  }

  async #carryOut(turn: readonly Effect[]): Promise<void> {
    const records = turn.filter((effect) => effect.type === 'persist').map(({ record }) => record)
    const first = turn.findIndex((effect) => effect.type === 'persist')
    // Effects before the first record depend only on what is durable already. So a batch is
    // forwarded before it is stored.
    this.#releaseAll(first < 0 ? turn : turn.slice(0, first))
    if (records.length === 0) return
    const begun = this.#now()
    await this.#options.store.append(encodedRecords(this.#records, records))
    this.#tell((observer) => observer.appended?.(records.length, this.#now() - begun))
    this.#releaseAll(turn.slice(first))
  }

  /** Messages leave first, for other signers wait for them and not for what is executed here. */
  #releaseAll(effects: readonly Effect[]): void {
    for (const effect of effects) if (effect.type === 'send') this.#release(effect)
    for (const effect of effects) if (effect.type !== 'send') this.#release(effect)
  }

  #release(effect: Effect): void {
    if (this.#failure) return
    switch (effect.type) {
      case 'send':
        this.#send(effect.to, effect.message)
        return
      case 'execute':
        this.#options.executed(effect.executed)
        return
      case 'reply': {
        const submission = this.#submissions.find(({ next }) => effect.requestId < next)
        if (!submission) return
        submission.replies.push(effect)
        if (submission.replies.length < submission.count) return
        this.#submissions = this.#submissions.filter((other) => other !== submission)
        submission.resolve(submission.replies)
        return
      }
      case 'level':
        return this.#readers.get(effect.requestId)?.(true)
      case 'start-over':
        this.#end(new MusigError('UNREACHABLE', 'this signer starts over'))
        this.#options.startsOver?.(effect.reason)
        return
      case 'next-epoch':
        this.#end(new MusigError('UNREACHABLE', 'this signer goes on in the next epoch'))
        this.#options.epochEnds?.(effect.transactions)
        return
      default:
        return
    }
  }

  #send(to: number, message: Message): void {
    const frame = getOrAdd(this.#frames, message, () => encodeMessage(this.#messages, message))
    const { length } = frame
    // It may contain what others sent, more than fits. The message is lost, and the process goes
    // on.
    if (length > LIMITS.messageBytes)
      return this.#tell((observer) => observer.unsendable?.(to, `a ${message.type} of ${length} bytes`))
    this.#options.transport.send(to, frame)
    this.#tell((observer) => observer.sent?.(to, length))
  }

  #wake(): void {
    if (this.#stopped || this.#failure) return
    const due = this.#options.steppable.wakeAt
    // A timer that fires too early costs less than moving it at every step.
    if (due === undefined || due >= this.#timerAt) return
    this.#sleep()
    this.#timerAt = due
    this.#timer = setTimeout(() => this.#ring(), Math.min(MAX_TIMER_MS, Math.max(0, Math.ceil(due - this.#now()))))
  }

  #ring(): void {
    this.#sleep()
    const due = this.#options.steppable.wakeAt
    if (due !== undefined && due <= this.#now()) this.#step({ type: 'tick', now: this.#now() })
    // Also after a tick that left its alarm where it was.
    this.#wake()
  }

  #sleep(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#timerAt = Number.POSITIVE_INFINITY
  }

  #fail(cause: unknown): void {
    if (this.#failure) return
    const failure =
      cause instanceof MusigError
        ? cause
        : new MusigError('INTERNAL', cause instanceof Error ? cause.message : String(cause), { cause })
    this.#end(failure)
    this.#options.failed(failure)
  }

  #end(reason: MusigError): void {
    this.#failure = reason
    this.#sleep()
    this.#gathered = []
    this.#abandon(reason)
  }

  /** Rejects all that wait. What was handed in may be in a batch already. */
  #abandon({ code, message }: MusigError): void {
    const error = new MusigError(code, `${message}; it may have happened`, { isMaybe: true })
    for (const { reject } of this.#submissions) reject(error)
    this.#submissions = []
    for (const end of this.#readers.values()) end(false)
  }

  #tell(what: (observer: DriverObserver) => void): void {
    for (const observer of this.#observers) what(observer)
  }
}
