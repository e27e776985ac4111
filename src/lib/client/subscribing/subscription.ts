/**
 * A client's subscription: connects to one node after another, and resumes from its cursor each
 * time. It tries the nodes in rounds, and judges their rejections only at the end of a round, so no
 * single node can make it give up its cursor. `verified-stream.ts` verifies what a node sends.
 */
import { backoffMs } from '../../base/backoff.js'
import { MusigError } from '../../base/errors.js'
import type { ExecutedWatermark } from '../../protocol/model/executed-batches-watermark.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { OPT_OUT_ADVICE } from '../connections/culprits.js'
import type { Endpoint } from '../connections/endpoints.js'
import { platform } from '../platform/node.js'
import { watchForHiddenBatches } from './subscription-hidden-batch-check.js'
import { type ReceivedTransaction, SubscriptionProgress } from './subscription-progress.js'
import { PrunedCursorWatch } from './subscription-pruned-cursor-watch.js'
import { type Disconnection, SubscriptionSocket } from './subscription-socket.js'
import { healthOf, StallDetector } from './subscription-stall-detector.js'
import { type StreamVerification, VerifiedStream } from './verified-stream.js'

export type { ReceivedTransaction }

/** The delays and intervals of a subscription, in milliseconds. */
const TIMING = {
  /** The pause before reconnecting. It doubles with each round in which no node accepts. */
  firstPauseMs: 100,
  lastPauseMs: 2_000,
  /** The time between two checks for a stalled node. */
  stallCheckMs: 1_500,
  /** The time between two checks for a withheld batch that no watermark shows. */
  hiddenBatchCheckMs: 30_000,
  /** How long the other nodes are retried when only some say that they have pruned the cursor. */
  prunedPatienceMs: 5_000,
  /** How long a node that alone serves a pruned cursor has to show that it is catching up. */
  archivePeriodMs: 20_000,
  /** How long no node must accept the subscription before a process warning reports it. */
  outagePatienceMs: 5_000,
  /** How long other signers may take to confirm what a node has sent. */
  witnessPatienceMs: 4_000,
}
/** How long the first batch of a verified connection may take to arrive, in milliseconds. */
const FIRST_BATCH_MS = 30_000
/** The maximum number of different reasons that one error lists. */
const MAX_REASONS = 3
const ARCHIVE_ADVICE = 'to rely on an archive node, name it with --from or the option from'

/** How a node's connection ended. A stranded node has the batches, but too few can confirm them. */
interface Attempt extends Disconnection {
  isStranded: boolean
}

/** Where a subscription starts, and how it reports problems. */
export interface SubscribeOptions {
  /**
   * Resumes after the transaction that carried this `cursor` or `reached` value. The value may have
   * been saved by another process.
   */
  after?: string | undefined
  /**
   * Called if transactions may have been missed, so read the current state again. Either the
   * subscription has restarted at the present, because the nodes have pruned them or the cursor
   * belongs to another history, as after a restore from a backup. Or it has begun or ceased to rely
   * on an archive node that `from` does not name. Without this callback, `subscribe` rejects a
   * cursor that no node serves, and a running subscription reports to `warning`.
   */
  missed?: ((reason: MusigError) => void) | undefined
  /**
   * Called with problems after which the subscription keeps trying: no node accepts it
   * (`UNREACHABLE`), every node rejects its token (`BAD_INPUT`), the node that `from` names is
   * cut off (`NO_QUORUM` or `UNREACHABLE`),
   * or a node has sent something that cannot be verified or may be incomplete (`CHECK_FAILED`). By
   * default they become process warnings, the first one only after 5 seconds. Only after `REJECTED`
   * has the subscription ended, because the promise of a callback has rejected. `BUSY` says that
   * such a promise has been pending for 30 seconds.
   */
  warning?: ((problem: MusigError) => void) | undefined
}

