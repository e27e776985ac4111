/** The flag with which an operator overrides the version that a reconfiguration would use. */
import { Flags } from '@oclif/core'

export const reconfigurationVersionFlag = {
  'reconfiguration-version': Flags.custom<1 | 2>({
    description:
      'The version of the reconfiguration (default: 2, or 1 while nodes of earlier releases run). Version 1 is limited in the number of keys. At version 2, a node of an earlier release stops until it is upgraded.',
    options: ['1', '2'],
    parse: async (typed) => (typed === '1' ? 1 : 2),
  })(),
}
