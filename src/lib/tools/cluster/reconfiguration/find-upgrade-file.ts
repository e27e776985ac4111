/** Finds the file of a proposed upgrade on the operator's host. The proposal has only its digest. */
import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { machineFileName, readMachineCode } from '../../../node/execution/machine-code.js'
import { findMachineFile } from '../../../node/execution/machine-files.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'

interface Places {
  /** The file that the operator has named. */
  given: string | undefined
  /** The home folder, where `manifest propose` keeps a copy. */
  home: string
  proposalFile: string
}

/** Throws `NOT_FOUND` or `BAD_INPUT` if the given file is not that of the state machine `name`. */
export async function findUpgradeFile(
  name: string,
  { given, home, proposalFile }: Places,
): Promise<string | undefined> {
  if (given !== undefined) return (await readMachineCode(name, given)).file
  const { machine: digest, sandbox } = parseMachineName(name)
  const proposed = await findMachineFile(home, name)
  // Somebody else's code runs outside the sandbox only if the operator asks for that.
  if (proposed !== undefined || !sandbox) return proposed
  const folder = dirname(proposalFile)
  for (const entry of await readdir(folder, { withFileTypes: true }).catch(() => [])) {
    if (!entry.isFile() || !/\.m?js$/.test(entry.name)) continue
    const file = join(folder, entry.name)
    if ((await machineFileName(file).catch(() => undefined)) === digest) return file
  }
  return undefined
}
