import type { PageClient } from 'musig-paxos/app/client'
import type { LiveStatus } from 'musig-paxos/app/react'
import type { Bookings } from '../machine/machine.js'
import type { Member } from '../machine/tables.js'

/** The client of the signed-in customer, with the types of the application's tables and operations. */
export type Client = PageClient<Bookings>

/** The customer's own row, which a new customer lacks. */
export type LiveMember = LiveStatus & { row: Member | undefined }

/** Returns an id for a new row. The time sorts the rows, and the random part keeps simultaneous ones apart. */
export function newId(): string {
  return `${Date.now().toString(36)}-${crypto.randomUUID().slice(0, 8)}`
}
