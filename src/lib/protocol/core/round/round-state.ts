/**
 * A signer's in-memory state for one round, in which a batch is sent down an aggregation tree of
 * signers and their signatures are collected back up (protocol/ballot-0.md, *Ballot 0*). The state
 * is kept until shortly after the round ends; anything that must survive a restart is in the
 * journal. `aggregation-tree-rounds.ts` routes the messages, and `choose-fast-or-slow-path.ts`
 * makes the root signer's decisions.
 */

import { type Bitmap, emptyBitmap } from '../../../base/bitmap.js'
import { type Id, toHex } from '../../../base/bytes.js'
import type { Tree } from '../../model/aggregation-tree.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import type { Order } from '../../model/certificate.js'
import type { Lock } from '../../model/lock.js'
import type { AcceptSet, Message } from '../../model/message.js'
import { orderPhaseOf, type ValuePhase } from '../../model/signed-statement-digests.js'
import type { Batch } from '../../model/transaction.js'
import type { Value } from '../../model/vote-tally.js'
import type { SignerContext } from '../shared-signer-state.js'
import { SignatureAggregator } from './signature-aggregator.js'

/**
 * The phases in which signatures are aggregated up the tree: votes (1b), endorsements if the cluster
 * has a lock round, and accepts (3a).
 */
export type Phase = 'vote' | ValuePhase

/** The endorsements or the accepts that signers send to one another directly (LOCK-19). */
export interface DirectPhase {
  /** The first signature of each signer, not yet verified. */
  readonly received: Map<number, AcceptSet>
  /** Whether this signer has signed, and has sent its signature if it is one of the senders. */
  isSent: boolean
  isAggregated: boolean
}

/** A signer's state for ballot 0 of one batch. */
export class Round {
  readonly tree: Tree
  readonly openedAt: number
  readonly votes: SignatureAggregator
  readonly endorsements: SignatureAggregator
  readonly accepts: SignatureAggregator
  /** The phase that responds to the ORDER, and all phases of the round. */
  readonly orderPhase: ValuePhase
  readonly phases: readonly Phase[]
  /** The arrival views of the collected votes, by vote digest. */
  readonly views = new Map<Id, ArrivalView>()
  /** Whether this signer has sent PROPOSE to its children. */
  isProposed = false
  /** The signers that have postponed their vote. */
  postponed: Bitmap
  /**
   * The phases in which this signer rejected the batch, the ORDER message or the lock. It still
   * forwards the signatures of its subtree to its parent in the tree, without waiting for its own.
   */
  readonly abstains = new Set<Phase>()
  /** The ORDER of ballot 0, once this signer has seen it. */
  order?: Order
  /** The verified lock of ballot 0, once this signer has seen it. */
  lock?: Lock
  /** Absent unless the round has direct signatures. */
  direct?: Record<ValuePhase, DirectPhase>
  /** The ancestors whose lock is being verified or was invalid. */
  readonly lockSenders = new Set<number>()
  /**
   * The certificate message that this signer forwards down the tree, and the signers to which the
   * message was sent. `isOwn` means that this signer assembled the certificate.
   */
  passed?: { message: Message; targets: Set<number>; down: boolean; isOwn: boolean }
  /** Root signer only: whether the wait for late votes has expired. */
  waitIsOver = false
  /** Root signer only: the wait for a quorum without padded votes. */
  paddingWait?: 'running' | 'over'
  /** The index of the local signer. */
  readonly self: number
  /** For `musig inspect`: the signers whose individual signature share was invalid. */
  readonly invalid = new Set<number>()
  /**
   * The signers further down the aggregation tree that this signer contacted directly, bypassing
   * their parents. Each is mapped to the bypassed parent. `musig inspect` displays this map.
   */
  readonly adopted = new Map<number, number>()

  constructor(
    ctx: SignerContext,
    readonly batch: Batch,
    readonly reference: ArrivalView,
  ) {
    const { manifest, crypto, self } = ctx
    this.tree = ctx.treeOf(batch)
    this.openedAt = ctx.now
    this.votes = new SignatureAggregator(manifest.n, crypto.bls)
    this.accepts = new SignatureAggregator(manifest.n, crypto.bls)
    this.endorsements = new SignatureAggregator(manifest.n, crypto.bls)
    this.orderPhase = orderPhaseOf(manifest)
    this.phases = manifest.hasLockRound ? ['vote', 'endorse', 'accept'] : ['vote', 'accept']
    this.postponed = emptyBitmap(manifest.n)
    this.self = self
  }

  aggregatorOf(phase: Phase): SignatureAggregator {
    return phase === 'vote' ? this.votes : phase === 'endorse' ? this.endorsements : this.accepts
  }

  /** Returns the value that the signers sign in a phase, once that phase has begun. */
  valueIn(phase: ValuePhase): Value | undefined {
    return (phase === this.orderPhase ? this.order : this.lock)?.value
  }

  /** Whether a phase has begun, and its signatures can still help to decide the batch. */
  isCollecting(phase: Phase): boolean {
    return phase === 'vote' || (this.valueIn(phase) !== undefined && !(phase === 'endorse' && this.lock))
  }

  /** Whether the next phase has begun, so that the round no longer waits for this one. */
  isSuperseded(phase: Phase): boolean {
    return (phase === 'vote' && this.order !== undefined) || (phase === 'endorse' && this.lock !== undefined)
  }

  /** Returns the message that requests a phase's signatures: PROPOSE, ORDER or LOCK. */
  requestFor(phase: Phase): Message {
    if (phase === 'accept' && this.lock) return { type: 'lock', batchId: this.batch.id, lock: this.lock }
    if (phase !== 'vote' && this.order) return { type: 'order', order: this.order }
    return { type: 'propose', batch: this.batch, reference: this.reference }
  }

  /**
   * Discards the contents (arrival views) of votes that were dropped or replaced. Otherwise a
   * Byzantine signer could fill memory by voting repeatedly.
   */
  dropUnusedViews(): void {
    const entries = this.votes.shares.flatMap(({ signature }) => signature.entries)
    const kept = new Set(entries.map(({ message }) => toHex(message)))
    for (const digest of this.views.keys()) if (!kept.has(digest)) this.views.delete(digest)
  }
}
