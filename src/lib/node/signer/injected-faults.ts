/**
 * Keeps the link faults of a signer in a test cluster. Temporary faults take the place of the lasting
 * ones and end by themselves, so a command that is killed cannot leave a signer mute.
 */
import type { LinkFault } from '../../protocol/contract/signer-set.js'
import type { Effect } from '../../protocol/core/events-and-effects.js'
import type { CancelTimer, Clock } from '../../system/clock.js'
import type { LinkTransport } from '../links/transport.js'

export class InjectedFaults {
  #lasting: readonly LinkFault[]
  #cancelExpiry: CancelTimer | undefined

  /** This class keeps `status.faults` equal to the faults that apply. */
  constructor(
    private readonly status: { faults: readonly LinkFault[] },
    private readonly transport: () => Pick<LinkTransport, 'setFaults' | 'reopen'>,
    private readonly clock: Pick<Clock, 'setTimer'>,
  ) {
    this.#lasting = status.faults
  }

  /** Replaces the faults, for `durationMs` if that is given. */
  set(faults: readonly LinkFault[], durationMs?: number): void {
    const before = this.status.faults
    const wereTemporary = this.#cancelExpiry !== undefined
    this.#cancelExpiry?.()
    this.#cancelExpiry =
      durationMs === undefined ? undefined : this.clock.setTimer(durationMs, () => this.set(this.#lasting), true)
    if (durationMs === undefined) this.#lasting = faults
    this.status.faults = faults
    this.transport().setFaults(faults)
    if (!wereTemporary || durationMs !== undefined) return
    // Nothing is owed over a link that was down, so the dropped messages do not count as omissions.
    const isLossy = (signer: number) => faults.some((one) => one.signer === signer && one.lossPerMille > 0)
    for (const { signer, lossPerMille } of before)
      if (lossPerMille > 0 && !isLossy(signer)) this.transport().reopen?.(signer)
  }

  /** Forgets all faults. The links of a new epoch begin without any. */
  forget(): void {
    this.#cancelExpiry?.()
    this.#cancelExpiry = undefined
    this.#lasting = []
    this.status.faults = []
  }

  /**
   * Whether a suspicion may be due to temporary faults. A signer whose requests are dropped would
   * report all others as late, and they would report it, until honest signers are suspected.
   */
  excuses({ kind }: Pick<Extract<Effect, { type: 'suspect' }>, 'kind'>): boolean {
    return kind === 'late' && this.#cancelExpiry !== undefined
  }
}
