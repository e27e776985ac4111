/**
 * Finalizes a contested certificate with fewer than f_s + 1 reports while signers are down or left
 * behind (protocol/guard.md, GUARD-34). Too few running signers may be able to report the batch or
 * to decide it again, and it would then stay provisional. But each missing signer is one of the f_s
 * faulty signers, so one reporter fewer can be Byzantine.
 */

import type { Id } from '../../../base/bytes.js'
import { valueDigest } from '../../model/signed-statement-digests.js'
import type { Value } from '../../model/vote-tally.js'
import { ConnectionSet } from '../connections.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import { LINK_OPENING_DELTAS } from './link-waits.js'
import type { Rechecks } from './rechecks.js'

interface Poll {
  digest: Id
  /** The signers that have had no connection since the poll began. */
  absent: ConnectionSet
  /** How many of them count. Without links to a quorum, this signer may be the only faulty one. */
  maxAbsent: number
  /** The signers that have reported the value during the poll, and on their latest connection. */
  reporters: ConnectionSet
  /** The number of batches that this signer had pruned when the poll began. */
  pruned: number
  /** From the middle of the poll on: the signers whose latest SYNC reports fewer executed batches. */
  leftBehind?: ConnectionSet
  isOver: boolean
}

export class FinalityPolls {
  readonly #polls = new Map<Id, Poll>()
  /** The signers that have lacked pruned batches on their latest connection. */
  readonly #lagging: ConnectionSet

  constructor(
    private readonly ctx: SignerContext,
    private readonly rechecks: Rechecks,
  ) {
    this.#lagging = new ConnectionSet(ctx.connections, 'latest')
  }

  /** Begins a poll at a report, or at a timeout, whose TIMEOUT or INQUIRE asks for the reports. */
  begin({ batch, provisional }: KnownBatch): void {
    const { manifest, journal, connected, self, waits, now, upcalls } = this.ctx
    if (!provisional || this.#polls.has(batch.id)) return
    const absent = this.#setOf(
      [...manifest.signers.keys()].filter((signer) => signer !== self && !connected.has(signer)),
    )
    if (absent.size + this.#lagging.size === 0) return
    const digest = valueDigest(manifest.clusterId, provisional.value)
    const maxAbsent = absent.size > manifest.crashBound ? 1 : absent.size
    const poll: Poll = { digest, absent, maxAbsent, reporters: this.#setOf(), pruned: journal.pruned, isOver: false }
    this.#polls.set(batch.id, poll)
    // A signer whose link is still opening is not faulty.
    const absenceMs = Math.max(manifest.timing.recoveryTimeoutMs, LINK_OPENING_DELTAS * manifest.deltaMs)
    // A correct signer can lag for a moment. If its old SYNC counted it as faulty, the remaining
    // reporters could all be Byzantine. Only a signer that still lags in mid-poll counts.
    if (this.#lagging.size > 0)
      waits.set(`poll lagging ${batch.id}`, now + absenceMs / 2, () => {
        poll.leftBehind = this.#setOf()
        for (const signer of this.#lagging.keys()) upcalls.logSync.compareWith(signer)
      })
    waits.set(`poll ${batch.id}`, now + absenceMs + 2 * manifest.deltaMs, () => {
      poll.isOver = true
      this.rechecks.recheck(batch.id)
      this.#polls.delete(batch.id)
    })
  }

  onReport(from: number, batchId: Id, digest: Id): void {
    // A report starts a poll too, because the batch's recovery timer may have backed off for long.
    const known = this.ctx.journal.get(batchId)
    if (known) this.begin(known)
    const poll = this.#polls.get(batchId)
    if (poll?.digest === digest) poll.reporters.add(from)
    else poll?.reporters.delete(from)
  }

  onSync(from: number, executed: number): void {
    if (executed < this.ctx.journal.pruned) this.#lagging.add(from)
    for (const { pruned, leftBehind } of this.#polls.values())
      if (executed < pruned) leftBehind?.add(from)
      else leftBehind?.delete(from)
  }

  /** A signer that connects is no longer absent, and may have caught up or rolled back. */
  #setOf(signers: readonly number[] = []): ConnectionSet {
    const set = new ConnectionSet(this.ctx.connections, 'latest')
    for (const signer of signers) set.add(signer)
    return set
  }

  confirms(batchId: Id, value: Value): boolean {
    const { manifest, connected } = this.ctx
    const poll = this.#polls.get(batchId)
    if (!poll?.isOver || poll.digest !== valueDigest(manifest.clusterId, value)) return false
    const counted = new Set([...poll.reporters.keys(), ...(poll.leftBehind?.keys() ?? [])])
    const present = [...counted].filter((signer) => connected.has(signer))
    return present.length + Math.min(poll.absent.size, poll.maxAbsent) > manifest.syncByzantineBound
  }
}