/** Delivers each executed transaction once, or reports why it cannot. */
export class Subscription {
  /**
   * Resolves when the subscription first connects. Rejects with `UNREACHABLE` if no node accepts
   * the subscription, or if it is closed first.
   */
  readonly opened: Promise<void>
  #settle = { resolve() {}, reject(_: MusigError) {} }
  readonly #timing: typeof TIMING
  #progress: SubscriptionProgress
  readonly #stalls: StallDetector
  /** Undefined if the subscription believes its nodes, or the caller has named one. */
  readonly #prunedCursor: PrunedCursorWatch | undefined
  /** What the signers had executed when the subscription gave up its cursor (READ-31). */
  #present: ExecutedWatermark[] = []
  #socket: SubscriptionSocket | undefined
  #timer: NodeJS.Timeout | undefined
  /** The nodes that may serve the subscription, in the order of the next attempts. */
  #endpoints: readonly Endpoint[] = []
  #failedRounds = 0
  /** The node that accepted the subscription last. */
  #lastNode: Endpoint | undefined
  #isClosed = false
  #isSuspended = false
  /** Whether the next connection waits for the end of a suspension. */
  #isConnectionDue = false
  /** How the connection to each node ended in this round. A new transaction starts a new round. */
  readonly #round = new Map<Endpoint, Attempt>()
  /**
   * Whether to accept a cursor that cannot be checked, because no node offered a better one. This
   * lasts for a whole round, or some nodes could put off the verdict on the cursor for ever.
   */
  #allowUnverified = false
  /** When a round first found the cursor pruned at several nodes. */
  #prunedSince: number | undefined
  /** When a round first found that no node accepts the subscription. */
  #unservedSince: number | undefined
  /** A gap to report once the subscription has restarted, so that the caller can close it. */
  #gap: MusigError | undefined
  #lastWarning: string | undefined
  /**
   * Set when a node's stream was not verified. Only a delivered transaction then ends an outage.
   */
  #isDoubtful = false

