/**
 * The base class of all commands. It provides the flags `--json`, `--home` and `--no-color`, prints
 * results, warnings and errors, and maps each error to an exit code. A command extends this class,
 * parses its flags, calls one library function and prints.
 *
 * With `--json`, stdout has exactly one document: the result of `run()` with `schema: 1` at the
 * beginning, or `{schema: 1, error: {code, message}}`.
 */
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { Command, Errors, Flags } from '@oclif/core'
import { type ErrorCode, MusigError } from '../../base/errors.js'
import { rememberHome } from '../../base/home-flag-for-suggested-commands.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { jsonText, type Painted, paint, plain, type TextOptions, trimmed } from '../../base/sanitize-output.js'
import { becomeOwnerOf } from './become-owner.js'
import { carriageReturnIn, dashIn } from './detect-typographic-dashes.js'
import { folderFlag, pathOf } from './path-flags.js'
import { runSteps, type Step } from './progress-display.js'
import { type Cell, renderTable, type TableOptions } from './render-table.js'
import { fitted, printNote, printResult, printVerbatimNote, textOptions } from './terminal-output.js'
import { homePath, privateFolder } from './user-data-folder.js'
import { writeOutput } from './write-output-file.js'

/** The version of all JSON documents that commands print. */
export const JSON_SCHEMA = 1

/** The exit code after Ctrl-C or a kill, as in shells. */
const INTERRUPTED_EXIT = 130

/** The character that a decoder substitutes for invalid UTF-8. */
const REPLACEMENT_CHARACTER = '\u{fffd}'

/**
 * The flag of commands that work on one cluster, for their `flags`: `static override flags = {
 * ...clusterFlag, … }`.
 */
export const clusterFlag = {
  cluster: Flags.string({
    description: 'The cluster, by name.',
    env: 'MUSIG_CLUSTER',
    default: 'default',
    helpGroup: 'GLOBAL',
    helpValue: 'NAME',
  }),
}

/** An error for the caller: one line, an error code and an exit code. */
export interface Failure {
  code: ErrorCode
  message: string
  exitCode: number
}

/**
 * Converts any thrown value to a failure. Operating errors keep their code, wrong flags and
 * arguments become `BAD_INPUT`, and anything else is reported as an internal error.
 */
export function failureOf(error: unknown): Failure {
  // oclif's parser adds its own text to the errors that custom flags throw.
  if (error instanceof MusigError)
    return { code: error.code, message: usageMessage(error.message), exitCode: error.exitCode }
  const message = error instanceof Error ? error.message : String(error)
  // On a terminal the parser dims some of its lines.
  if (error instanceof Errors.CLIError)
    return { code: 'BAD_INPUT', message: usageMessage(stripVTControlCharacters(message)), exitCode: 2 }
  const internal = new MusigError('INTERNAL', message)
  return {
    code: 'INTERNAL',
    message: oneLine(`internal error: ${message} (DEBUG=musig* shows where)`),
    exitCode: internal.exitCode,
  }
}

/** Reduces a message of oclif's parser to one line, without headings and lists. */
function usageMessage(message: string): string {
  const bare = message
    .replace(/^The following errors? occurred:\s*/, '')
    .replace(/(?:^ *Missing required flag \S+\n?)+/gm, missingFlags)
    .replace(/^ *Parsing (--\S+)\s+Expected/gm, '$1: expected')
    .replace(/^ *Parsing (--\S+)\s+/gm, '$1: ')
    .replace(
      /^(Missing \d+ required args?):\n((?: *\S+.*\n)+)[\s\S]*/,
      (_, what: string, list: string) => `${what}: ${firstWords(list)} (see --help)`,
    )
    .replace(/See more help with --help$/, '(see --help)')
  return oneLine(bare)
}

/** Merges the parser's lines about individual missing flags into one line. */
function missingFlags(lines: string): string {
  const names = [...lines.matchAll(/flag (\S+)/g)].map(([, name]) => `--${name}`)
  return `Missing required flag${names.length > 1 ? 's' : ''} ${names.join(', ')}\n`
}

/** Extracts the argument names from a list in a parser message, without their descriptions. */
function firstWords(list: string): string {
  const names = list.split('\n').map((line) => /^ {0,3}(\S+)/.exec(line)?.[1])
  return names.filter((name) => name !== undefined && name !== 'See').join(', ')
}

/** One line of safe text, because quotes from files must not control the terminal. */
function oneLine(text: string): string {
  return plain(text.trim().replace(/\s*\n\s*/g, ' '))
}

/** Prints a warning on stderr, which does not end the command. */
export function printWarning(text: string): void {
  printNote(`Warning: ${oneLine(text)}`)
}

/** The base of all commands. */
export abstract class MusigCommand extends Command {
  static override enableJsonFlag = true

