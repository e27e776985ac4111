/** The flag `--machine-workers`, which the commands that start nodes share. */
import { Flags } from '@oclif/core'
import { DEFAULT_MACHINE_WORKERS, MAX_MACHINE_WORKERS } from '../machines/worker-counts.js'

export const machineWorkersFlag = {
  'machine-workers': Flags.integer({
    description: `The maximum number of workers in which a node runs a custom keyed state machine. Workers start when they are needed (default: the number of cores, but from ${DEFAULT_MACHINE_WORKERS.min} to ${DEFAULT_MACHINE_WORKERS.max}, and fewer if memory or file descriptors are short).`,
    min: 1,
    max: MAX_MACHINE_WORKERS,
    helpValue: 'N',
  }),
}
