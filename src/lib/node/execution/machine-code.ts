/**
 * Reads the file of a custom state machine. The manifest names the file by its digest, so that all
 * nodes run the same code.
 */

import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { extname, resolve } from 'node:path'
import { MusigError, shellWord } from '../../base/errors.js'
import type { SandboxBudgets } from '../../protocol/machines/sandbox-budgets.js'
import { keyedName, parseMachineName, QUICKJS4_RULES } from '../../protocol/machines/state-machine-versions.js'
import { systemCode } from '../../system/private-files.js'
import { readLimited } from '../../system/size-limited-read.js'
import { readDeclaration } from './sandbox/declaration.js'

/** The code of a custom state machine, from which any number of threads can be started. */
export interface MachineCode {
  file: string
  /** The digest of the file, as in `sha256:HEX`. */
  digest: string
  /** The version of the rules under which the file runs. */
  version: number
  kind: 'module' | 'program'
  /** The text of a module. A program is run from its file, so its content is empty. */
  content: Uint8Array
  /** A rehearsal shifts the clock of a module, to find out whether its results depend on it. */
  clockShiftMs?: number
  /** Set for a module that runs in the sandbox. */
  sandbox?: SandboxBudgets
}

/** The maximum size of a state machine file, in bytes. */
const MAX_FILE_BYTES = 64 * 1024 * 1024
const MODULE_EXTENSIONS = new Set(['.js', '.mjs'])
/** File extensions that must first be converted to an ES module, with the advice for each. */
const UNSUPPORTED_EXTENSIONS: ReadonlyMap<string, string> = new Map([
  ...['.ts', '.mts', '.cts', '.tsx', '.jsx'].map(
    (extension) => [extension, 'is not JavaScript yet: build it, and pass the .js file'] as const,
  ),
  ['.cjs', 'is CommonJS; a state machine is an ES module (.js, .mjs) with a default export'],
])

/**
 * Returns the digest of a state machine file, as in `sha256:HEX`. The file must contain all of the
 * machine's code. Throws `NOT_FOUND` or `BAD_INPUT`.
 */
export async function machineFileName(file: string): Promise<string> {
  return nameOf(await read(file))
}

/**
 * Reads the file of the state machine that a manifest names. Throws `NOT_FOUND`, or `BAD_INPUT` if
 * the file has another digest or cannot be run.
 */
export async function readMachineCode(name: string, file: string): Promise<MachineCode> {
  const { machine: wanted, version: stated, sandbox: agreed } = parseMachineName(name)
  const content = await read(file)
  const digest = nameOf(content)
  if (digest !== wanted)
    throw new MusigError(
      'BAD_INPUT',
      `${file} is not the state machine of the manifest: its digest is ${digest}, not ${wanted}`,
    )
  const kind = await kindOf(file)
  const sandbox = kind === 'module' ? readDeclaration(content, file)?.budgets : undefined
  if (name !== digest && keyedName(digest, sandbox) !== keyedName(digest, agreed))
    throw new MusigError(
      'BAD_INPUT',
      `the manifest names ${name}, but ${file} ${sandbox ? `declares itself as ${keyedName(digest, sandbox)}` : 'is not a module that asks for the sandbox'}; create the manifest or the proposal again from the file`,
    )
  const version = sandbox && name === digest ? QUICKJS4_RULES : stated
  return kind === 'module'
    ? { file, digest, version, kind, content: new Uint8Array(content), ...(sandbox && { sandbox }) }
    : { file: resolve(file), digest, version, kind, content: new Uint8Array() }
}

async function read(file: string): Promise<Uint8Array> {
  try {
    const status = await stat(file)
    if (status.isDirectory()) throw new MusigError('BAD_INPUT', `${file} is a folder, not the file of a state machine`)
    if (status.size > MAX_FILE_BYTES)
      throw new MusigError(
        'BAD_INPUT',
        `${file} has ${status.size} bytes; the limit for a state machine file is ${MAX_FILE_BYTES}`,
      )
    return await readLimited(file, MAX_FILE_BYTES)
  } catch (error) {
    if (error instanceof MusigError) throw error
    // A pipe or a device has no size until it is read.
    if (systemCode(error) === 'EFBIG')
      throw new MusigError('BAD_INPUT', `the state machine ${file} is larger than ${MAX_FILE_BYTES} bytes`)
    const reason =
      systemCode(error) === 'ENOENT' ? 'does not exist' : `cannot be read (${systemCode(error) ?? 'unknown error'})`
    throw new MusigError('NOT_FOUND', `the state machine ${file} ${reason}`, { cause: error })
  }
}

function nameOf(content: Uint8Array): string {
  return `sha256:${createHash('sha256').update(content).digest('hex')}`
}

/**
 * Determines whether a file is an ES module or an executable. Throws `BAD_INPUT` if it is neither.
 */
async function kindOf(file: string): Promise<'module' | 'program'> {
  const extension = extname(file).toLowerCase()
  if (MODULE_EXTENSIONS.has(extension)) return 'module'
  const reason = UNSUPPORTED_EXTENSIONS.get(extension)
  if (reason !== undefined) throw new MusigError('BAD_INPUT', `${file} ${reason}`)
  try {
    await access(file, constants.X_OK)
    return 'program'
  } catch {
    throw new MusigError(
      'BAD_INPUT',
      `${file} is not a JavaScript module (.js, .mjs), so it must run as a subprocess, but it is not executable; run: chmod +x ${shellWord(file)}`,
    )
  }
}
