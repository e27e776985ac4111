/** The flag that overrides the quorum check of the commands that reconfigure a cluster. */
import { Flags } from '@oclif/core'

export const forceFlag = {
  force: Flags.boolean({
    description:
      'Reconfigure even if too few signers can vote to form a quorum, before or after any step of the reconfiguration. The cluster then commits nothing until the missing signers vote. With the tolerance 1/2, also allow a step after which one Byzantine signer could fork the cluster.',
    default: false,
  }),
}
