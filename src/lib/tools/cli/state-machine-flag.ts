/** Parses the flag `--machine`, which selects a cluster's state machine. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { Flags } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { MACHINE_NAMES } from '../../protocol/machines/built-in-machines.js'
import { isBuiltInVersion } from '../../protocol/machines/state-machine-versions.js'
import { pathOf } from './path-flags.js'

export const allowUnsandboxedFlag = {
  'allow-unsandboxed': Flags.boolean({
    description:
      'Accept a state machine that runs outside the sandbox, where its code has all rights of the process that runs it.',
  }),
}

/**
 * Returns a built-in state machine by name, optionally with a version (`ledger/1`), or a custom one
 * by path. Throws `BAD_INPUT` if the value is neither.
 */
export function machineOf(typed: string | undefined): { machine?: string | undefined; machineFile?: string } {
  if (typed === undefined || MACHINE_NAMES.includes(typed)) return { machine: typed }
  const file = pathOf(typed)
  if (isBuiltInVersion(typed) && !existsSync(file)) return { machine: typed }
  if (existsSync(file) || /[/\\.]/.test(file)) return { machineFile: resolve(file) }
  throw new MusigError('BAD_INPUT', `--machine ${typed} is neither ${MACHINE_NAMES.join(' nor ')} nor an existing file`)
}
