/**
 * The rows that an operation is expected to use. A page that names them saves the signers a search.
 * This is optional, and a wrong list costs only a second attempt.
 */
import { type Booking, bookings } from './tables.js'

export function usesOfBook(booking: Pick<Booking, 'member' | 'ref' | 'item' | 'fromMs' | 'contact'>) {
  const { member, ref, item, fromMs, contact } = booking
  // Sharing a sealed value uses keys of the library, which only a search finds.
  if (contact) return undefined
  return [
    ['item', ['public', item]],
    ['member', [member]],
    ...bookings.keysOf({ member, ref, fromMs, status: 'booked' }),
    { timer: 'overdue', id: [member, ref] },
  ] as const
}
