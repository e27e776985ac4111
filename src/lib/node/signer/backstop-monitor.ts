/** Logs and counts what the backstop does. A stall is often over before an operator looks. */
import type { Logger } from 'pino'
import type { BackstopState } from '../../protocol/core/recovery/backstop.js'
import type { ReplicaObserver } from '../replica/replica.js'

export class BackstopMonitor implements ReplicaObserver {
  /** The number of stalls since the signer started. */
  stalls = 0
  #last: BackstopState

  constructor(
    private readonly state: () => BackstopState,
    private readonly log: Logger,
  ) {
    this.#last = state()
  }

  recordStep(): void {
    const [before, now] = [this.#last, this.state()]
    if (now === before) return
    this.#last = now
    const { stall, suspects, ignored } = now
    if (stall && !before.stall) {
      this.stalls++
      this.log.warn({ batchId: stall.batchId, suspects }, 'stalled: a batch is overdue although a quorum is linked')
    }
    if (before.stall && !stall) this.log.info('this signer no longer sees a stall')
    if (JSON.stringify(ignored) !== JSON.stringify(before.ignored))
      this.log.info({ ignored }, ignored.length > 0 ? 'ignoring signers' : 'hearing all signers again')
  }
}
