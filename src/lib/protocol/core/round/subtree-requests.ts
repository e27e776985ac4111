/**
 * The way down the aggregation tree: sends requests and certificates to a signer's children, waits
 * for their responses, and contacts the signers below a child that is down or slow
 * (protocol/ballot-0.md, *Bypassing an unresponsive signer*).
 */

import { hasBit, unionOf } from '../../../base/bitmap.js'
import { invariant } from '../../../base/errors.js'
import { isTimestampChecked } from '../../model/batch-time.js'
import { isFence } from '../../model/dependency-keys.js'
import type { Message } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { addedSignerOf, decodeReconfiguration, signerIndexOf } from '../../model/reconfiguration.js'
import type { SignerContext } from '../shared-signer-state.js'
import { HangDetector } from './find-hanging-signers.js'
import { LateChildren } from './late-children.js'
import type { Phase, Round } from './round-state.js'
import type { ShareCollector } from './share-collector.js'
import { SlowSigners } from './slow-signers.js'

export class SubtreeRequests {
  readonly hangs: HangDetector
  readonly #unresponsive = new SlowSigners()
  readonly #late: LateChildren

  constructor(
    private readonly ctx: SignerContext,
    private readonly shares: Pick<ShareCollector, 'sendUp'>,
  ) {
    this.#late = new LateChildren(ctx)
    this.hangs = new HangDetector(ctx, (round, phase, signer) => {
      this.#onHang(round, phase, signer)
      // The ORDER can overtake the long wait of a conflict, and the same signer would cost a second one.
      if (round.accepts.awaiting.has(signer)) this.#bypassSigner(round, 'accept', signer)
    })
  }

  /**
   * Treats the signer that the latest fence added as unresponsive until it responds. That signer is
   * connected while it catches up, and each of its parents would otherwise wait for it once.
   */
  start(): void {
    const { journal, manifest } = this.ctx
    const latest = journal.epochs.reconfigurations.at(-1)?.transaction
    const added = latest && isFence(latest.deps) ? addedSignerOf(decodeReconfiguration(latest).step) : undefined
    if (added) this.#unresponsive.add(signerIndexOf(manifest, added.publicKey))
  }

  /** Begins a phase in this signer's subtree. */
  request(round: Round, phase: Phase): void {
    this.#requestFromSubtrees(round, phase, round.tree.childrenOf(this.ctx.self))
  }