  static override baseFlags = {
    home: folderFlag({
      description: 'The folder that holds keys and clusters (default: the data folder of the user).',
      env: 'MUSIG_HOME',
      helpGroup: 'GLOBAL',
    }),
    'no-color': Flags.boolean({ description: 'Print without colours, like NO_COLOR.', helpGroup: 'GLOBAL' }),
  }

  override async init(): Promise<void> {
    await super.init()
    this.validateArguments()
    if (this.hasFlag('--no-color')) {
      process.env['NO_COLOR'] = '1'
      delete process.env['FORCE_COLOR']
    }
  }

  /** Prints a message as plain text, wrapped to the terminal. Colours need `draw`. */
  override log(message = ''): void {
    this.draw(() => fitted(message, process.stdout))
  }

  /** Prints one line of data, which is never wrapped, such as a stored value. */
  protected logVerbatim(line: string): void {
    this.draw(() => paint(line))
  }

  /** Prints the result of a drawing function, with the colours and width of stdout. */
  protected draw(drawing: (options: TextOptions) => Painted): void {
    if (!this.jsonEnabled()) printResult(trimmed(drawing(textOptions())))
  }

  /** Prints a message on stderr, for example about progress or a written file. */
  protected note(line: string): void {
    printNote(line)
  }

  /**
   * Writes a document to the file that a flag names, and says where it is. `-` prints it instead,
   * except with `--json`, where the command must add it to its result.
   */
  protected saveDocument(name: string, file: string | undefined, text: string): void {
    if (file === undefined || (file === '-' && this.jsonEnabled())) return
    writeOutput(file, text)
    if (file !== '-' && !this.jsonEnabled()) this.note(`The ${name} is in ${file}`)
  }

  /**
   * Returns the state folder, and creates it if it is missing. In another user's folder, root continues
   * as that user, so call this before you create any file. Throws `BAD_INPUT` if the folder is unusable.
   */
  protected home(flags: { home?: string | undefined }): string {
    const home = this.homePath(flags)
    becomeOwnerOf(join(home, 'clusters'))
    return privateFolder(home)
  }

  /** Returns the path of the state folder, for a command that also works without that folder. */
  protected homePath(flags: { home?: string | undefined }): string {
    rememberHome(flags.home === pathOf(process.env['MUSIG_HOME'] ?? '') ? undefined : flags.home)
    return homePath(flags.home, this.config.dataDir)
  }

  /** Prints a table, except with `--json`. */
  protected table(head: readonly string[], rows: readonly (readonly Cell[])[], options?: TableOptions): void {
    this.draw(() => renderTable(head, rows, options))
  }

  /** Runs the steps of long work and shows progress on stderr. */
  protected async steps(steps: readonly Step[]): Promise<void> {
    await runSteps(steps, { silent: this.jsonEnabled() })
  }

  /**
   * Records that a check failed. The command prints its result as usual and ends with exit code 1.
   */
  protected markCheckFailed(): void {
    process.exitCode = 1
  }

