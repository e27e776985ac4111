import type { PageClient } from 'musig-paxos/app/client'
import type { Bookings } from '../machine/machine.js'

/** The client of the signed-in customer, with the types of the application's tables and operations. */
export type Client = PageClient<Bookings>

/** Returns an id for a new row. The time sorts the rows, and the random part keeps simultaneous ones apart. */
export function newId(): string {
  return `${Date.now().toString(36)}-${crypto.randomUUID().slice(0, 8)}`
}
