/**
 * The rows that an operation is expected to use. A page that names them saves the signers a search.
 * This is optional, and a wrong list costs only a second attempt.
 */
import { type Booking, bookings } from './tables.js'

export function usesOfBook({ member, ref, item, fromMs }: Pick<Booking, 'member' | 'ref' | 'item' | 'fromMs'>) {
  return [
    ['item', ['public', item]],
    ['member', [member]],
    ...bookings.keysOf({ member, ref, fromMs, status: 'booked' }),
    { timer: 'overdue', id: [member, ref] },
  ] as const
}
