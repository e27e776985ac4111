/** How many workers a node may use for a user's keyed state machine (`--machine-workers`). */
import { checked, rejectValue, uint } from '../../base/codec.js'

export const MAX_MACHINE_WORKERS = 64
/** Without the flag, the maximum is the number of cores, but within these bounds. */
export const DEFAULT_MACHINE_WORKERS = { min: 4, max: 16 }

/** The codec of the setting in configuration files. */
export const machineWorkersCodec = checked(uint(MAX_MACHINE_WORKERS), (count, path) => {
  if (count === 0) rejectValue(path, `0 is not a number of workers from 1 to ${MAX_MACHINE_WORKERS}`)
})