  /**
   * `candidates` lists the nodes that may serve the subscription. It is a function if they can
   * change with a reconfiguration. Without `verification`, the subscription believes them. Throws
   * `BAD_INPUT` if `after` is not a cursor.
   */
  constructor(
    private readonly candidates: readonly Endpoint[] | (() => readonly Endpoint[]),
    private readonly onTransaction: (result: ReceivedTransaction) => void,
    private readonly options: SubscribeOptions = {},
    timing: Partial<typeof TIMING> = {},
    private readonly verification?: StreamVerification,
  ) {
    this.#timing = { ...TIMING, ...timing }
    this.#progress = new SubscriptionProgress(options.after)
    this.#stalls = new StallDetector({
      endpoints: () => this.#refreshEndpoints(),
      checkMs: this.#timing.stallCheckMs,
      isWatchful: verification !== undefined,
      reached: () => this.#progress.cursor?.reached,
      cutOff: (problem) => this.#notify(options.warning ?? emitWarning, problem),
    })
    if (verification && !verification.isPinned)
      this.#prunedCursor = new PrunedCursorWatch({
        verifier: verification.verifier,
        cursor: () => this.#progress.cursor,
        checkMs: this.#timing.stallCheckMs,
        periodMs: this.#timing.archivePeriodMs,
        gap: (reason) =>
          this.#reportGap(
            new MusigError('NOT_FOUND', `the subscription may have missed transactions: ${reason}; ${ARCHIVE_ADVICE}`),
          ),
        expired: (reason) => this.#abandonCursor(`${reason}; ${ARCHIVE_ADVICE}`),
      })
    this.opened = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
    this.#connect()
  }

  /** Ends the subscription. No callback is called afterwards. */
  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#prunedCursor?.stop()
    this.#socket?.close('the subscription was closed')
    this.#settle.reject(new MusigError('UNREACHABLE', 'the subscription was closed before a node accepted it'))
  }

  /**
   * Disconnects while the subscriber is behind, and afterwards resumes from the cursor. If it only
   * stopped reading, the checks for withheld transactions would blame the node.
   */
  setSuspended(isSuspended: boolean): void {
    this.#isSuspended = isSuspended
    if (isSuspended) this.#socket?.close('the subscriber is behind')
    else if (this.#isConnectionDue) {
      this.#isConnectionDue = false
      void this.#reconnect()
    }
  }

  /** Drops evicted nodes and appends admitted ones. The other nodes keep their turn. */
  #refreshEndpoints(): readonly Endpoint[] {
    const current = new Set(typeof this.candidates === 'function' ? this.candidates() : this.candidates)
    // A cluster always has a signer, so an empty list is a mistake, and the last one stays.
    if (current.size === 0) return this.#endpoints
    this.#endpoints = [...new Set([...this.#endpoints.filter((known) => current.has(known)), ...current])]
    for (const tried of this.#round.keys()) if (!current.has(tried)) this.#round.delete(tried)
    return this.#endpoints
  }

  #connect(): void {
    const [endpoint, ...others] = this.#refreshEndpoints()
    if (!endpoint) return this.close()
    this.#endpoints = [...others, endpoint]
    let unwatch = () => {}
    let messages = 0
    const connectedAt = performance.now()
    const stream = this.#verifiedStream(endpoint, () => this.#opened(endpoint))
    const socket = new SubscriptionSocket(endpoint, {
      cursor: this.#progress.cursor,
      prove: stream !== undefined,
      opened: () => {
        unwatch = this.#watch(endpoint, (reason) => socket.close(reason))
        if (!stream) this.#opened(endpoint)
      },
      received: (message) => {
        // The repeated part of a batch may take long on a slow link, and is not a stall.
        const isLate = stream && performance.now() - connectedAt > FIRST_BATCH_MS
        if (++messages <= LIMITS.transactionsPerBatch && !isLate) this.#stalls.progressed()
        if (stream) stream.receive(message)
        else this.#receive(message)
      },
      closed: (disconnection) => {
        unwatch()
        stream?.close()
        if (this.#isSuspended && this.#progress.cursor) {
          this.#isConnectionDue = true
          return
        }
        // A connection that has not started yet cannot have cost the subscriber anything.
        const isEarly = stream?.hasStarted === false && disconnection.type === 'ended'
        const attempt = { ...disconnection, isStranded: stream?.isStranded ?? false }
        if (!this.#isClosed) void this.#disconnected(endpoint, isEarly ? { ...attempt, type: 'rejected' } : attempt)
      },
    })
    this.#socket = socket
  }

  /** Calls `leave` if the node withholds transactions. Returns a function that stops watching. */
  #watch(server: Endpoint, leave: (reason: string) => void): () => void {
    const unwatchStalls = this.#stalls.watch(server, leave)
    if (!this.verification) return unwatchStalls
    const unwatchHidden = watchForHiddenBatches(
      {
        others: () => this.#refreshEndpoints().filter((other) => other !== server),
        progress: () => this.#progress,
        intervalMs: this.#timing.hiddenBatchCheckMs,
        listenMs: this.#timing.witnessPatienceMs,
      },
      () => leave('the node withholds a batch whose sequence number the cursor covers'),
    )
    return () => {
      unwatchStalls()
      unwatchHidden()
    }
  }

  /** Returns the verifier of the next connection, unless the subscription believes its nodes. */
  #verifiedStream(server: Endpoint, started: () => void): VerifiedStream | undefined {
    return (
      this.verification &&
      new VerifiedStream({
        ...this.verification,
        server,
        progress: this.#progress,
        patienceMs: this.#timing.witnessPatienceMs,
        allowUnverified: this.#allowUnverified,
        present: this.#present,
        started,
        advanced: () => this.#stalls.progressed(),
        deliver: (result) => this.#deliver(result),
        setPaused: (isPaused) => this.#socket?.setPaused(isPaused),
        unwitnessed: (reason) =>
          this.#warn(
            new MusigError('CHECK_FAILED', `cannot verify that ${server.name} omits no transaction: ${reason}`),
          ),
        missed: (reason) => this.#abandonCursor(reason),
        failed: (reason, type = 'unconfirmed') => this.#socket?.close(reason, type),
      })
    )
  }

  #opened(endpoint: Endpoint): void {
    const gap = this.#gap
    this.#gap = undefined
    this.#lastNode = endpoint
    if (!this.#isDoubtful) this.#endOutage()
    this.#settle.resolve()
    if (gap) this.#reportGap(gap)
  }

  #endOutage(): void {
    this.#failedRounds = 0
    this.#lastWarning = undefined
    this.#unservedSince = undefined
    this.#isDoubtful = false
  }

  #receive(message: string): void {
    let result: ReceivedTransaction | undefined
    try {
      result = this.#progress.receive(message)
    } catch {
      this.#socket?.close('the node sent a malformed message')
    }
    if (!result) return
    this.#stalls.progressed()
    this.#deliver(result)
  }

  #deliver(result: ReceivedTransaction): void {
    if (this.#isDoubtful) this.#endOutage()
    this.#startRound()
    this.#prunedCursor?.beforeDelivery(result.resultVerified !== undefined)
    this.#notify(this.onTransaction, result)
  }

  #startRound(): void {
    if (this.#round.size > 0) this.#round.clear()
    this.#allowUnverified = false
    this.#prunedSince = undefined
  }

  async #disconnected(endpoint: Endpoint, disconnection: Attempt): Promise<void> {
    if (disconnection.type === 'ended' && !this.#progress.cursor)
      this.#restart(`${endpoint.name} ended the subscription before it issued a cursor`)
    if (disconnection.type === 'unconfirmed') {
      this.#isDoubtful = true
      // A culprit has been reported already, and the failure of the only node is an outage.
      const isNews = this.#endpoints.length > 1 && !this.verification?.nodes.culprits.has(endpoint)
      if (this.#lastNode && this.options.warning && isNews)
        this.#warn(new MusigError('CHECK_FAILED', `the subscription leaves ${endpoint.name}: ${disconnection.reason}`))
    }
    // Each delivery starts a new round, so rounds alone would let a node keep the subscription for
    // ever by sending transactions of its own.
    const isRejected = disconnection.type === 'pruned' || disconnection.type === 'diverged'
    if (isRejected && this.#lastNode && this.#progress.cursor) this.#prunedCursor?.start()
    this.#round.set(endpoint, disconnection)
    this.#refreshEndpoints()
    let pauseMs = disconnection.type === 'ended' ? this.#timing.firstPauseMs : 0
    if (this.#round.size === this.#endpoints.length) {
      // The manifest says which nodes can reject the cursor, and how many must, even if no stream starts.
      await this.verification?.verifier.followClusterFile()
      if (this.#isClosed) return
      this.#evaluateRound()
      this.#round.clear()
      pauseMs = backoffMs({ first: this.#timing.firstPauseMs, max: this.#timing.lastPauseMs }, this.#failedRounds++)
    }
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#reconnect(), pauseMs)
  }

  async #reconnect(): Promise<void> {
    const verifier = this.verification?.isPinned ? undefined : this.verification?.verifier
    if (this.#gap && verifier && this.#present.length < verifier.replies().needed) {
      const ask = (signer: Endpoint) => healthOf(signer, '/healthz', this.#timing.stallCheckMs)
      const reports = await Promise.all(verifier.signers.list().map(ask))
      this.#present = reports.flatMap((report) => report?.watermark ?? [])
    }
    if (this.#isSuspended) this.#isConnectionDue = true
    else if (!this.#isClosed) this.#connect()
  }

  /** Decides what to do after every node was tried and none delivered a transaction. */
  #evaluateRound(): void {
    const count = (wanted: Disconnection['type']) =>
      [...this.#round.values()].filter(({ type }) => type === wanted).length
    const reasons = describe(this.#round)
    const canRestart = this.#progress.cursor !== undefined && (this.#lastNode ?? this.options.missed) !== undefined
    // Several nodes must agree if there are several, because some may be Byzantine.
    const enough = Math.min(this.verification?.verifier.replies().needed ?? 2, this.#endpoints.length)
    // The signers may disagree on whether a transaction without keys lies before a place.
    if (this.#progress.hasKeylessDispute) this.#progress.placesCoverKeyless = false
    const votes = this.#votes(enough)
    const isDiverged = votes.filter(({ type }) => type === 'diverged').length >= enough
    this.#allowUnverified = !isDiverged && count('unverified') > 0
    if (this.#allowUnverified) return
    const gone = votes.filter(({ type }) => type === 'pruned' || type === 'diverged').length
    // Half of the signers are too few to reject a cursor, and leave too few to confirm a result (READ-27).
    // With the synchrony guard, that half may be Byzantine, and must not cost the cursor.
    const hasGuard = this.verification?.verifier.manifest.deltaMs !== 0
    const stranded = hasGuard ? 0 : votes.filter(({ isStranded }) => isStranded).length
    if (canRestart && gone + stranded >= enough) {
      // A node that does not respond now may be an archive node, and may return soon.
      this.#prunedSince ??= performance.now()
      const hasWaitedEnough = performance.now() - this.#prunedSince >= this.#timing.prunedPatienceMs
      if (!isDiverged && gone < this.#endpoints.length && !hasWaitedEnough) return
      // Nodes reject a false cursor as one of another history, which alone would suggest a restore.
      const doubt = 'the cursor may be false, because a single node issued it after other signers had pruned batches'
      this.#restart(this.#progress.isCursorUnwitnessed ? `${doubt}; ${reasons}` : reasons)
      this.#avoidLastNode()
      return
    }
    this.#prunedSince = undefined
    if (count('ended') > 0) return
    const isDown = count('unavailable') === this.#endpoints.length
    const advice = isDown ? '; is the cluster up?' : count('unconfirmed') > 0 ? `; ${OPT_OUT_ADVICE}` : ''
    const problem =
      count('unconfirmed') > 0 ? 'no node serves a verified subscription' : 'no node accepts the subscription'
    const message = `${problem}: ${reasons}${advice}`
    if (this.#lastNode) {
      const code = count('denied') === this.#endpoints.length ? 'BAD_INPUT' : 'UNREACHABLE'
      // A program that did not ask for warnings is not told about a short restart.
      this.#unservedSince ??= performance.now()
      const isLasting = performance.now() - this.#unservedSince >= this.#timing.outagePatienceMs
      if (this.options.warning || isLasting || count('denied') > 0) this.#warn(new MusigError(code, message))
      return
    }
    this.#isClosed = true
    this.#settle.reject(new MusigError('UNREACHABLE', message))
  }

  /** The attempts that can reject the cursor: those at current signers (CLIENT-3), unless all nodes must agree. */
  #votes(enough: number): Attempt[] {
    const signers = this.#round.size > enough ? this.verification?.verifier.signers.list() : undefined
    return (signers ?? [...this.#round.keys()]).flatMap((node) => this.#round.get(node) ?? [])
  }

  /** Restarts in the middle of a connection. */
  #abandonCursor(reason: string): void {
    this.#restart(reason)
    // What the nodes said about the old cursor must not waive the check of a new one (READ-21).
    this.#startRound()
    this.#socket?.close(reason, 'unconfirmed')
  }

  /** Gives up the cursor, so that the next connection starts at the present. */
  #restart(reason: string): void {
    this.#progress = new SubscriptionProgress()
    this.#prunedCursor?.stop()
    this.#present = []
    this.#prunedSince = undefined
    this.#gap ??= new MusigError(
      'NOT_FOUND',
      `the subscription restarted at the present, and may have missed transactions: ${reason}`,
    )
  }

  /** Continues at a node that rejected the cursor, because the last node may have forged it. */
  #avoidLastNode(): void {
    const rejectors = [...this.#round].filter(([, { type }]) => type === 'pruned' || type === 'diverged')
    const [next] = rejectors.find(([endpoint]) => endpoint !== this.#lastNode) ?? []
    if (next) this.#endpoints = [next, ...this.#endpoints.filter((other) => other !== next)]
  }

  #reportGap(gap: MusigError): void {
    this.#notify(this.options.missed ?? this.options.warning ?? emitWarning, gap)
  }

  #warn(problem: MusigError): void {
    if (problem.message === this.#lastWarning) return
    this.#lastWarning = problem.message
    this.#notify(this.options.warning ?? emitWarning, problem)
  }

  #notify<T>(callback: (value: T) => void, value: T): void {
    if (this.#isClosed) return
    try {
      callback(value)
    } catch (error) {
      // Rethrown later, because an error of the caller must not end the subscription.
      queueMicrotask(() => {
        throw error
      })
    }
  }
}

export function emitWarning({ message, code }: MusigError): void {
  platform.warn(message, code)
}

/** Lists the first reasons of a round, each with the nodes that gave it. */
function describe(round: ReadonlyMap<Endpoint, Disconnection>): string {
  const byReason = new Map<string, Endpoint[]>()
  // Rejections come first, because they say more than connections that failed.
  const rank = ({ type }: Disconnection) => (type === 'unconfirmed' ? 0 : type === 'unavailable' ? 2 : 1)
  for (const [endpoint, { reason }] of [...round].sort(([, a], [, b]) => rank(a) - rank(b)))
    byReason.set(reason, [...(byReason.get(reason) ?? []), endpoint])
  const listed = [...byReason].slice(0, MAX_REASONS).map(([reason, [first, ...more]]) => {
    const others = more.length === 0 ? '' : ` and ${more.length} more`
    return `${first?.name ?? first?.url.host}${others}: ${reason}`
  })
  return listed.join('; ')
}
