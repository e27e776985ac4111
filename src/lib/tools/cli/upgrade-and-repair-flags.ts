/** The flags that the commands for upgrading and repairing a state machine share. */
import { Flags } from '@oclif/core'

export const skipRehearsalFlag = {
  'skip-rehearsal': Flags.boolean({
    description:
      'Do not rehearse the change on a copy of the state. If the new state machine then fails, the cluster halts until it is repaired. A failure in the signers’ preparation causes only a warning. Together with --force, the command does not wait for the preparation.',
  }),
}

export const executionTimeoutFlag = {
  timeout: Flags.integer({
    description:
      'How long to wait for a preparation that makes no progress, and then until the signers have executed an upgrade or repair, in milliseconds.',
    default: 600_000,
    min: 1,
    max: 86_400_000,
    helpValue: 'MS',
  }),
}
