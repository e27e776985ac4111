/** Keeps the code of a state machine inside the sandbox, unless the user has allowed otherwise. */
import { MusigError } from '../../base/errors.js'
import { machineFileName, readMachineCode } from '../../node/execution/machine-code.js'
import { isMachineFile, sandboxOf } from '../../protocol/machines/state-machine-versions.js'

export interface SandboxChoice {
  /** Whether the user has given `--allow-unsandboxed`. */
  allowUnsandboxed?: boolean | undefined
}

const RISK = 'where it can read keys and give each signer another result'

/**
 * Throws `BAD_INPUT` for a JavaScript module that does not ask for the sandbox. Call this before
 * anything loads the file, because loading a module already runs its code. An executable passes, because
 * it has no sandbox to forget.
 */
export async function requireSandbox(file: string, { allowUnsandboxed }: SandboxChoice): Promise<void> {
  if (allowUnsandboxed) return
  const { kind, sandbox } = await readMachineCode(await machineFileName(file), file)
  if (kind === 'module' && !sandbox)
    throw new MusigError(
      'BAD_INPUT',
      `${file} would run outside the sandbox, ${RISK}; make its first statement “import 'musig:sandbox'”, or give --allow-unsandboxed`,
    )
}

/** Like `requireSandbox`, for the file that is to replace the state machine `current`. */
export async function requireSandboxForStep(file: string, current: string, choice: SandboxChoice): Promise<void> {
  await requireSandbox(file, choice)
  const { digest, sandbox } = await readMachineCode(await machineFileName(file), file)
  if (!sandbox) refuseLeavingSandbox(current, digest, choice)
}

/**
 * Like `requireSandbox`, for the files of a new deployment. Another operator has usually chosen them, and
 * could take this operator's key with an executable as well, so that does not pass either.
 */
export async function requireSandboxForDeployment(files: readonly string[], choice: SandboxChoice): Promise<void> {
  if (choice.allowUnsandboxed) return
  for (const file of files) {
    const { sandbox } = await readMachineCode(await machineFileName(file), file)
    if (!sandbox)
      throw new MusigError(
        'BAD_INPUT',
        `${file} would run outside the sandbox, ${RISK}; review it, and give --allow-unsandboxed if you trust it`,
      )
  }
}

/**
 * Throws `BAD_INPUT` if a step from the state machine `current` to `next` would give a file the rights
 * of the nodes, which no file has had so far.
 */
export function refuseLeavingSandbox(current: string, next: string, { allowUnsandboxed }: SandboxChoice): void {
  if (allowUnsandboxed || !isUnsandboxedFile(next) || isUnsandboxedFile(current)) return
  throw new MusigError(
    'BAD_INPUT',
    `unlike the present state machine, the new one would run outside the sandbox, ${RISK}; if you trust its file, give --allow-unsandboxed`,
  )
}

function isUnsandboxedFile(name: string): boolean {
  return isMachineFile(name) && !sandboxOf(name)
}
