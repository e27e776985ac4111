/** Defines `--time-bound`, the limit on how far one signer can move the time of a batch. */
import { Flags } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { MAX_TIME_BOUND_MS, readDurationSeconds, timeBoundText } from '../../base/time.js'

/** Parses a time bound into milliseconds, or 0 for `off`. Throws `BAD_INPUT`. */
export function readTimeBound(typed: string): number {
  if (typed.trim().toLowerCase() === 'off') return 0
  const ms = 1000 * (readDurationSeconds(typed) ?? 0)
  if (ms > 0 && ms <= MAX_TIME_BOUND_MS) return ms
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(typed)}” is not a time bound; give a duration from 1s to ${timeBoundText(MAX_TIME_BOUND_MS)}, such as 10s or 2m, or off`,
  )
}

/** A flag whose value is the time bound in milliseconds, or 0 for `off`. */
export const timeBoundFlag = Flags.custom<number>({
  helpValue: 'DURATION',
  description:
    'How far the timestamp of a batch may be from the other signers’ time, such as 2s or 1m. A batch that takes longer to reach them is proposed again. With off, nobody checks timestamps, and state machines get no time (default: 10s).',
  parse: async (typed) => readTimeBound(typed),
})
