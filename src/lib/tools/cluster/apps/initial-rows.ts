/**
 * Turns the `issuers` and `rows` of initial values into the stored entries of an application that
 * was built with `musig-paxos/app` (building/tables.md, *Initial values*).
 */
import {
  accountsPrefix,
  ISSUER_FORM,
  issuerKey,
  LAYOUT_KEY,
  PUBLIC_KEY_FORM,
  SCOPED_PREFIX,
} from '../../../app/machine/keys.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { readMachineCode } from '../../../node/execution/machine-code.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import { expandReaders } from '../../../protocol/machines/initial-grants.js'
import { toStoredText } from '../../../protocol/machines/stored-values.js'
import { AppFile, type StartMachine } from './app-file.js'

interface ParsedValues {
  file: string
  json: unknown
}

/** Returns the values of any other state machine unchanged. Throws `BAD_INPUT`. */
export async function withAppEntries(
  values: ParsedValues,
  machine: string,
  machineFile: string | undefined,
  start?: StartMachine,
): Promise<ParsedValues> {
  if (machineFile === undefined || !isMapping(values.json) || values.json['format'] === 'musig-state') return values
  const app = await AppFile.open(await readMachineCode(machine, machineFile), start)
  if (!app) return values
  try {
    return { file: values.file, json: new InitialEntries(values.file, app).of(values.json) }
  } finally {
    app.close()
  }
}

class InitialEntries {
  readonly #entries = new Map<string, unknown>()

  constructor(
    private readonly file: string,
    private readonly app: AppFile,
  ) {}

  of({ issuers = {}, rows = {}, ...others }: Record<string, unknown>): Record<string, unknown> {
    for (const [key, value] of Object.entries(others).flatMap(expandReaders)) this.#addReserved(key, value)
    if (!isMapping(issuers)) this.#refuse('“issuers” must map each name to a key, as in “north: !publicKey north”')
    for (const [name, publicKey] of Object.entries(issuers)) this.#addIssuer(name, publicKey)
    if (!isMapping(rows)) this.#refuse('“rows” must map each table to a list of rows')
    for (const [table, list] of Object.entries(rows)) {
      if (!Array.isArray(list)) this.#refuse(`“rows.${excerpt(table)}” must be a list of rows`)
      for (const [i, row] of list.entries()) this.#addRow(table, row, `row ${i + 1} of the table “${excerpt(table)}”`)
    }
    return { ...Object.fromEntries(this.#entries), [LAYOUT_KEY]: this.app.layout }
  }

  /** The application could not read any other key, and a row under its key would lack its indexes. */
  #addReserved(key: string, value: unknown): void {
    if (!key.startsWith('musig:')) {
      const advice = key.startsWith(SCOPED_PREFIX) ? 'list the row below “rows”' : 'use “issuers” and “rows”'
      this.#refuse(`the application uses defineApp, so it cannot start with the key “${excerpt(key)}”; ${advice}`)
    }
    if (this.#entries.has(key)) this.#refuse(`the key “${excerpt(key)}” appears twice; leave one out`)
    this.#entries.set(key, value)
  }

  #addIssuer(name: string, publicKey: unknown): void {
    if (!ISSUER_FORM.test(name))
      this.#refuse(`an issuer’s name has 1 to 16 small letters, digits or “-”, unlike “${excerpt(name)}”`)
    if (typeof publicKey !== 'string' || !PUBLIC_KEY_FORM.test(publicKey))
      this.#refuse(`the issuer “${name}” needs a public key; write !publicKey NAME, or 64 lowercase hex digits`)
    const grants = this.#entries.get(GRANTS_PREFIX + publicKey) ?? []
    this.#entries.set(GRANTS_PREFIX + publicKey, [grants, `${accountsPrefix(name)}*`].flat())
    this.#entries.set(issuerKey(name), publicKey)
  }

  #addRow(table: string, row: unknown, place: string): void {
    if (!isMapping(row)) this.#refuse(`${place} must map fields to values`)
    let entries: [string, unknown][] | undefined
    try {
      entries = this.app.entriesOf(table, toStoredText(row), true)
    } catch (error) {
      this.#refuse(`${place} does not suit the application: ${reasonOf(error)}`)
    }
    if (!entries) this.#refuse(`the application has no table “${excerpt(table)}”`)
    for (const [key, value] of entries) {
      if (this.#entries.has(key)) this.#refuse(`${place} has the same key as an earlier one: “${key}”`)
      this.#entries.set(key, value)
    }
  }

  #refuse(problem: string): never {
    throw new MusigError('BAD_INPUT', `${this.file}: ${problem}`)
  }
}

function isMapping(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
