/** Parses `--retention`, the period for which a cluster keeps its history. */
import { Flags } from '@oclif/core'
import { MusigError } from '../base/errors.js'
import { excerpt } from '../base/normalize-user-input.js'
import { durationText, readDurationSeconds } from '../base/time.js'
import { MAX_RETENTION_SECONDS } from '../core/model/manifest.js'

/** A flag whose value is the retention period in seconds, or 0 for `off`. */
export const retentionFlag = Flags.custom<number>({
  helpValue: 'DURATION',
  parse: async (typed) => {
    if (typed.trim().toLowerCase() === 'off') return 0
    const seconds = readDurationSeconds(typed) ?? 0
    if (seconds >= 1 && seconds <= MAX_RETENTION_SECONDS) return seconds
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(typed)}” is not a retention period; give a duration from 1s to ${durationText(MAX_RETENTION_SECONDS)}, such as 30m, 12h or 7d, or off`,
    )
  },
})
