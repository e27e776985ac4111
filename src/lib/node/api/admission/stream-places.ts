/** Counts a watch or a subscription while it is being prepared. */
import { reasonOf } from '../../../base/errors.js'
import { type Caller, type CallerSignal, controllerFor } from '../../../system/caller.js'
import type { FairPool } from '../../../system/fair-shares.js'
import { HttpError } from '../request-validation.js'

/** Holds a place while `prepare` runs. Clients expect the status 503 without a delay. */
export function reserve<T>(pool: FairPool, caller: Caller, prepare: (signal: CallerSignal) => Promise<T>): Promise<T> {
  const controller = controllerFor(caller)
  return new Promise((resolve, reject) => {
    const evict = (error: unknown) => {
      reject(new HttpError(503, reasonOf(error)))
      controller.abort(error)
    }
    try {
      const hold = pool.take({ caller, evict })
      prepare(controller.signal).finally(hold.end).then(resolve, reject)
    } catch (error) {
      evict(error)
    }
  })
}
