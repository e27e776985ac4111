/** Defines `--retention`, the period for which a cluster keeps its history. */
import { Flags } from '@oclif/core'
import { readRetention } from '../../base/retention-period.js'

/** A flag whose value is the retention period in seconds, or 0 for `off`. */
export const retentionFlag = Flags.custom<number>({
  helpValue: 'DURATION',
  parse: async (typed) => readRetention(typed),
})
