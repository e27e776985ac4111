/**
 * Verifies what one connection of a subscription receives, batch by batch, before the subscriber
 * sees it (protocol/reads.md, *Verified subscriptions*). A proof shows that a batch is true and
 * complete, and its heights usually show that it is the next one. Witnesses confirm the rest.
 */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { type Cursor, historyBits, historyText, readCursor } from '../../protocol/contract/cursor.js'
import type { ProvedBatch } from '../../protocol/contract/proofs.js'
import { formatWatermark, parseWatermark } from '../../protocol/contract/session-token.js'
import { EPOCH_KEY } from '../../protocol/model/dependency-keys.js'
import type { ExecutedWatermark } from '../../protocol/model/executed-batches-watermark.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { type Fact, isHashedExactly } from '../../protocol/results/facts.js'
import { FalseResponse, Unproved } from '../connections/culprits.js'
import type { Endpoint } from '../connections/endpoints.js'
import { batchFactOf, hasKeys, receiptFactOf, type Verification } from '../verifying/verify-results.js'
import { confirmPrunedResult } from './confirm-pruned-result.js'
import { HeightOffset } from './height-offset.js'
import { keysOf, readStreamMessage, type StreamedResult, type StreamMessage } from './subscription-messages.js'
import type { ReceivedTransaction, SubscriptionProgress } from './subscription-progress.js'
import { type Verdict, Witnesses } from './subscription-witnesses.js'

/** The connection pauses while this many characters of whole batches wait for verification. */
const MAX_WAITING_CHARACTERS = 16 * 1024 * 1024
/** The most characters in the messages of one batch. */
const MAX_BATCH_CHARACTERS = 256 * 1024 * 1024
/** How many of a connection's latest batches are remembered, to recognize a replay. */
const MAX_RECENT_BATCHES = 1024
/** How long witnesses are left alone after too few of them served the cursor, in milliseconds. */
const RETRY_WITNESSES_MS = 2_000
/** How long a node has for its handshake and its first message, in milliseconds. */
const START_MS = 6_000
/** The most delivered batches that may wait for a cursor on which the witnesses agree (READ-28). */
export const UNSETTLED_LIMIT = { batches: 4096 }

/** The watermark before the first batch, whose history is the cluster id. */
const START = readCursor('start').reached

/** What a subscription verifies with. `isPinned` is set if the caller has named the only node. */
export interface StreamVerification extends Verification {
  isPinned: boolean
}

/** The connection that is verified, and the callbacks through which its stream reports. */
export interface StreamOptions extends StreamVerification {
  server: Endpoint
  progress: SubscriptionProgress
  /** How long the witnesses may take to confirm something, in milliseconds. */
  patienceMs: number
  /** Whether the first cursor may cover gaps that other signers track (READ-21). */
  allowUnverified: boolean
  /** After a restart, the watermarks that the signers reported before this connection began. */
  present?: readonly ExecutedWatermark[]
  /** Called once the subscription has a cursor that it can rely on. */
  started: () => void
  advanced: () => void
  deliver: (result: ReceivedTransaction) => void
  setPaused: (isPaused: boolean) => void
  /** Called before the first of a series of transactions that no witnesses confirm. */
  unwitnessed: (reason: string) => void
  /** Called instead of `failed` if the subscriber turns out to have missed a transaction. */
  missed: (reason: string) => void
  /** Called if the connection must end. Nothing is delivered afterwards. */
  failed: (reason: string, type?: 'unconfirmed' | 'unverified') => void
}

/** The messages of one batch. */
interface StreamedBatch extends Omit<StreamMessage, 'result'> {
  results: StreamedResult[]
  characters: number
}

/** A batch whose transactions are delivered. `built` is the cursor that follows from its proof. */
interface DeliveredBatch {
  batchId: Id
  /** The proved fact, if the batch has no result with keys. Witnesses may never send such a batch. */
  keyless: ProvedBatch | undefined
  built: Cursor | undefined
}

export class VerifiedStream {
  readonly #witnesses: Witnesses
  readonly #offset: HeightOffset
  #isUnwitnessed = false
  #isStranded = false
  readonly #waiting: StreamedBatch[] = []
  #incomplete: Pick<StreamedBatch, 'results' | 'characters'> = { results: [], characters: 0 }
  #waitingCharacters = 0
  #hasStarted = false
  readonly #startTimer: NodeJS.Timeout
  #isClosed = false
  readonly #recentBatches = new Set<Id>()
  /** The delivered batches that the cursor's watermark does not cover yet, each with its `keyless`. */
  readonly #unsettled = new Map<Id, ProvedBatch | undefined>()
  /** The unsettled batches that were no repeats. */
  readonly #freshUnsettled = new Set<Id>()
  /** Whether an unsettled batch lacks a transaction without keys, which witnesses may still hold. */
  #lacksKeyless = false
  /** Why the witnesses could not serve the cursor, and until when that is assumed to last. */
  #outage: { verdict: Verdict<never>; until: number } | undefined

