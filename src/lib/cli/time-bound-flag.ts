/** Defines `--time-bound`, the limit on how far one signer can move the time of a batch. */
import { Flags } from '@oclif/core'
import { timeBoundText } from '../base/time.js'
import { DEFAULT_TIME_BOUND_MS, readTimeBound } from '../cluster/time-bound.js'

/** A flag whose value is the time bound in milliseconds, or 0 for `off`. */
export const timeBoundFlag = Flags.custom<number>({
  helpValue: 'DURATION',
  description: `How far the timestamp of a batch may be from the other signers’ time, such as 2s or 1m. A batch that takes longer to reach them is proposed again. With off, nobody checks timestamps, and state machines get no time (default: ${timeBoundText(DEFAULT_TIME_BOUND_MS)}, or off if --machine names an earlier version).`,
  parse: async (typed) => readTimeBound(typed),
})
