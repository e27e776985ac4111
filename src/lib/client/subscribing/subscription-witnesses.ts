/**
 * Confirms by matching replies what no proof shows about a subscription (protocol/reads.md,
 * *Verified subscriptions*). Other signers send the same stream, for as long as they are needed.
 */
import type { Id } from '../../base/bytes.js'
import { parseExactly } from '../../base/json-depth.js'
import type { Cursor } from '../../protocol/contract/cursor.js'
import { parseWatermark } from '../../protocol/contract/session-token.js'
import type { Endpoint } from '../connections/endpoints.js'
import { platform } from '../platform/node.js'
import { readMajorityValue } from '../reading/majority-read.js'
import { ADDRESSES_ADVICE } from '../verifying/signer-finder.js'
import type { Verification } from '../verifying/verify-results.js'
import { keysOf, type StreamedResult } from './subscription-messages.js'
import type { SubscriptionProgress } from './subscription-progress.js'
import { healthOf } from './subscription-stall-detector.js'
import { replyOf, Witness } from './subscription-witness.js'

/** After this many milliseconds without a verdict, all signers become witnesses. */
const ALL_AFTER_MS = 200
/** Witnesses are disconnected when they were not needed for this many milliseconds. */
const IDLE_MS = 10_000

/**
 * What the witnesses say:
 * - `confirmed`: enough signers agree on `value`;
 * - `refuted`: enough signers contradict the serving node;
 * - `pruned`: enough signers say that they have pruned the batches after the cursor;
 * - `unavailable`: too few signers serve the cursor, for another reason;
 * - `unconfirmed`: enough signers serve the cursor, but did not agree in time.
 */
export type Verdict<Value> =
  | { type: 'confirmed'; value: Value }
  | { type: 'refuted' | 'pruned' | 'unavailable' | 'unconfirmed'; reason: string }

/** The signers that can confirm what one node sends. */
export interface WitnessOptions extends Verification {
  /** The node that serves the subscription. It counts as one reply if it is a current signer. */
  server: Endpoint
  progress: SubscriptionProgress
  /** How long a verdict may take, in milliseconds. */
  patienceMs: number
}

export class Witnesses {
  readonly #witnesses = new Map<Endpoint, Witness>()
  #wake = () => {}
  #idle: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(private readonly options: WitnessOptions) {}

