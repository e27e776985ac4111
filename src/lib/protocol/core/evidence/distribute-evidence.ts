/**
 * Brings the first evidence against each faulty signer to all signers (protocol/evidence.md,
 * *Distributing evidence*). In a small cluster, the signer that found the evidence sends it to all.
 * In a large one, the evidence spreads from signer to signer, and the finder only offers it to all.
 */
import { bitmapOf, hasBit, setBitsOf } from '../../../base/bitmap.js'
import type { Evidence } from '../../model/evidence.js'
import { isLargeCluster } from '../../model/large-cluster.js'
import type { MessageOf } from '../../model/message.js'
import type { SignerContext } from '../shared-signer-state.js'

interface HeldEvidence {
  evidence: Evidence
  /** The signers that the evidence proves faulty. */
  accused: readonly number[]
  /** The signers that were offered the evidence and have not requested it yet. */
  offeredTo: Set<number>
}

export class EvidenceDistributor {
  readonly #held: HeldEvidence[] = []

  constructor(private readonly ctx: SignerContext) {}

  /** Sends new evidence on its way. `isForwarded` is false if this signer found it itself. */
  distribute(evidence: Evidence, accused: readonly number[], isForwarded: boolean): void {
    const { self, connected, manifest, timers, now } = this.ctx
    const held: HeldEvidence = { evidence, accused, offeredTo: new Set() }
    this.#held.push(held)
    for (const distance of recipientDistances(manifest, isForwarded)) {
      const signer = (self + distance) % manifest.n
      if (connected.has(signer)) this.ctx.send(signer, { type: 'proof', evidence })
    }
    if (isForwarded || !isLargeCluster(manifest)) return
    // Wait until the evidence has spread, so that only the signers that missed it request it.
    timers.set(`offer proof ${this.#held.length}`, now + manifest.timing.hopTimeoutMs, () => this.#offer(held))
  }

  #offer(held: HeldEvidence): void {
    const offer = { type: 'proof-offer', signers: bitmapOf(this.ctx.manifest.n, held.accused) } as const
    held.offeredTo = new Set(this.ctx.connected)
    for (const signer of held.offeredTo) this.ctx.send(signer, offer)
  }

  /** Requests the offered evidence against signers that this signer cannot prove faulty yet. */
  onOffer(from: number, { signers }: MessageOf<'proof-offer'>): void {
    const { manifest, faultySigners } = this.ctx
    const unproved = setBitsOf(signers).filter((signer) => signer < manifest.n && !faultySigners.has(signer))
    if (unproved.length > 0) this.ctx.send(from, { type: 'proof-request', signers: bitmapOf(manifest.n, unproved) })
  }

  /** Sends the requested evidence, at most once for each offer. */
  onRequest(from: number, { signers }: MessageOf<'proof-request'>): void {
    for (const { evidence, accused, offeredTo } of this.#held)
      if (accused.some((signer) => hasBit(signers, signer)) && offeredTo.delete(from))
        this.ctx.send(from, { type: 'proof', evidence })
  }

  /** Sends all evidence to a newly connected signer, which may not have it. */
  onConnected(signer: number): void {
    for (const { evidence } of this.#held) this.ctx.send(signer, { type: 'proof', evidence })
  }
}

/**
 * Returns how far after the sender's index the signers lie that get the complete evidence. Powers
 * of two reach every signer in at most log₂ n hops, and from about log₂ n different senders.
 */
function recipientDistances({ n }: { n: number }, isForwarded: boolean): number[] {
  if (isLargeCluster({ n })) return Array.from({ length: Math.ceil(Math.log2(n)) }, (_, i) => 2 ** i)
  return Array.from({ length: isForwarded ? Math.ceil(Math.sqrt(n)) : n }, (_, i) => i + 1)
}
