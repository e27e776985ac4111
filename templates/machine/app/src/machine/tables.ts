/** The data. The first part of each key says who may read the row. Money is in cents. */
import { type Account, table } from 'musig-paxos/app'

export const MAX_TIME_MS = Date.UTC(2200, 0)

export type Shop = { name: string; staffKey: string }

export type Member = { account: Account; openBookings: number; feesOwed: number }

export type Period = { fromMs: number; toMs: number }

/** `periods` shows everybody when the item is taken, but not by whom. */
export type Item = { id: string; shop: string; title: string; lateFee: number; periods: Period[] }

export type Booking = Period & {
  member: Account
  ref: string
  item: string
  title: string
  shop: string
  lateFee: number
  status: 'booked' | 'late' | 'returned' | 'cancelled'
}

/** A key has at most 128 bytes, and a transaction at most 64 keys, so this keeps ten short words. */
function wordsOf(title: string): string[] {
  const words = title.toLowerCase().match(/[\p{L}\p{N}]{2,}/gu) ?? []
  return words.slice(0, 10).map((word) => (word.length > 16 ? [...word].slice(0, 16).join('') : word))
}

export const shops = table('shop', (shop: Shop) => ['private', shop.name])

export const members = table('member', (member: Member) => [member.account])

// The function of an index sees only the fields that the index lists.
export const items = table('item', (item: Item) => ['public', item.id]).index(
  'search',
  ['id', 'shop', 'title'],
  ({ id, title }) => wordsOf(title).map((word) => ['public', word, id]),
)

export const bookings = table('booking', (booking: Booking) => [booking.member, booking.ref])
  // Keys sort upwards, so the subtraction puts the latest booking first.
  .index('latest', ['member', 'ref', 'title', 'fromMs', 'toMs', 'status'], ({ member, ref, fromMs }) => [
    [member, MAX_TIME_MS - fromMs, ref],
  ])
  // The staff lists its late bookings, with a token that reads everything.
  .index('late', ['member', 'ref', 'shop', 'title', 'status'], ({ member, ref, shop, status }) =>
    status === 'late' ? [['private', shop, member, ref]] : [],
  )
