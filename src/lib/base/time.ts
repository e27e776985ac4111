/**
 * Formats and parses times for users. Times are in UTC unless another zone is given, so that
 * printed times mean the same everywhere.
 */
import { MusigError } from './errors.js'
import { excerpt, trimPasted } from './normalize-user-input.js'

/** The greatest `timeBoundMs` that a manifest may have: one day. */
export const MAX_TIME_BOUND_MS = 86_400_000
/** A clock that is this far from cluster time is reported as wrong, in milliseconds. */
export const SKEW_WARNING_MS = 1000

const DAY_MS = 86_400_000
const UNITS_MS: Record<string, number> = { s: 1000, m: 60_000, h: 3_600_000, d: DAY_MS }
/** The units that users write, largest first, each with its length in seconds. */
const TYPED_UNITS = Object.entries({
  'y|yrs?|years?': 365 * 86_400,
  'w|wks?|weeks?': 7 * 86_400,
  'd|days?': 86_400,
  'h|hrs?|hours?': 3600,
  'm|mins?|minutes?': 60,
  's|secs?|seconds?': 1,
  'ms|milliseconds?': 0.001,
})
/** Three decimals are not accepted, because `1.000` means a thousand in many countries. */
const AMOUNT = String.raw`(\d{1,9}(?:\.\d\d?)?)`
const DURATION = new RegExp(
  `^${TYPED_UNITS.map(([names]) => `(?:${AMOUNT} ?(?:${names})(?:,? (?:and )?)?)?`).join('')}$`,
  'i',
)
const WRITTEN =
  /^(\d{4}-\d\d-\d\d)(?:[T ]+(\d\d:\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)? ?(?:Z|UTC|GMT|([+-])(\d\d):?(\d\d)?)?$/i

/**
 * Formats a time, given as Unix milliseconds or as an ISO string, as `2026-01-31T12:00:00Z`.
 * Returns `–` for a missing time.
 */
export function timeText(time: number | string | null, precision: 's' | 'ms' = 's'): string {
  const date = new Date(time ?? Number.NaN)
  if (Number.isNaN(date.getTime())) return '–'
  const iso = date.toISOString()
  return precision === 'ms' ? iso : `${iso.slice(0, -5)}Z`
}

/**
 * Parses a typed time into Unix milliseconds. The time is either relative (`90s`, `10m`, `2h` or
 * `1d` ago), or a date with an optional time of day. Throws `BAD_INPUT` otherwise.
 */
export function readTime(typed: string, now: number): number {
  const text = trimPasted(typed).replace(/\s/g, ' ')
  const seconds = readDurationSeconds(typed.replace(/\sago\b/i, ''))
  if (seconds !== undefined) return now - seconds * 1000
  const time = readDate(text)
  if (time === undefined)
    throw new MusigError('BAD_INPUT', `“${excerpt(typed)}” is not a valid time; write 10m, 2h, 1d or ${timeText(now)}`)
  return time
}

/**
 * Parses the typed end of a period, and returns the first millisecond after that period. A date
 * without a time of day includes its whole day, as in “from 1 January until 31 March”.
 */
export function readEndTime(typed: string, now: number): number {
  const [, day, minute] = WRITTEN.exec(trimPasted(typed).replace(/\s/g, ' ')) ?? []
  return readTime(typed, now) + (day !== undefined && minute === undefined ? DAY_MS : 0)
}

/**
 * Parses a duration such as `30s`, `1h30m`, `1.5h` or `7 days` into seconds. Returns undefined
 * unless the text is a duration of whole seconds.
 */
export function readDurationSeconds(typed: string): number | undefined {
  const text = trimPasted(typed.replace(/^(\D*)([.,])(?=\d)/, (_, before, mark) => `${before}0${mark}`)).replace(
    /\s+/g,
    ' ',
  )
  const amounts = DURATION.exec(text)
  // A capital M often stands for months, which have no fixed length.
  if (text === '' || !amounts || /M(?![a-zA-Z])/.test(text)) return undefined
  const sum = TYPED_UNITS.reduce((total, [, seconds], i) => total + Number(amounts[i + 1] ?? 0) * seconds, 0)
  const ms = Math.round(sum * 1000)
  return ms % 1000 === 0 ? ms / 1000 : undefined
}

/** Formats whole seconds in the largest unit that divides them, such as `90s` or `7d`. */
export function durationText(seconds: number): string {
  const [unit, ms] = Object.entries(UNITS_MS).findLast(([, ms]) => (seconds * 1000) % ms === 0) ?? ['s', 1000]
  return `${(seconds * 1000) / ms}${unit}`
}

/** Formats a manifest's time bound in milliseconds. Undefined and 0 stand for none. */
export function timeBoundText(ms: number | undefined): string {
  if (!ms) return 'off'
  return ms % 1000 === 0 ? durationText(ms / 1000) : `${ms}ms`
}

/** Formats how far one clock is from another, such as `1.5s ahead of` or `3650d behind`. */
export function skewText(skewMs: number): string {
  const [unit, ms] = Object.entries(UNITS_MS).findLast(([, ms]) => Math.abs(skewMs) >= 2 * ms) ?? ['s', 1000]
  return `${Number((Math.abs(skewMs) / ms).toFixed(1))}${unit} ${skewMs < 0 ? 'behind' : 'ahead of'}`
}

function readDate(text: string): number | undefined {
  const [, day = '', minute = '00:00', second = '00', part = '', sign, hours = '00', minutes = '00'] =
    WRITTEN.exec(text) ?? []
  const iso = `${day}T${minute}:${second}.${part.slice(0, 3).padEnd(3, '0')}Z`
  const time = Date.parse(iso)
  // The round trip rejects dates such as 31 February, which Date.parse would turn into 3 March.
  if (Number.isNaN(time) || new Date(time).toISOString() !== iso || Number(hours) > 14 || Number(minutes) > 59)
    return undefined
  return time - Number(`${sign ?? ''}${Number(hours) * 60 + Number(minutes)}`) * 60_000
}
