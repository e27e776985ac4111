/** Loads a state machine's file for a test, as a signer of a new cluster runs it. */
import { MusigError } from '../../base/errors.js'
import {
  type BlockingKeyedMachine,
  startBlockingKeyedMachine,
} from '../../node/execution/keyed/blocking-keyed-machine.js'
import { openInSharedSandbox } from '../../node/execution/keyed/shared-sandbox.js'
import type { LoadedMachine } from '../../node/execution/loaded-machine.js'
import { type MachineCode, machineFileName, readMachineCode } from '../../node/execution/machine-code.js'
import { loadMachine, newMachineName } from '../../node/execution/state-machine-loader.js'
import { isKeyedMachine } from '../../protocol/machines/state-machine-versions.js'
import { type InitialValues, initialEntries } from './starting-state.js'

export interface OpenVersion {
  name: string
  code: MachineCode
  machine: BlockingKeyedMachine
}

/** The names of files by their digests. Finding a name starts the file, which tests open often. */
const names = new Map<string, string>()

async function nameOf(file: string): Promise<string> {
  const digest = await machineFileName(file)
  const name = names.get(digest) ?? (await newMachineName(file))
  names.set(digest, name)
  return name
}

/**
 * Opens a state machine from a JavaScript file or an executable, as a signer of a new cluster runs
 * it. The values of a keyed state machine are in memory, and its errors are thrown as by
 * `inMemory`. The caller must close it. Throws `BAD_INPUT`, `NOT_FOUND` or `MACHINE_FAILED`.
 */
export async function openMachine(
  file: string,
  { initialValues }: { initialValues?: InitialValues | undefined } = {},
): Promise<LoadedMachine> {
  const name = await nameOf(file)
  if (!isKeyedMachine(name) && initialValues === undefined) return loadMachine(name, file)
  return (await openVersion(file, initialValues)).machine
}

export async function openVersion(file: string, initialValues: InitialValues = {}): Promise<OpenVersion> {
  const name = await nameOf(file)
  if (!isKeyedMachine(name))
    throw new MusigError(
      'BAD_INPUT',
      `${file} keeps its own state, but the test kit and initial values need a keyed state machine; test it with openMachine(file)`,
    )
  const entries = await initialEntries(initialValues, name, file)
  const code = await readMachineCode(name, file)
  const machine = await (code.sandbox
    ? openInSharedSandbox(code)
    : startBlockingKeyedMachine(code, { throwsErrors: true }))
  machine.replaceEntries(entries)
  return { name, code, machine }
}
