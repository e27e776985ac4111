/** Defines `--tolerance`, which chooses the quorum size and the fault bounds of a new cluster. */
import { Flags } from '@oclif/core'

/** A flag whose value is a fraction, which `parseTolerance` checks. */
export const toleranceFlag = Flags.custom<string>({
  description:
    'The fraction of signers that may be Byzantine, which determines the quorum size. A value from 1/2 up to, but not including, 1 applies while messages arrive within the delay bound Δ. The value 1/3 needs no Δ (default: 1/3; but 1/2 in a local demo, which has a built-in state machine and no initial data, unless it has 4 or 5 signers).',
  helpValue: 'T',
})
