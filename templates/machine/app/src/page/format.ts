/** Dates and money as customers read them. A day begins at midnight UTC, for all shops alike. */

export const DAY_MS = 86_400_000

const days = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeZone: 'UTC' })
const euros = new Intl.NumberFormat('en-GB', { style: 'currency', currency: 'EUR' })

export const formatPeriod = ({ fromMs, toMs }: { fromMs: number; toMs: number }): string =>
  days.formatRange(fromMs, toMs - 1)
export const formatCents = (cents: number): string => euros.format(cents / 100)
export const formatShop = (shop: string): string => `${shop.charAt(0).toUpperCase()}${shop.slice(1)} shop`
