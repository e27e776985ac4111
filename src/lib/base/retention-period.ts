/** Parses and formats retention periods as users write them: a duration, or `off`. */
import { MusigError } from './errors.js'
import { excerpt } from './normalize-user-input.js'
import { durationText, readDurationSeconds } from './time.js'

/** The longest retention period: ten years, in seconds. */
export const MAX_RETENTION_SECONDS = 3650 * 86_400

/** Parses a retention period into seconds, or 0 for `off`. Throws `BAD_INPUT`. */
export function readRetention(typed: string): number {
  if (typed.trim().toLowerCase() === 'off') return 0
  const seconds = readDurationSeconds(typed) ?? 0
  if (seconds >= 1 && seconds <= MAX_RETENTION_SECONDS) return seconds
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(typed)}” is not a retention period; give a duration from 1s to ${durationText(MAX_RETENTION_SECONDS)}, such as 30m, 12h or 7d, or off`,
  )
}

/** Formats a retention period in seconds. Undefined and 0 stand for none. */
export function retentionText(seconds: number | undefined): string {
  return seconds ? durationText(seconds) : 'off'
}
