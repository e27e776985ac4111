/**
 * What a signer remembers of a batch's trip through its tree (protocol.md, *Ballot 0*), while it
 * lasts and shortly after. Volatile: what must survive is in the journal. `round.ts` decides who is
 * asked and told, `root.ts` what the root does.
 */

import { type Bitmap, emptyBitmap } from '../../base/bitmap.js'
import { type Id, toHex } from '../../base/bytes.js'
import type { Context } from '../context.js'
import type { Order } from '../model/certificate.js'
import type { Message } from '../model/message.js'
import type { Batch } from '../model/transaction.js'
import type { Tree } from '../model/tree.js'
import type { View } from '../model/view.js'
import { Sweep } from './sweep.js'

/** The two phases in which answers go up the tree: 1b and 3a. */
export type Phase = 'vote' | 'accept'

/** What a signer remembers of one round. */
export class Round {
  readonly tree: Tree
  readonly votes: Sweep
  readonly accepts: Sweep
  /** Views by the digests of their votes. */
  readonly views = new Map<Id, View>()
  /** Whether this signer sent PROPOSE to its children. */
  isProposed = false
  /** Signers that put their vote off. */
  postponed: Bitmap
  /** Whether the own accept was refused, so that the answer need not wait for it. */
  abstains = false
  /** The ORDER of ballot 0, once it was seen. */
  order?: Order
  /** The certificate, as it was passed on, and to whom. `isOwn`: this signer made it. */
  passed?: { message: Message; targets: Set<number>; down: boolean; isOwn: boolean }
  /** At the root: whether the wait for late votes is over. */
  waitIsOver = false
  /** At the root: whether votes that decide the batch are being verified. */
  isVerifying = false
  /** The signer that remembers this. */
  readonly self: number
  /** For `musig inspect`: signers whose own share was bad. */
  readonly invalid = new Set<number>()
  /**
   * For `musig inspect`: signers that this one asked directly, each with the signer that should
   * have asked it.
   */
  readonly adopted = new Map<number, number>()

  constructor(
    ctx: Context,
    readonly batch: Batch,
    readonly reference: View,
  ) {
    const { manifest, crypto, self } = ctx
    this.tree = ctx.treeOf(batch)
    this.votes = new Sweep(manifest.n, crypto.bls)
    this.accepts = new Sweep(manifest.n, crypto.bls)
    this.postponed = emptyBitmap(manifest.n)
    this.self = self
  }

  sweepOf(phase: Phase): Sweep {
    return phase === 'vote' ? this.votes : this.accepts
  }

  /** The message that asks for the answers of a phase. */
  downward(phase: Phase): Message {
    if (phase === 'accept' && this.order) return { type: 'order', order: this.order }
    return { type: 'propose', batch: this.batch, reference: this.reference }
  }

  /** Forgets the views of dropped or replaced votes, for a liar may vote again and again. */
  forgetViews(): void {
    const entries = this.votes.shares.flatMap(({ signature }) => signature.entries)
    const kept = new Set(entries.map(({ message }) => toHex(message)))
    for (const digest of this.views.keys()) if (!kept.has(digest)) this.views.delete(digest)
  }
}
