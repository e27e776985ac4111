/** How the parts of the guard report that a provisional certificate may have become final. */
import type { Id } from '../../../base/bytes.js'

export interface Rechecks {
  /** Commits a batch if its provisional certificate is final now (GUARD-15). */
  recheck(batchId: Id): void
  /** Does the same for every undecided batch. */
  recheckAll(): void
}
