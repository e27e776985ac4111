/** Connects a subscription with its filter, and with the queue of the subscriber's callbacks. */
import { MusigError, reasonOf } from '../../base/errors.js'
import type { Endpoint } from '../connections/endpoints.js'
import { CallbackQueue, QUEUE_LIMIT } from './callback-queue.js'
import { emitWarning, type ReceivedTransaction, type SubscribeOptions, Subscription } from './subscription.js'
import { type SubscribeFilter, SubscriptionFilter } from './subscription-filter.js'
import type { StreamVerification } from './verified-stream.js'

/** Throws `BAD_INPUT` if the cursor or the filter is invalid. */
export function startSubscription(
  candidates: () => readonly Endpoint[],
  onTransaction: (result: ReceivedTransaction) => unknown,
  options: SubscribeOptions & SubscribeFilter,
  verification: StreamVerification | undefined,
): Pick<Subscription, 'opened' | 'close'> {
  const { onCursor, missed, warning = emitWarning } = options
  const queue = new CallbackQueue({
    setFull: (isFull) => subscription.setSuspended(isFull),
    stuck() {
      const message = `the subscription delivers nothing, because the promise of its callback has been pending for ${QUEUE_LIMIT.patienceMs / 1000} s; a callback must not wait for a later transaction, and should not return the promise of work that may overlap`
      warning(new MusigError('BUSY', message))
    },
    rejected(cause) {
      close()
      const message = `the subscription has ended, because its callback has rejected: ${reasonOf(cause)}; subscribe again after the last cursor that you have saved`
      queueMicrotask(() => warning(new MusigError('REJECTED', message, { cause })))
    },
  })
  const queued = { ...options, onCursor: onCursor && queue.wrap(onCursor), missed: missed && queue.wrap(missed) }
  const filter = new SubscriptionFilter(queue.wrap(onTransaction), queued)
  const subscription = new Subscription(candidates, (result) => filter.receive(result), queued, {}, verification)
  function close(): void {
    subscription.close()
    filter.close()
    queue.close()
  }
  return { opened: subscription.opened, close }
}
