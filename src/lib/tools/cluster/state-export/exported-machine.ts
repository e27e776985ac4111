/** Lets a command use the state machine that an export contains, as if the user had given its file. */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { namesPath, withOriginalPath } from '../../../base/errors.js'
import { readExportedCode } from '../../../node/execution/state-export-file.js'
import { makeTemporaryFolder, requireExecutableFolder } from '../../../system/temporary-folder.js'
import { requireSandboxForDeployment, type SandboxChoice } from '../require-sandbox.js'

interface Choices extends SandboxChoice {
  machine?: string | undefined
  machineFile?: string | undefined
  genesisFile?: string | undefined
}

/**
 * Calls `use` with the state machine's file. Unless the user has chosen a state machine, that is a temporary
 * copy of the one in the export. Throws the errors of `readExportedCode`, and `BAD_INPUT` if that copy would run
 * outside the sandbox without the user's consent.
 */
export async function withExportedMachine<T>(
  choices: Choices,
  use: (machineFile: string | undefined) => Promise<T>,
): Promise<T> {
  const { machine, machineFile, genesisFile } = choices
  if (genesisFile === undefined || machine !== undefined || machineFile !== undefined) return use(machineFile)
  const code = await readExportedCode(genesisFile)
  if (!code) return use(undefined)
  const folder = makeTemporaryFolder('musig-exported-machine-')
  const isProgram = code.kind === 'program'
  const file = join(folder, isProgram ? 'machine' : 'machine.mjs')
  try {
    await writeFile(file, code.content, { mode: isProgram ? 0o700 : 0o600 })
    // The user has named only a file of data, so even an executable must not run unasked.
    await requireSandboxForDeployment([file], choices)
    if (isProgram) requireExecutableFolder(folder)
    return await use(file)
  } catch (error) {
    throw namesPath(error, file) ? withOriginalPath(error, file, `the application in ${genesisFile}`) : error
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
