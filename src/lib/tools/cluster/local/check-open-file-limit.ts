/** Checks the limit on open files before a start, because signers below it exit or never connect. */
import { MusigError } from '../../../base/errors.js'
import { MIN_DESCRIPTORS, processLimits } from '../../../system/process-limits.js'

/** The files that an idle process has open: its own, and for each signer the store and the API. */
const PROCESS_FILES = 20
const SIGNER_FILES = 14

/**
 * Throws `BAD_INPUT` if a process with `pack` of the `n` signers cannot open its stores and its links
 * to the signers of other processes. The processes inherit the limit of this one.
 */
export function checkOpenFileLimit(n: number, pack: number, limit = processLimits().descriptors): void {
  const together = Math.min(pack, n)
  const needed = Math.max(MIN_DESCRIPTORS, PROCESS_FILES + together * (SIGNER_FILES + n - together))
  if (limit >= needed) return
  // Clients and growing stores need further files.
  const advised = 2 ** Math.ceil(Math.log2(4 * needed))
  throw new MusigError(
    'BAD_INPUT',
    `a process may open only ${limit} files here, but each process of this cluster needs at least ${needed}; raise the limit with: ulimit -n ${advised}`,
  )
}