  /**
   * Requests a phase's signatures from these signers and sets a timeout for each. If a signer is
   * down, its children are contacted instead.
   */
  #requestFromSubtrees(round: Round, phase: Phase, signers: readonly number[]): void {
    const { manifest, timers, now, self } = this.ctx
    const aggregator = round.aggregatorOf(phase)
    const message = round.requestFor(phase)
    const isOwn = round.batch.initiator === self
    const delayMs = phase === 'accept' ? this.ctx.acceptDelayMs : 0
    const { hopTimeoutMs } = manifest.timing
    const levelMs = Math.min(hopTimeoutMs, this.ctx.levelWaitMs(round.batch))
    // The first batch of a conflict is forwarded before the others arrive and lengthen its wait.
    const dueAfter = (levels: number) =>
      now + delayMs + levels * Math.max(levelMs, this.ctx.conflictWaitMs(round.batch))
    for (const signer of signers) {
      const isConnected = this.ctx.connected.has(signer)
      const levels = round.tree.depthBelow(signer) + 1
      aggregator.dueAt.set(signer, dueAfter(levels))
      this.#late.onRequested(round, phase, signer, now + delayMs)
      const lateAt = now + delayMs + levels * this.#patienceMs(round)
      const name = `${phase} ${round.batch.id} ${signer}`
      // A provably faulty, unresponsive or late signer still gets the request, but is not waited for:
      // its children are contacted directly.
      const isWrittenOff = !isConnected || this.ctx.faultySigners.has(signer) || this.#unresponsive.has(signer)
      if (isWrittenOff || this.#late.has(signer)) {
        this.#bypassSigner(round, phase, signer)
        if (isConnected) this.#sendDown(signer, message, isOwn)
        if (!isWrittenOff && phase === 'vote')
          timers.set(name, dueAfter(levels), () => this.#onDueWhileLate(round, signer, lateAt))
        continue
      }
      aggregator.awaiting.add(signer)
      this.#sendDown(signer, message, isOwn)
      timers.clear(name)
      this.#setGrowingTimer(
        name,
        () => dueAfter(levels),
        () => this.#onDue(round, phase, signer, lateAt),
      )
      this.hangs.onRequested(round, phase, signer, delayMs)
    }
    // Send the shares collected so far before the parent's timeout expires, even if children are
    // missing, so that the parent does not consider this signer unresponsive.
    const below = round.tree.depthBelow(self)
    if (below > 0)
      this.#setGrowingTimer(
        `flush ${phase} ${round.batch.id}`,
        () => dueAfter(below),
        () => this.shares.sendUp(round, phase, true),
      )
  }

  /**
   * Returns for how long, for each level, a child may be silent without being suspected (VOTE-5). The
   * copies of a large batch in a flat tree could otherwise still be waiting for this signer's own uplink.
   */
  #patienceMs({ batch, tree }: Round): number {
    const copiesBytes = tree.childrenOf(this.ctx.self).length * batch.bytes.length
    return this.ctx.manifest.timing.hopTimeoutMs * Math.max(1, copiesBytes / LIMITS.batchBytes)
  }

  #isSlow(signer: number): boolean {
    return this.#unresponsive.has(signer) || this.#late.has(signer)
  }

  /** Like `Timers.setIfEarlier`, but the timer runs on if its due time has grown in the meantime. */
  #setGrowingTimer(name: string, dueAt: () => number, ring: () => void): void {
    this.ctx.timers.setIfEarlier(name, dueAt(), () =>
      dueAt() > this.ctx.now ? this.#setGrowingTimer(name, dueAt, ring) : ring(),
    )
  }

  resendRequests(round: Round, signer: number): void {
    for (const phase of round.phases)
      if (round.isCollecting(phase) && !hasBit(round.aggregatorOf(phase).gathered, signer))
        this.ctx.send(signer, round.requestFor(phase))
  }

  /**
   * Makes the root signer send its batch directly if it is still undecided after half of the time
   * bound (TIME-16).
   *
   * A Byzantine child could otherwise keep the batch from its subtree until the timestamp is too
   * old, and the honest signers there would vote that it is untimely. The root signer cannot tell
   * who lacks the batch, because it has not verified what the child reports. It therefore sends the
   * batch to all signers below its children, and to each child that has postponed its vote and so
   * may have turned the batch away. It sends HAVE, because a signer that got a corrupt copy does
   * not consider the batch of a second PROPOSE (PROPOSE-4).
   */
  deliverInTime(round: Round): void {
    const { batch, tree } = round
    const { manifest, timers, now, self, connected } = this.ctx
    if (!isTimestampChecked(manifest, batch.keys)) return
    timers.set(`deliver ${batch.id}`, now + (manifest.timeBoundMs ?? 0) / 2, () => {
      const children = new Set(tree.childrenOf(self))
      for (const signer of connected)
        if (!children.has(signer) || hasBit(round.postponed, signer))
          this.ctx.send(signer, { type: 'have', batch, certificate: null })
    })
  }

  forwardCertificate(round: Round, signers: readonly number[]): void {
    invariant(round.passed, 'only a round that has ended forwards a certificate')
    for (const signer of signers) {
      const isConnected = this.ctx.connected.has(signer)
      // A slow signer would forward the certificate late, so also send it to its children.
      if (!isConnected || this.#isSlow(signer)) this.forwardCertificate(round, round.tree.childrenOf(signer))
      if (isConnected) {
        const { targets, message, isOwn } = round.passed
        targets.add(signer)
        this.#sendDown(signer, message, isOwn)
      }
    }
  }

  /**
   * Sends a message down the tree. A forwarded message leaves immediately. If `isOwn` is set, the
   * message originates here and waits until this signer's records are durable.
   */
  #sendDown(signer: number, message: Message, isOwn: boolean): void {
    if (isOwn) this.ctx.send(signer, message)
    else this.ctx.sendImmediately(signer, message)
  }

  markResponded(round: Round, phase: Phase, from: number): void {
    const { awaiting, dueAt } = round.aggregatorOf(phase)
    if (dueAt.has(from)) this.#late.onResponse(round, phase, from)
    else if (!round.passed && !round.isSuperseded(phase)) this.#late.onLateShares(round, phase, from)
    if (this.ctx.now <= (dueAt.get(from) ?? Number.NEGATIVE_INFINITY)) this.#unresponsive.onTimelyResponse(from)
    dueAt.delete(from)
    awaiting.delete(from)
    // A Byzantine child can respond in time with forged shares for its whole subtree. The root
    // signer finds that out only when it verifies them, and then needs the timer to bypass the
    // child. Other signers verify no shares, so a complete response ends their wait.
    if (round.batch.initiator !== this.ctx.self && !this.#lacksSharesBelow(round, phase, from))
      this.ctx.timers.clear(`${phase} ${round.batch.id} ${from}`)
  }

  /** Bypasses a disconnected signer: its children get requests and certificates directly. */
  onDisconnected(round: Round, signer: number): void {
    for (const phase of round.phases) round.aggregatorOf(phase).dueAt.delete(signer)
    const below = round.tree.childrenOf(signer)
    if (round.passed) {
      if (round.passed.targets.delete(signer)) this.forwardCertificate(round, below)
      return
    }
    for (const phase of round.phases) {
      const isAwaited = round.aggregatorOf(phase).awaiting.has(signer)
      if (isAwaited || this.#isCutOff(round, phase, signer)) this.#bypassSigner(round, phase, signer)
    }
  }

  /**
   * Whether this signer has requested signature shares from the given signer and still lacks some
   * shares from the signers below it in the aggregation tree. If the given signer disconnects,
   * those shares must be requested directly.
   */
  #isCutOff(round: Round, phase: Phase, signer: number): boolean {
    if (!round.isCollecting(phase)) return false
    const { gathered } = round.aggregatorOf(phase)
    const isRequested = round.adopted.has(signer) || round.tree.childrenOf(this.ctx.self).includes(signer)
    return isRequested && round.tree.subtreeOf(signer).some((below) => below !== signer && !hasBit(gathered, below))
  }

  /**
   * Bypasses a child that has not responded, or has left out signers below it (VOTE-5). The wait
   * follows the measured response times, so an honest child misses it after a short pause. A
   * needless bypass costs only messages, but a suspicion would blame that child. It is therefore
   * suspected only if it is still silent at `lateAt`.
   */
  #onDue(round: Round, phase: Phase, signer: number, lateAt: number): void {
    const { awaiting } = round.aggregatorOf(phase)
    if (round.passed || !(awaiting.has(signer) || this.#lacksSharesBelow(round, phase, signer))) return
    if (!awaiting.has(signer)) this.#late.onLateShares(round, phase, signer)
    this.#onHang(round, phase, signer)
    this.#suspectIfSilent(round, phase, signer, lateAt)
  }

  /** Only responses change a child's lateness, so a late child could otherwise hang unnoticed for ever. */
  #onDueWhileLate(round: Round, signer: number, lateAt: number): void {
    if (!round.votes.dueAt.has(signer)) return
    this.#unresponsive.add(signer)
    this.#suspectIfSilent(round, 'vote', signer, lateAt)
  }

  #suspectIfSilent(round: Round, phase: Phase, signer: number, lateAt: number): void {
    const { dueAt } = round.aggregatorOf(phase)
    this.ctx.timers.set(`${phase} ${round.batch.id} ${signer}`, lateAt, () => {
      if (!dueAt.has(signer) || this.ctx.now < this.ctx.delaysExcusedUntil || !this.#isAnswerable(round, phase)) return
      // The response may lie unread here, behind junk that an attacker has had the child relay.
      if (this.ctx.heardUntil < lateAt) return
      if (phase === 'vote') this.ctx.suspect(signer, 'late-vote', 'late in 1b', round.batch.id)
      else this.ctx.suspect(signer, 'late-accept', 'late in 3a', round.batch.id)
    })
  }

  /**
   * Whether this signer knows that an honest child can answer its request in time (VOTE-5). An inner
   * signer forwards requests unchecked, and a Byzantine ancestor chooses them: a batch that nobody
   * admits, or an ORDER that waits for batches which the child cannot get.
   */
  #isAnswerable({ batch }: Round, phase: Phase): boolean {
    return batch.initiator === this.ctx.self || (phase === 'vote' && this.ctx.journal.hasArrived(batch.id))
  }

  /** Whether the round still needs a share that a connected signer below this one should give. */
  #lacksSharesBelow(round: Round, phase: Phase, signer: number): boolean {
    if (round.isSuperseded(phase)) return false
    const { gathered } = round.aggregatorOf(phase)
    const given = phase === 'vote' ? unionOf(gathered, round.postponed) : gathered
    const isMissing = (below: number) => below !== signer && !hasBit(given, below) && this.ctx.connected.has(below)
    return this.ctx.rules.shortWaits && round.tree.subtreeOf(signer).some(isMissing)
  }

  /** Bypasses a hanging signer. If the round has ended, its children get the certificate. */
  #onHang(round: Round, phase: Phase, signer: number): void {
    this.#unresponsive.add(signer)
    this.#bypassSigner(round, phase, signer)
    if (round.passed?.targets.has(signer)) this.forwardCertificate(round, round.tree.childrenOf(signer))
  }

  #bypassSigner(round: Round, phase: Phase, signer: number): void {
    const aggregator = round.aggregatorOf(phase)
    aggregator.awaiting.delete(signer)
    this.ctx.timers.clear(`${phase} ${round.batch.id} ${signer}`)
    if (round.passed) return
    const below = round.tree.childrenOf(signer)
    for (const child of below) round.adopted.set(child, signer)
    if (below.length > 0) this.#requestFromSubtrees(round, phase, below)
    this.shares.sendUp(round, phase)
  }
}
