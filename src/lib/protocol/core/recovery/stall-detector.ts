/**
 * Measures how long each unexecuted batch has waited (protocol/backstop.md, *Stalls*). The list
 * comes from the journal, so that no message can restart a wait or remove it from a table.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The wait after which a batch is overdue, in recovery timeouts. */
const OVERDUE_TIMEOUTS = 4

/** The public batch that has been overdue for longest. */
export interface Stall {
  readonly batchId: Id
  readonly waitedMs: number
}

/** A signer against which there is evidence, or that has more overdue batches than it may. */
export interface StallSuspect {
  readonly signer: number
  readonly isProved: boolean
  /** How many of the signer's batches are overdue and undecided. */
  readonly oldBatches: number
}

export interface Wait {
  /** For how long this signer has held the batch. Time counts less while timeouts are extended. */
  heldMs: number
  /** For how long every honest signer has been bound to get the batch, if that is so. */
  publicMs?: number
  /** The batch's current ballot at this signer, and for how long it has been that. */
  ballot: number
  ballotMs: number
}

interface BallotView {
  ballotOf(batchId: Id): number
  hasQuorumTimedOut(batchId: Id): boolean
  isBehindOn(batchId: Id): boolean
}

export class StallDetector {
  /** The oldest batch comes first. */
  readonly waits = new Map<Id, Wait>()
  #executed = 0

  constructor(
    private readonly ctx: SignerContext,
    private readonly ballots: BallotView,
  ) {}

  get overdueAfterMs(): number {
    return OVERDUE_TIMEOUTS * this.ctx.timeoutFactor * this.ctx.manifest.timing.recoveryTimeoutMs
  }

  /**
   * A batch that only a few signers hold may never be decided. If it counted, Byzantine signers
   * could keep the rota running without holding up any write.
   */
  get stall(): Stall | undefined {
    let longest: Stall | undefined
    for (const [batchId, { publicMs = 0 }] of this.waits)
      if (publicMs > (longest?.waitedMs ?? 0)) longest = { batchId, waitedMs: publicMs }
    return longest && longest.waitedMs >= this.overdueAfterMs ? longest : undefined
  }

  /**
   * An honest root signer answers a TIMEOUT with a certificate, except within its window. A signer
   * that is catching up cannot use the certificate yet, and would suspect every busy root signer.
   */
  get suspects(): StallSuspect[] {
    const { journal, manifest, faultySigners, self } = this.ctx
    const overdueMs = OVERDUE_TIMEOUTS * manifest.timing.recoveryTimeoutMs
    const counts = new Map<number, number>()
    for (const [batchId, { heldMs }] of this.waits) {
      const known = heldMs >= overdueMs && journal.undecided.has(batchId) && journal.get(batchId)
      if (!known || this.ballots.isBehindOn(batchId)) continue
      counts.set(known.batch.initiator, (counts.get(known.batch.initiator) ?? 0) + 1)
    }
    return manifest.signers
      .map((_, signer) => ({ signer, isProved: faultySigners.has(signer), oldBatches: counts.get(signer) ?? 0 }))
      .filter(({ signer, isProved, oldBatches }) => signer !== self && (isProved || oldBatches > 2 * manifest.window))
  }

  /** Adds `elapsedMs` to the waits that go on, and starts those of new batches. */
  advance(elapsedMs: number): void {
    const { journal, upcalls } = this.ctx
    // Waits do not grow while this signer catches up, because ignoring signers would interrupt its
    // download. It must also be executing batches, or a Byzantine signer could hide a stall by
    // claiming a long log.
    const isCatchingUp = upcalls.certificates.isFarBehind && journal.logs.count > this.#executed
    this.#executed = journal.logs.count
    const open = new Set([...journal.fences, ...journal.undecided, ...journal.waiting.keys()])
    for (const [batchId, wait] of this.waits) {
      if (!open.has(batchId)) this.waits.delete(batchId)
      wait.ballotMs += elapsedMs
      if (isCatchingUp) continue
      wait.heldMs += elapsedMs / this.ctx.timeoutFactor
      if (wait.publicMs !== undefined) wait.publicMs += elapsedMs
    }
    const awaited = new Set([...journal.fences, ...journal.waiting.keys()])
    for (const batchId of journal.waiting.keys())
      for (const named of journal.get(batchId)?.committed?.value.predecessors ?? []) awaited.add(named)
    for (const batchId of open) {
      const wait = getOrAdd(this.waits, batchId, (): Wait => ({ heldMs: 0, ballot: 0, ballotMs: 0 }))
      if (awaited.has(batchId) || this.ballots.hasQuorumTimedOut(batchId)) wait.publicMs ??= 0
      const ballot = this.ballots.ballotOf(batchId)
      if (ballot !== wait.ballot) wait.ballotMs = 0
      wait.ballot = ballot
    }
  }

  reset(): void {
    this.waits.clear()
  }
}
