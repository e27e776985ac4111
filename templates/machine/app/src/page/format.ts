/** Dates and money as customers read them. Days begin at midnight in the browser's time zone. */

const days = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' })
const euros = new Intl.NumberFormat('en-GB', { style: 'currency', currency: 'EUR' })

export const formatPeriod = ({ fromMs, toMs }: { fromMs: number; toMs: number }): string =>
  days.formatRange(fromMs, toMs - 1)
export const formatCents = (cents: number): string => euros.format(cents / 100)
export const formatShop = (shop: string): string => `${shop.charAt(0).toUpperCase()}${shop.slice(1)} shop`

/** Returns the day of a moment as a date field has it, such as 2030-01-31. */
export function dayOf(timeMs: number): string {
  return new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60_000).toISOString().slice(0, 10)
}

/** Returns the moment at which a day begins, or the one that is `daysLater`. Not every day has 24 hours. */
export function startOf(day: string, daysLater = 0): number {
  const date = new Date(`${day}T00:00`)
  return date.setHours(24 * daysLater)
}
