/** Counts a watch or a subscription while it is being prepared. */
import { MusigError, reasonOf } from '../../../base/errors.js'
import { type Caller, type CallerSignal, controllerFor } from '../../../system/caller.js'
import type { FairPool } from '../../../system/fair-shares.js'
import { HttpError } from '../request-validation.js'

/** Holds a place while `prepare` runs. A caller that loses its place gets the status 503. */
export function reserve<T>(pool: FairPool, caller: Caller, prepare: (signal: CallerSignal) => Promise<T>): Promise<T> {
  const controller = controllerFor(caller)
  return new Promise((resolve, reject) => {
    const evict = (error: unknown) => {
      const afterMs = error instanceof MusigError ? error.afterMs : undefined
      reject(new HttpError(503, reasonOf(error), {}, { ...(afterMs !== undefined && { afterMs }) }))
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
