/**
 * When a signer goes on to the next epoch (protocol/epochs.md). It does so when it has executed the
 * change that ends its epoch. With the guard on it waits until a quorum has, for others may need it
 * to make the same decisions final. Batches that it votes on meanwhile go after the change, as all
 * that arrive later.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Context } from '../context.js'
import type { Guard } from '../finality/guard.js'
import { isChange } from '../model/dependency-keys.js'
import type { MessageOf } from '../model/message.js'

export class Succession {
  /** Signers that report a change as final, with the digest of its value. */
  readonly #reports = new Map<Id, Map<number, Id>>()
  /** Signers that spoke of batches of a later epoch. */
  readonly #goneOn = new Set<number>()

  /**
   * `falls`: called when the others have made the change with another value. `stands`: how many of
   * the first executed batches still count.
   */
  constructor(
    private readonly ctx: Context,
    private readonly guard: Guard,
    private readonly falls: (reason: string, stands: number) => void,
  ) {}

  /** Whether the next epoch begins now. */
  get isDue(): boolean {
    const end = this.#ended()
    if (!end) return false
    // Without the rule, in tests, the signer goes on after the next batch.
    if (!this.ctx.rules.changesEnd) return this.ctx.journal.logs.executed.at(-1) !== end.batchId
    if (!this.ctx.isGuarded || !this.ctx.hasSeat) return true
    const alike = this.#reporting(end, true)
    // Enough signers that have gone on include an honest one, which had seen a quorum. The others
    // may be evicted, by this change or a later one, and no longer answer.
    const goneOn = alike.filter((signer) => this.#goneOn.has(signer) && signer !== this.guard.leaving)
    return alike.length + 1 >= this.ctx.manifest.quorum || goneOn.length >= this.guard.enoughOthers
  }

  /** Another signer spoke of a batch of a later epoch. */
  wentOn(signer: number): void {
    this.#goneOn.add(signer)
  }

  /**
   * Tells all that the change is executed here, and repeats it, for they wait for a quorum of such
   * reports, and this signer for theirs.
   */
  executed(): void {
    const { manifest, self, timers, now } = this.ctx
    if (!this.#ended() || !this.ctx.isGuarded) return
    for (let signer = 0; signer < manifest.n; signer++) if (signer !== self) this.tell(signer)
    timers.set('epoch', now + manifest.timing.hopTimeoutMs, () => this.executed())
  }

  /**
   * Tells another signer that the change is executed here, if it is. A signer that lost its records
   * does so too, for otherwise nobody would answer it, and it must go on as well.
   */
  tell(signer: number): void {
    const { isComparing, hasSeat } = this.ctx
    const end = this.#ended()
    if (end && this.ctx.isGuarded && hasSeat && !isComparing) this.ctx.send(signer, { type: 'finals', items: [end] })
  }

  /** Takes in what is final for another signer. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    const { journal } = this.ctx
    for (const { batchId, valueDigest: digest } of items) {
      const known = journal.get(batchId)
      if (!known || !isChange(known.batch.keys)) continue
      const reports = getOrAdd(this.#reports, batchId, () => new Map())
      const isNew = !reports.has(from)
      reports.set(from, digest)
      if (isNew && journal.end === batchId) this.tell(from)
    }
    this.#compare()
  }

  /**
   * Checks whether the others have made the change with another value. That happens if this signer
   * alone had the first certificate, and they decided in a later ballot. It would wait for ever for
   * a quorum that reports its own value.
   */
  #compare(): void {
    const end = this.#ended()
    // The check after a restart finds the same.
    if (!end || !this.ctx.isGuarded || this.ctx.isComparing) return
    const unlike = this.#reporting(end, false).filter((signer) => signer !== this.guard.leaving)
    if (unlike.length === 0 || unlike.length < this.guard.enoughOthers) return
    this.falls(
      `signers ${unlike.sort((a, b) => a - b).join(', ')} have made the change of the signers with another value`,
      this.ctx.journal.logs.placeOf(end.batchId) ?? -1,
    )
  }

  /** Signers that report the change as final, with the own value or with another one. */
  #reporting({ batchId, valueDigest: own }: { batchId: Id; valueDigest: Id }, isAlike: boolean): number[] {
    const reports = [...(this.#reports.get(batchId) ?? [])]
    return reports.flatMap(([signer, digest]) => ((digest === own) === isAlike ? [signer] : []))
  }

  #ended(): { batchId: Id; valueDigest: Id } | undefined {
    const { end } = this.ctx.journal
    return end === undefined ? undefined : this.ctx.finalOf(end)
  }
}
