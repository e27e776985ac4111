/**
 * Refuses a file that would write rows with sealed values without counting them in the holds. A deleted
 * row would keep its readers, and a sender could forge a row's record and later destroy another's value.
 */
import { collectionOf } from '../../../app/machine/keys.js'
import { type Hold, isHoldKey, REGISTER_OPERATION, SHARING_FIELD } from '../../../app/machine/sealed/records.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import type { MachineCode } from '../../../node/execution/machine-code.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { AppFile } from './app-file.js'

type Groups = AsyncIterable<readonly StoredEntry[]>

/** Passes on a state, and throws `BAD_INPUT` if a row has a sealed value although the code knows none. */
export async function* checkingSealedRows(code: MachineCode, groups: Groups): Groups {
  if (knowsSealedValues(code)) return yield* groups
  let row: string | undefined
  // A record alone could come from a sender's input, which must not block the upgrades of an older application.
  let isHeld = false
  for await (const group of groups) {
    row ??= group.find(hasRecord)?.[0]
    isHeld ||= group.some(([key, text]) => isHoldKey(key) && (JSON.parse(text) as Hold).rows > 0)
    if (row !== undefined && isHeld)
      throw new MusigError(
        'BAD_INPUT',
        `the row “${row}” has a sealed value, but ${code.file} knows no sealed values; bundle it with this version of musig-paxos/app and keep its sealed fields, or first clear those fields in all rows with operations`,
      )
    yield group
  }
}

/** Throws `BAD_INPUT` if a repair changes a row's sealed fields. In an upgrade, all rows are derived again anyway. */
export async function* checkingSealedFields(code: MachineCode, groups: Groups): Groups {
  const app = knowsSealedValues(code) ? await AppFile.open(code) : undefined
  if (!app) return yield* groups
  try {
    for await (const group of groups) {
      for (const row of group.filter(hasRecord)) checkRow(app, row)
      yield group
    }
  } finally {
    app.close()
  }
}

function checkRow(app: AppFile, [key, text]: StoredEntry): void {
  try {
    app.entriesOf(collectionOf(key) ?? '', text)
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `a repair must keep the sealed fields as they are (${reasonOf(cause)})`, {
      cause,
    })
  }
}

function knowsSealedValues(code: MachineCode): boolean {
  return !!code.sandbox && Buffer.from(code.content).includes(REGISTER_OPERATION)
}

function hasRecord([key, text]: StoredEntry): boolean {
  return text.includes(SHARING_FIELD) && JSON.parse(text)[SHARING_FIELD]?.key === key
}
