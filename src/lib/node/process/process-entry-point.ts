/** The code that the bundled signer and peer entry points share: parsing flags and exiting. */
import { parseArgs } from 'node:util'
import { MusigError } from '../../base/errors.js'
import { plainLines } from '../../base/sanitize-output.js'
import { startLogRotation } from '../../system/log-rotation.js'
import { type ProcessOptions, parseLogLevel } from './process-lifecycle.js'

/**
 * Calls `run` and exits with the code that it returns. If `run` throws, prints the error and exits
 * with that error's code. `flag` is the flag that names the JSON configuration (`--pack FILE` or
 * `--peer FILE`). The other flags are `--log FILE` (the file to which stdout is redirected),
 * `--log-level` and `--bls`.
 */
export async function runEntry(
  flag: 'pack' | 'peer',
  run: (file: string, options: ProcessOptions) => Promise<number>,
): Promise<never> {
  try {
    // The files and folders of the store must be readable by their owner only.
    process.umask(0o077)
    const { [flag]: file, log, 'log-level': logLevel = 'info', bls } = parseFlags(flag)
    if (file === undefined) throw new MusigError('BAD_INPUT', `--${flag} is missing`)
    if (log !== undefined) startLogRotation(log)
    process.exit(await run(file, { logLevel: parseLogLevel(logLevel), bls }))
  } catch (error) {
    const known =
      error instanceof MusigError
        ? error
        : new MusigError('INTERNAL', error instanceof Error ? (error.stack ?? error.message) : String(error))
    process.stderr.write(`Error: ${plainLines(known.message)}\n`)
    process.exit(known.exitCode)
  }
}

/** Parses the command line. Throws `BAD_INPUT` on an unknown or malformed flag. */
function parseFlags(flag: string): Record<string, string | undefined> {
  try {
    return parseArgs({
      options: {
        [flag]: { type: 'string' },
        log: { type: 'string' },
        'log-level': { type: 'string' },
        bls: { type: 'string' },
      },
    }).values
  } catch (error) {
    throw new MusigError('BAD_INPUT', error instanceof Error ? error.message : String(error))
  }
}