  /**
   * Runs work that Ctrl-C can end: the signal aborts, the work cleans up and rejects, and the
   * command exits with 130. A second Ctrl-C exits at once. A closed terminal (SIGHUP) or a closed
   * stdout (bin/run.js) also aborts.
   */
  protected async interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController()
    const stop = () => {
      if (controller.signal.aborted) process.exit(INTERRUPTED_EXIT)
      controller.abort()
    }
    // SIGHUP can arrive several times without any user action, so it never forces an immediate
    // exit.
    const leave = () => controller.abort()
    process.on('SIGINT', stop).on('SIGTERM', stop).on('SIGHUP', leave)
    try {
      return await work(controller.signal)
    } catch (error) {
      if (!controller.signal.aborted) throw error
      if (!(error instanceof MusigError) || error.definite) return this.stopped()
      // The action may have happened, so the user must be told before trying again.
      if (this.jsonEnabled()) this.logJson(this.toErrorJson(error))
      return this.stopped(undefined, failureOf(error).message)
    } finally {
      process.off('SIGINT', stop).off('SIGTERM', stop).off('SIGHUP', leave)
    }
  }

  /**
   * Ends an interrupted command. `result` is the partial result for `--json`, and `words` describes
   * what is known about the interrupted work.
   */
  protected stopped(result?: object, words?: string): never {
    if (result && this.jsonEnabled()) this.logJson(this.toSuccessJson(result))
    printNote(words === undefined ? 'Stopped.' : `Stopped: ${words}`)
    return this.exit(INTERRUPTED_EXIT)
  }

  /**
   * Prints one JSON object on its own line. Used by streaming commands, whose `run()` returns
   * nothing.
   */
  protected logJsonLine(document: object): void {
    printResult(jsonText({ schema: JSON_SCHEMA, ...document }))
  }

  override logJson(json: unknown): void {
    try {
      printResult(jsonText(json, 2))
    } catch (error) {
      // The document exceeds the longest possible string.
      if (!(error instanceof RangeError)) throw error
      const failure = new MusigError(
        'BAD_INPUT',
        'the result is larger than a JSON document can be (512 MB): ask for less, or leave out --json',
      )
      printResult(jsonText(this.toErrorJson(failure), 2))
      process.exitCode = failure.exitCode
    }
  }

  protected override toSuccessJson(result: unknown): unknown {
    return typeof result === 'object' && result !== null && !Array.isArray(result)
      ? { schema: JSON_SCHEMA, ...result }
      : { schema: JSON_SCHEMA, result }
  }

  protected override toErrorJson(error: unknown): unknown {
    const { code, message } = failureOf(error)
    const isUncertain = error instanceof MusigError && !error.definite
    const detail = error instanceof MusigError ? error.detail : undefined
    return {
      schema: JSON_SCHEMA,
      error: { code, ...(detail && { detail }), message, ...(isUncertain && { definite: false }) },
    }
  }

  /** Warnings go to stderr, even with `--json`. */
  override warn(input: Error | string): Error | string {
    printWarning(input instanceof Error ? input.message : input)
    return input
  }

  protected override async catch(thrown: Error): Promise<void> {
    if (thrown instanceof Errors.ExitError) throw thrown
    const error = this.wrongDash(thrown) ?? this.keysWithSpaces(thrown) ?? this.unknownFlag(thrown) ?? thrown
    const failure = failureOf(error)
    if (this.jsonEnabled()) this.logJson(this.toErrorJson(error))
    else printNote(`Error: ${failure.message}`)
    if (/(^|[\s,])(musig|\*)/.test(process.env['DEBUG'] ?? ''))
      for (const line of stackLines(error)) printVerbatimNote(line)
    this.exit(failure.exitCode)
  }

  /**
   * Returns a clearer error if the arguments were rejected because a flag begins with a typographic
   * dash instead of hyphens.
   */
  private wrongDash(error: Error): MusigError | undefined {
    if (!(error instanceof Errors.CLIError) || !error.message.startsWith('Unexpected argument')) return undefined
    const problem = dashIn(this.argv)
    return problem === undefined ? undefined : new MusigError('BAD_INPUT', problem, { cause: error })
  }

  /** Returns a clearer error if a rejected argument is one of several words after `--deps`. */
  private keysWithSpaces(error: Error): MusigError | undefined {
    if (!(error instanceof Errors.CLIError) || !error.message.startsWith('Unexpected argument')) return undefined
    const words = this.flagWords()
    const at = words.indexOf('--deps')
    const following = words.slice(at + 1, at + 3)
    if (at < 0 || following.length < 2 || following.some((word) => /^[-{]/.test(word))) return undefined
    const message = `${error.message.split('\n')[0]}; separate the keys of --deps with commas and no spaces`
    return new MusigError('BAD_INPUT', message, { cause: error })
  }

  /**
   * Returns a clearer error if the value of an unknown flag was parsed as an argument and rejected.
   */
  private unknownFlag(error: Error): MusigError | undefined {
    if (!(error instanceof MusigError) || error.code !== 'BAD_INPUT') return undefined
    const flags = Object.entries({ ...this.ctor.baseFlags, ...this.ctor.flags })
    const names = flags.flatMap(([name, flag]) => [
      name,
      ...(flag.aliases ?? []),
      ...(flag.type === 'boolean' && flag.allowNo ? [`no-${name}`] : []),
    ])
    const known = new Set(['json', ...names])
    const flag = this.flagWords().find((word) => /^--[a-z]/.test(word) && !known.has(word.slice(2).replace(/=.*/s, '')))
    return flag === undefined
      ? undefined
      : new MusigError('BAD_INPUT', `Nonexistent flag: ${flag} (see --help)`, { cause: error })
  }

  /**
   * Rejects arguments that are not valid UTF-8, because all invalid bytes decode to the same
   * character and two names could become equal. Also warns about a carriage return from a script
   * with Windows line endings.
   */
  private validateArguments(): void {
    const warning = carriageReturnIn(this.argv)
    if (warning !== undefined) printWarning(warning)
    const lost = this.argv.find((word) => word.includes(REPLACEMENT_CHARACTER))
    if (lost !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        `“${excerpt(lost, lost.indexOf(REPLACEMENT_CHARACTER))}” was not typed in UTF-8; set the terminal to UTF-8, or give the text in a file`,
      )
  }

  private hasFlag(flag: string): boolean {
    return this.flagWords().includes(flag)
  }

  /** The typed words before a `--`. */
  private flagWords(): string[] {
    const end = this.argv.indexOf('--')
    return end < 0 ? this.argv : this.argv.slice(0, end)
  }
}

function stackLines(error: Error): string[] {
  const { stack, cause } = error
  return `${stack ?? error}${cause instanceof Error ? `\nCaused by ${cause.stack}` : ''}`.split('\n')
}
