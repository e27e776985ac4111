/** Defines `--tolerance`, which chooses the quorum size and the fault bounds of a new cluster. */
import { Flags } from '@oclif/core'

/** A flag whose value is a fraction, which `parseTolerance` checks. */
export const toleranceFlag = Flags.custom<string>({
  description:
    'The fraction of signers that may be Byzantine, which determines the quorum size. A value from 1/2 up to, but not including, 1 applies while messages arrive within the delay bound Δ. The value 1/3 is recommended for production, with 4, 7 or 10 signers, and needs no Δ: fewer than a third of the signers, such as one of four, may be down or Byzantine (default: 1/2).',
  helpValue: 'T',
})