  /**
   * Confirms that a transaction has this result, and that the subscriber lacks none that precedes
   * it. The value is the agreed receipt of a transaction without keys, which may differ from the
   * server's, or undefined if honest signers may have computed different ones.
   */
  confirmResult(result: StreamedResult): Promise<Verdict<StreamedResult['receipt'] | undefined>> {
    const [own, isKeyless] = [replyOf(result), keysOf(result).length === 0]
    return this.#await(this.options.progress.cursor, ({ missing, needed, isLast }) => {
      const testimonies = [...this.#witnesses.values()].flatMap((witness) => witness.testify(result.txId) ?? [])
      // The server may falsely say that a transaction has no keys.
      const alike = testimonies.filter((testimony) => testimony.isKeyless === isKeyless)
      const replies = alike.flatMap(({ reply, isNext }) => (isNext ? [reply] : []))
      const count = (text: string) => replies.filter((reply) => reply === text).length
      if (count(own) >= missing) return { type: 'confirmed', value: result.receipt }
      if (isKeyless && testimonies.length - alike.length < needed) {
        const agreed = replies.find((reply) => count(reply) >= needed)
        if (agreed !== undefined) return { type: 'confirmed', value: parseExactly(agreed).receipt }
        const hasAll = isLast || replies.length === this.#others().length
        return hasAll && replies.length >= missing ? { type: 'confirmed', value: undefined } : undefined
      }
      if (testimonies.filter(({ reply }) => reply !== own).length >= needed)
        return { type: 'refuted', reason: `${needed} signers have another result of transaction ${result.txId}` }
      if (testimonies.length - replies.length < needed) return undefined
      const reason = `it omitted or delayed a transaction that precedes transaction ${result.txId}`
      // With many batches outside the cursor, a witness may repeat what was delivered long ago.
      const accusers = testimonies.filter((one) => one.isKeyless !== isKeyless || !(one.isNext || one.mayRepeat))
      const isCertain = accusers.length >= needed && !this.options.progress.mayHaveForgotten
      return { type: isCertain ? 'refuted' : 'unconfirmed', reason }
    })
  }

  /** Confirms that the cursor with which a node starts a subscription is a point of the history. */
  confirmStart(claim: Cursor): Promise<Verdict<Cursor>> {
    // Without the history, a signer checks the watermark and computes the history by itself.
    return this.#await({ ...claim, history: undefined }, () => this.#verdictOn(claim))
  }

  /**
   * Whether enough signers have executed what a cursor covers. A witness accepts a cursor that
   * covers a gap, and an old one, which sends no history, accepts any cursor.
   */
  async haveExecuted({ reached, history }: Cursor): Promise<boolean> {
    const hasExecuted = async (signer: Endpoint, timeoutMs: number) => {
      const health = await healthOf(signer, '/healthz', timeoutMs)
      // A signer that is silent or behind matches no other signer, and is therefore asked again.
      if (!health) return signer.name
      return (health.watermark?.includes(parseWatermark(reached)) ?? history !== undefined) || signer.name
    }
    const agreed = readMajorityValue(this.#signers(), hasExecuted, this.options.patienceMs, { needed: this.#needed() })
    return (await agreed.catch(() => false)) === true
  }

  /** Waits until enough witnesses have passed this cursor, as `agreedCursor` describes. */
  confirmCursor(claim: Cursor): Promise<Verdict<Cursor>> {
    return this.#await(this.options.progress.cursor, () => this.#verdictOn(claim), ALL_AFTER_MS)
  }

  /**
   * Returns the claimed watermark with the history that a majority has sent for it, provided that
   * they have sent nothing before it that the subscriber lacks. The server's history counts only as
   * its own reply, so the cursor has no history only if a majority is too old to report one.
   */
  agreedCursor(claim: Cursor): Cursor | undefined {
    // The witnesses stay at an old cursor while the server withholds a transaction.
    const { cursor: present } = this.options.progress
    if (present && !parseWatermark(claim.reached).includes(parseWatermark(present.reached))) return undefined
    const cursors = this.#current().flatMap(({ cursor, isBehind }) => (cursor && !isBehind ? cursor : []))
    const same = cursors.filter(({ reached }) => reached === claim.reached)
    const isAgreed = ({ history }: Cursor) =>
      same.filter((cursor) => cursor.history === history).length >=
      (history === claim.history ? this.#missing() : this.#needed())
    const agreed = [claim, ...same].find(isAgreed)
    return agreed && { ...claim, history: agreed.history }
  }

  /** Whether enough witnesses have sent a batch before this agreed cursor. */
  havePassed(batchId: Id, { reached, history }: Cursor): boolean {
    const hasPassed = (witness: Witness) =>
      witness.cursor?.reached === reached && witness.cursor.history === history && witness.hasPassed(batchId)
    return this.#current().filter(hasPassed).length >= this.#missing()
  }

  /** Tells the witnesses that the cursor covers a batch with keys, whose number it may have covered before. */
  expect(batchId: Id): void {
    for (const witness of this.#witnesses.values()) witness.expect(batchId)
  }

  /** Tells the witnesses that the subscriber has received a transaction. */
  release(txId: Id): void {
    for (const witness of this.#witnesses.values()) witness.release(txId)
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #verdictOn(claim: Cursor): Verdict<Cursor> | undefined {
    const value = this.agreedCursor(claim)
    if (value) return { type: 'confirmed', value }
    if (this.options.progress.cursor) return undefined
    const objections = this.#current().filter(
      ({ ended, cursor }) => ended?.type === 'diverged' || (cursor?.history ?? claim.history) !== claim.history,
    )
    const needed = this.#needed()
    if (objections.length < needed || claim.history === undefined) return undefined
    return { type: 'refuted', reason: `${needed} signers say that its cursor is not of this cluster’s history` }
  }

  #signers(): Endpoint[] {
    return this.options.verifier.signers.list()
  }

  #needed(): number {
    return this.options.verifier.replies().needed
  }

  #others(): Endpoint[] {
    return this.#signers().filter((signer) => signer !== this.options.server)
  }

  /** The witnesses that count. Another call may have revealed an eviction since they connected (CLIENT-3). */
  #current(): Witness[] {
    return this.#witnesses.size === 0 ? [] : this.#others().flatMap((signer) => this.#witnesses.get(signer) ?? [])
  }

  /** The number of witnesses that must agree with the server. */
  #missing(): number {
    return this.#needed() - (this.#signers().includes(this.options.server) ? 1 : 0)
  }

  /**
   * The number of witnesses that must have pruned the cursor. Half of the signers can leave too few
   * others to agree. With the server, they must still include an honest node.
   */
  #neededPruned(): number {
    const needed = this.#needed()
    return Math.max(this.#missing(), Math.min(needed, this.options.verifier.manifest.n - needed + 1))
  }

  /** Connects witnesses at a cursor as far as necessary, until `judge` returns a verdict. */
  async #await<Value>(
    cursor: Cursor | undefined,
    judge: (state: { missing: number; needed: number; isLast: boolean }) => Verdict<Value> | undefined,
    patienceMs = this.options.patienceMs,
  ): Promise<Verdict<Value>> {
    const start = performance.now()
    clearTimeout(this.#idle)
    this.#idle = platform.setBackgroundTimeout(() => this.#disconnect(), IDLE_MS)
    const tried = new Set<Endpoint>()
    for (;;) {
      // The manifest may change during each wait.
      const others = this.#others()
      for (const [signer, witness] of this.#witnesses) if (!others.includes(signer)) this.#drop(signer, witness)
      const [missing, needed] = [this.#missing(), this.#needed()]
      const waitedMs = performance.now() - start
      const isLast = waitedMs >= patienceMs
      const verdict = judge({ missing, needed, isLast })
      if (verdict) return verdict
      if (!cursor || this.#isClosed) return { type: 'unconfirmed', reason: 'the connection has ended' }
      const connected = this.#connect(others, waitedMs < ALL_AFTER_MS ? missing : others.length, cursor, tried)
      const hasWaited = waitedMs >= ALL_AFTER_MS && (isLast || !this.#awaitsPruned())
      if (connected < missing && (connected === 0 || hasWaited)) return this.#unavailable(needed)
      if (isLast) return { type: 'unconfirmed', reason: `fewer than ${needed} signers agree within ${patienceMs} ms` }
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, (waitedMs < ALL_AFTER_MS ? ALL_AFTER_MS : patienceMs) - waitedMs)
        this.#wake = () => {
          clearTimeout(timer)
          resolve()
        }
      })
    }
  }

  /** Connects signers that are not in `tried` until there are `wanted` witnesses; counts them. */
  #connect(others: readonly Endpoint[], wanted: number, cursor: Cursor, tried: Set<Endpoint>): number {
    const hasEnded = (signer: Endpoint) => this.#witnesses.get(signer)?.ended !== undefined
    let connected = [...this.#witnesses.values()].filter(({ ended }) => !ended).length
    for (const signer of others.toSorted((a, b) => Number(hasEnded(a)) - Number(hasEnded(b)))) {
      if (connected >= wanted || tried.has(signer) || (this.#witnesses.has(signer) && !hasEnded(signer))) continue
      tried.add(signer)
      const isRepeat = (result: StreamedResult) => this.options.progress.isRepeat(result)
      this.#witnesses.set(signer, new Witness(this.options, signer, cursor, isRepeat, () => this.#wake()))
      connected++
    }
    return connected
  }

  /** Whether the witnesses that have not responded yet decide if the verdict is `pruned`. */
  #awaitsPruned(): boolean {
    const needed = this.#neededPruned()
    const witnesses = [...this.#witnesses.values()]
    const pruned = witnesses.filter(({ ended }) => ended?.type === 'pruned').length
    return pruned < needed && pruned + witnesses.filter(({ ended, cursor }) => !ended && !cursor).length >= needed
  }

  #unavailable(needed: number): Verdict<never> {
    const failures = [...this.#witnesses].flatMap(([{ name }, { ended }]) => (ended ? [{ name, ...ended }] : []))
    const pruned = failures.filter(({ type }) => type === 'pruned')
    const failure = pruned[0] ?? failures[0]
    const cause = failure ? `${failure.name}: ${failure.reason}` : ADDRESSES_ADVICE
    return {
      type: pruned.length >= this.#neededPruned() ? 'pruned' : 'unavailable',
      reason: `${needed} signers must agree (${cause})`,
    }
  }

  #drop(signer: Endpoint, witness: Witness): void {
    this.#witnesses.delete(signer)
    witness.close()
  }

  #disconnect(): void {
    clearTimeout(this.#idle)
    this.#idle = undefined
    for (const [signer, witness] of this.#witnesses) this.#drop(signer, witness)
    this.#wake()
  }
}