  constructor(private readonly options: StreamOptions) {
    this.#witnesses = new Witnesses(options)
    this.#offset = new HeightOffset(options)
    this.#startTimer = setTimeout(() => {
      if (this.#waiting.length === 0) options.failed(`it sent no cursor within ${START_MS} ms`)
    }, START_MS)
  }

  /** Whether the node has sent a first cursor that the subscription can rely on. */
  get hasStarted(): boolean {
    return this.#hasStarted
  }

  /** Whether the witnesses have pruned the next transaction, and nothing else has confirmed it. */
  get isStranded(): boolean {
    return this.#isStranded
  }

  receive(text: string): void {
    try {
      const { result, end, claim } = this.#parse(text)
      const batch = this.#incomplete
      // A subscriber that acts on the payload or the sender would otherwise skip the transaction.
      if (result && result.payload === undefined) throw new Unproved('it withholds the payloads')
      if (result) batch.results.push(result)
      batch.characters += text.length
      if (batch.results.length > LIMITS.transactionsPerBatch) throw this.#report('a batch has too many transactions')
      if (batch.characters > MAX_BATCH_CHARACTERS)
        throw new Unproved(`cannot verify a batch of more than ${MAX_BATCH_CHARACTERS} characters`)
      if (!end && !claim) return
      this.#incomplete = { results: [], characters: 0 }
      this.#waitingCharacters += batch.characters
      this.options.setPaused(this.#waitingCharacters > MAX_WAITING_CHARACTERS)
      if (this.#waiting.push({ ...batch, ...(end && { end }), claim }) === 1) void this.#drain()
    } catch (error) {
      this.#fail(error)
    }
  }

  close(): void {
    if (!this.#isClosed) this.options.progress.batchesToRepeat += this.#freshUnsettled.size
    this.#isClosed = true
    clearTimeout(this.#startTimer)
    this.#witnesses.close()
  }

  #parse(text: string): StreamMessage {
    try {
      return readStreamMessage(this.options, this.options.server, text)
    } catch (error) {
      throw error instanceof MusigError && !(error instanceof FalseResponse)
        ? this.#report(`a message is malformed: ${error.message}`)
        : error
    }
  }

  async #drain(): Promise<void> {
    try {
      for (let [batch] = this.#waiting; batch && !this.#isClosed; [batch] = this.#waiting) {
        await (this.#hasStarted ? this.#process(batch) : this.#start(batch))
        this.#waiting.shift()
        this.#waitingCharacters -= batch.characters
        this.options.setPaused(this.#waitingCharacters > MAX_WAITING_CHARACTERS)
      }
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Handles the first message. A subscription that has a cursor ignores the one in the message. */
  async #start({ results, end, claim }: StreamedBatch): Promise<void> {
    const { progress, started } = this.options
    if (!claim || end || results.length > 0) throw this.#report('the subscription does not start with a cursor')
    await this.options.verifier.signers.find()
    if (this.#isClosed) return
    if (!progress.cursor) {
      if (this.#isOld(claim))
        return this.options.failed('its cursor lacks batches that other signers had executed', 'unverified')
      const verdict = await this.#ask(() => this.#witnesses.confirmStart(claim))
      if (verdict.type !== 'confirmed' && !this.#mayTrust(verdict)) throw this.#errorFor(verdict, 'its cursor')
      const cursor = verdict.type === 'confirmed' ? verdict.value : claim
      const mayCoverGaps = cursor.history !== undefined && this.options.allowUnverified
      const isAccepted = verdict.type !== 'confirmed' || mayCoverGaps || (await this.#witnesses.haveExecuted(cursor))
      if (this.#isClosed) return
      if (!isAccepted)
        return this.options.failed(
          'cannot verify its cursor: too few signers have executed the batches that it covers',
          cursor.history ? 'unverified' : 'unconfirmed',
        )
      progress.advance(cursor, [])
    } else if (progress.cursor.reached === START && !progress.cursor.history && claim.history) {
      const history = historyText(historyBits(this.options.verifier.manifest.clusterId))
      progress.advance({ ...progress.cursor, history }, [])
    }
    this.#hasStarted = true
    clearTimeout(this.#startTimer)
    started()
  }

  /**
   * Whether a first cursor lies before the restart (READ-31). The subscriber would read the state,
   * and then receive old transactions as new ones, even some that it has received before.
   */
  #isOld({ reached }: Cursor): boolean {
    const { present = [], allowUnverified, verifier } = this.options
    const own = parseWatermark(reached)
    const ahead = present.filter((theirs) => !own.includes(theirs))
    return !allowUnverified && ahead.length > verifier.manifest.n - verifier.replies().needed
  }

  async #process(batch: StreamedBatch): Promise<void> {
    const { progress } = this.options
    const { results, claim } = batch
    const batchId = batch.end?.batch.batchId ?? results[0]?.batchId
    if (batchId === undefined) throw this.#report('it sent a cursor without a batch')
    this.#checkForm(batch, batchId)
    if (Math.max(this.#freshUnsettled.size, this.#unsettled.size - progress.batchesToRepeat) >= UNSETTLED_LIMIT.batches)
      throw new Unproved(`other signers have confirmed none of its last ${UNSETTLED_LIMIT.batches} cursors`)
    const proved = await this.#verifyProof(batch)
    const built = proved && this.#cursorWith(batch, proved)
    const offset = proved ? await this.#offset.of(proved.epoch) : 0
    const isSelfEvident = built !== undefined && this.#isSelfEvident(batch, offset)
    const delivered = {
      batchId,
      keyless: results.some(({ position }) => hasKeys(position)) ? undefined : proved,
      built,
    }
    this.#lacksKeyless ||= this.#lacksRepeated(batch)
    const fresh = results.filter((result) => !progress.isRepeat(result))
    if (!proved && fresh.length > 0) this.options.nodes.session.recordClaim(this.options.server, claim?.reached)
    let isTrusted = false
    for (const result of fresh) {
      // The previous delivery may have ended the connection, and with it those to the witnesses.
      if (this.#isClosed) return
      const checked = isSelfEvident ? { ...result, verified: true } : await this.#confirm(result, proved !== undefined)
      if (this.#isClosed) return
      if (progress.isOvertaken(result)) return this.#reportOvertaken(result)
      isTrusted ||= !isSelfEvident && this.#outage !== undefined
      this.#witnesses.release(result.txId)
      const isLast = result === fresh.at(-1)
      // A place covers all lower indexes, and the server may falsely call a transaction repeated.
      const isPlaced = keysOf(result).length > 0 || (proved !== undefined && !this.#lacksRepeated(batch, result.index))
      progress.record(checked, isPlaced)
      this.#recordSeen(checked, proved)
      this.#freshUnsettled.add(batchId)
      // Without a proof, transactions without keys may each belong to another batch.
      if (!proved && keysOf(result).length === 0) progress.batchesToRepeat++
      if (isLast) {
        const isAdopted = isTrusted && claim !== undefined && this.#mayAdopt(claim)
        const agreed = claim && (isAdopted ? claim : this.#witnesses.agreedCursor(claim))
        this.#settle(delivered, agreed, isAdopted)
      }
      this.options.deliver(progress.withCursor(checked, isLast))
    }
    if (proved) progress.finishBatch(results)
    if (fresh.length > 0) return
    // Only the last batch is worth waiting for, because a later cursor covers the earlier ones.
    const isWorthWaiting = claim && !built && this.#waiting.length === 1
    const verdict = isWorthWaiting ? await this.#ask(() => this.#witnesses.confirmCursor(claim)) : undefined
    const agreed = verdict?.type === 'confirmed' ? verdict.value : undefined
    if (!this.#isClosed) this.#settle(delivered, agreed, false)
  }

  /** Reports a gap. Only a delivery without witnesses can overtake a transaction. */
  #reportOvertaken({ txId }: StreamedResult): void {
    const cause = this.options.isPinned ? 'without witnesses' : 'after other signers had pruned batches'
    this.options.missed(`transaction ${txId} arrived after a later one on its keys, which a single node sent ${cause}`)
  }

  /** Throws unless the results belong to one batch that is sent for the first time, in order. */
  #checkForm({ results }: StreamedBatch, batchId: Id): void {
    if (results.some((result, i) => result.batchId !== batchId || result.index <= (results[i - 1]?.index ?? -1)))
      throw this.#report(`the transactions of batch ${batchId} are out of order, or mixed with others`)
    if (this.#recentBatches.has(batchId)) throw this.#report(`it sent batch ${batchId} twice`)
    const [oldest = ''] = this.#recentBatches.add(batchId)
    if (this.#recentBatches.size > MAX_RECENT_BATCHES) this.#recentBatches.delete(oldest)
  }

  /** Returns the batch if a proof shows that these are all its transactions and their results. */
  async #verifyProof({ results, end }: StreamedBatch): Promise<ProvedBatch | undefined> {
    if (!end || end.proof === null) return undefined
    const { batch, repeated, proof } = end
    const { batchId, receipts } = batch
    const indexes = new Set([...results, ...repeated].map(({ index }) => index))
    if (indexes.size !== receipts)
      throw this.#report(`it sent ${indexes.size} of the ${receipts} transactions of batch ${batchId}`)
    const facts: Fact[] = [
      batchFactOf(batch),
      ...results.map(receiptFactOf),
      ...repeated.map(
        ({ index, txId }): Fact => ({ type: 'receipt', batchId, index, txId, position: {}, receipt: null }),
      ),
    ]
    try {
      await this.options.verifier.verify(this.options.server, facts, proof, this.options.patienceMs)
      return batch
    } catch (error) {
      if (error instanceof FalseResponse || !(error instanceof Unproved)) throw error
      return undefined
    }
  }

  /**
   * Returns the cursor after a proved batch, or undefined if only witnesses can confirm it: the end
   * of an epoch covers all its batches, a Byzantine root signer may use a sequence number twice,
   * and only the node knows whether it has sent a `repeated` transaction to an earlier subscriber.
   * A cursor without a history could not show later that a batch with a covered number is missing.
   */
  #cursorWith(streamed: StreamedBatch, batch: ProvedBatch): Cursor | undefined {
    const { progress } = this.options
    const { results } = streamed
    if (!progress.cursor || results.some(({ position }) => Object.hasOwn(position, EPOCH_KEY))) return undefined
    const { history, partial } = progress.cursor
    const reached = parseWatermark(progress.cursor.reached)
    if (!history || batch.epoch !== reached.epoch || reached.has(batch)) return undefined
    const next = formatWatermark(reached.with(batch))
    // A watermark with too many gaps covers the oldest ones, which the server may be withholding.
    if (parseWatermark(next).size > reached.size + 1) return undefined
    if (this.#lacksRepeated(streamed)) return undefined
    return {
      reached: next,
      history: historyText(historyBits(history) ^ historyBits(batch.batchId)),
      partial,
    }
  }

  /** Whether the server has left out a transaction below this index that was not delivered lately. */
  #lacksRepeated({ end }: StreamedBatch, below = Number.POSITIVE_INFINITY): boolean {
    return (end?.repeated ?? []).some(({ index, txId }) => index < below && !this.options.progress.wasDelivered(txId))
  }

  /** Whether a proved batch needs no witness: it directly follows what each of its keys had. */
  #isSelfEvident({ results }: StreamedBatch, offset: number): boolean {
    const { progress } = this.options
    if (this.#unsettled.size > 0) return false
    return results.every((result) => keysOf(result).length > 0 && progress.isNextOnKeys(result, offset))
  }

  async #confirm(result: StreamedResult, isProved: boolean): Promise<ReceivedTransaction> {
    // Replies are compared as JSON text, which must show everything that the subscriber sees.
    if (!isHashedExactly({ ...receiptFactOf(result), receipt: result.receipt }))
      throw this.#report('a receipt is not plain JSON')
    const verdict = await this.#ask(() => this.#witnesses.confirmResult(result))
    if (verdict.type === 'confirmed') {
      this.#isUnwitnessed = false
      return { ...result, receipt: verdict.value ?? result.receipt, verified: verdict.value !== undefined }
    }
    if (verdict.type === 'unconfirmed' && (keysOf(result).length === 0 || this.#lacksKeyless))
      this.options.progress.hasKeylessDispute = true
    const mayTrust = this.#mayTrust(verdict)
    if (mayTrust || verdict.type === 'pruned') {
      const hasProof = isProved && keysOf(result).length > 0
      // Set first, because a silent signer can delay the receipts until the connection ends.
      this.#isStranded = !mayTrust
      const resultVerified =
        hasProof || (verdict.type === 'pruned' && (await confirmPrunedResult(this.options, result)))
      if (resultVerified || mayTrust) {
        this.#isStranded = false
        if (!this.#isUnwitnessed) this.options.unwitnessed(verdict.reason)
        this.#isUnwitnessed = true
        return { ...result, verified: false, resultVerified }
      }
    }
    throw this.#errorFor(verdict, `transaction ${result.txId.slice(0, 8)}`)
  }

  /** Asks the witnesses, unless too few of them served the cursor a moment ago. */
  async #ask<Value>(ask: () => Promise<Verdict<Value>>): Promise<Verdict<Value>> {
    if (this.#outage && performance.now() < this.#outage.until) return this.#outage.verdict
    const verdict = await ask()
    const isOutage = verdict.type === 'pruned' || verdict.type === 'unavailable'
    this.#outage = isOutage ? { verdict, until: performance.now() + RETRY_WITNESSES_MS } : undefined
    return verdict
  }

  /** Whether the caller has named the node, and no witnesses are available to check it. */
  #mayTrust({ type }: Verdict<unknown>): boolean {
    return this.options.isPinned && (type === 'pruned' || type === 'unavailable')
  }

  /**
   * Whether the server's cursor may replace the present one without witnesses. A server that the
   * caller has not named cannot move it back, or take the history away by pretending to be old.
   */
  #mayAdopt(claim: Cursor): boolean {
    const { cursor } = this.options.progress
    const knowsHistory = cursor?.history !== undefined || cursor?.reached === START
    const movesBack = cursor && !parseWatermark(claim.reached).includes(parseWatermark(cursor.reached))
    return this.options.isPinned || (!movesBack && (claim.history !== undefined || !knowsHistory))
  }

  /** Moves the cursor past a batch: to an agreed cursor, or else to the one from its proof. */
  #settle({ batchId, keyless, built }: DeliveredBatch, agreed: Cursor | undefined, isTrusted: boolean): void {
    const { progress, advanced } = this.options
    const isBuiltEnough = built !== undefined && this.#unsettled.size === 0
    if (agreed && !isTrusted) progress.isCursorUnwitnessed = false
    if (agreed && !isBuiltEnough) {
      // Only pruning makes the client rely on a server that the caller has not named.
      if (isTrusted && !this.options.isPinned) progress.isCursorUnwitnessed = true
      // The server may have cut a batch short, and claimed a true cursor from before that batch.
      // The watermark does not show that, because another batch may have the same number.
      const reached = parseWatermark(agreed.reached)
      const batches = [...this.#unsettled.set(batchId, keyless)]
      const passed = batches.flatMap(([id]) => (this.#witnesses.havePassed(id, agreed) ? [id] : []))
      const others = batches.flatMap(([id, fact]) => (isTrusted || (fact && reached.has(fact)) ? [id] : []))
      for (const id of passed) this.#witnesses.expect(id)
      progress.advance(agreed, [...passed, ...others])
      this.#unsettled.clear()
      // The cursor may lie before these batches, if the server withholds one or nobody confirms it.
      for (const id of isTrusted ? passed : [...passed, ...others]) this.#freshUnsettled.delete(id)
      progress.batchesToRepeat += this.#freshUnsettled.size
      this.#freshUnsettled.clear()
      this.#lacksKeyless = false
    } else if (built) {
      if (!keyless) this.#witnesses.expect(batchId)
      progress.advance(built, [batchId])
      this.#freshUnsettled.delete(batchId)
    } else this.#unsettled.set(batchId, keyless)
    if (this.#unsettled.size === 0) advanced()
  }

  /** Makes later reads of this client include a transaction. */
  #recordSeen({ position, verified, resultVerified }: ReceivedTransaction, proved: ProvedBatch | undefined): void {
    if (proved) this.options.nodes.session.recordProved(proved)
    else if (verified || resultVerified) this.options.nodes.session.recordUncovered()
    if (verified || resultVerified) this.options.verifier.heights.recordPosition(position, proved?.epoch)
  }

  #errorFor({ type, reason }: Exclude<Verdict<unknown>, { type: 'confirmed' }>, what: string): MusigError {
    if (type === 'refuted') return this.#report(reason)
    return new Unproved(`cannot verify ${what}: ${reason}`)
  }

  #report(reason: string): FalseResponse {
    return this.options.nodes.culprits.report(this.options.server, reason)
  }

  /** Ends the connection. Input that overflows the stack, for example, throws no `MusigError`. */
  #fail(error: unknown): void {
    if (!this.#isClosed) this.options.failed(error instanceof Error ? error.message : String(error))
  }
}
