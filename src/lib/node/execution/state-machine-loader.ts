/**
 * Loads a state machine by its name in the manifest, and chooses the name for a user's file. A
 * built-in machine runs in the calling thread, and a custom one in a thread of its own.
 */

import { MusigError } from '../../base/errors.js'
import { MACHINE_NAMES, machineByName } from '../../protocol/machines/built-in-machines.js'
import {
  isKeyedMachine,
  isMachineFile,
  keyedName,
  newestName,
  PORTABLE_RULES,
  parseMachineName,
  SYNCHRONOUS_RULES,
  upgradeName,
} from '../../protocol/machines/state-machine-versions.js'
import { BlockingMachine, type LoadOptions } from './blocking-state-machine.js'
import { startBlockingKeyedMachine } from './keyed/blocking-keyed-machine.js'
import type { KeyedCalls } from './keyed/keyed-calls.js'
import { type MachineCode, machineFileName, readMachineCode } from './machine-code.js'
import { machineFileNotGiven } from './machine-files.js'
import { MachineMonitor } from './state-machine-monitor.js'
import type { DescribeCalls } from './threads/describe-calls.js'
import { MachineThread } from './threads/machine-thread.js'
import type { WholeStateCalls } from './threads/whole-state-calls.js'

export { machineFileName }

import type { LoadedMachine } from './loaded-machine.js'

/**
 * Test-loads a file, and returns its name for the manifest of a new cluster. Throws `NOT_FOUND`,
 * `BAD_INPUT`, or `MACHINE_FAILED` if the state machine exits or does not respond.
 */
export async function newMachineName(file: string): Promise<string> {
  const code = await readMachineCode(await machineFileName(file), file)
  if (code.sandbox) {
    const thread = new MachineThread<KeyedCalls>(code, 'keyed')
    await thread.ready.finally(() => thread.close())
    return keyedName(code.digest, code.sandbox)
  }
  // The whole-state interface is tried first, because a whole-state program need not know `describe`.
  const trial = new MachineThread<WholeStateCalls>(code, 'whole-state')
  const digest = trial.call('initialDigest').finally(() => trial.close())
  if (!(await digest.catch(() => undefined)) && (await isKeyed(code)))
    return keyedName(code.digest, undefined, code.kind === 'module' ? SYNCHRONOUS_RULES : PORTABLE_RULES)
  await digest
  return code.kind === 'module' ? code.digest : newestName(code.digest)
}

/** Like `newMachineName`, but reports every failure of the file as `BAD_INPUT`. */
export async function checkMachineFile(file: string): Promise<string> {
  try {
    return await newMachineName(file)
  } catch (error) {
    // No state can be lost yet, so report the failure as bad input.
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED')
      throw new MusigError('BAD_INPUT', error.message, { cause: error })
    throw error
  }
}

/** Like `checkMachineFile`, but returns the name for an upgrade or a repair. */
export async function upgradeMachineName(file: string): Promise<string> {
  return upgradeName(await checkMachineFile(file))
}

async function isKeyed(code: MachineCode): Promise<boolean> {
  const thread = new MachineThread<DescribeCalls>(code, 'describe')
  const result = await thread.call('isKeyed').catch(() => false)
  thread.close()
  return result
}

/**
 * Starts a state machine by its name in the manifest, with its state in memory. Throws `BAD_INPUT`
 * or `NOT_FOUND` if the file is missing, does not match the manifest or provides no state machine,
 * and `MACHINE_FAILED` if the state machine exits or does not respond.
 */
export async function loadMachine(name: string, file?: string, options: LoadOptions = {}): Promise<LoadedMachine> {
  const code = await machineCodeOf(name, file)
  if (code)
    return isKeyedMachine(name) ? startBlockingKeyedMachine(code, options) : BlockingMachine.start(code, options)
  const watch = new MachineMonitor(parseMachineName(name).machine, undefined, options.log)
  return Object.assign(machineByName(name), { watch, close: () => {} })
}

/**
 * Reads the code of the state machine that a manifest names, or returns undefined for a built-in
 * one. Throws `BAD_INPUT` or `NOT_FOUND` if the file is missing, unnecessary or the wrong one.
 */
export async function machineCodeOf(name: string, file: string | undefined): Promise<MachineCode | undefined> {
  const { machine } = parseMachineName(name)
  if (file === undefined) {
    if (!isMachineFile(name)) return undefined
    throw machineFileNotGiven(name)
  }
  if (MACHINE_NAMES.includes(machine))
    throw new MusigError(
      'BAD_INPUT',
      `the manifest specifies the built-in state machine ${machine}; do not pass ${file}`,
    )
  return readMachineCode(name, file)
}
