/**
 * The sealed fields of a table. A row records what the holds count for it. If that were derived again
 * like an index, new code could release a hold that another row needs.
 */

import { type CallState, runningCall } from '../call.js'
import { GROUP_FORM } from '../keys.js'
import type { Fields } from '../stored-form.js'
import { SHARING_FIELD, type Sharing } from './records.js'
import { isSealed, OWNER_FORM, originOf, ownerOf, type Reader, type Sealed } from './references.js'
import { listOf, type Placements, runningSealing, valuesOf } from './sealing.js'

export type ReadersOf = (row: Fields) => readonly Reader[]

type Recorded = { key: string; sharing: Sharing }

export class SealedFields {
  readonly #readers = new Map<string, ReadersOf>()

  constructor(private readonly table: string) {}

  declare(field: string, readersOf: ReadersOf): void {
    if (this.#readers.has(field))
      throw new TypeError(`the table “${this.table}” seals the field “${field}” twice; combine the readers`)
    this.#readers.set(field, readersOf)
  }

  /** Passes the row to `store` with its record. If that throws, the holds stay as they are. */
  write(key: string, stored: Fields | undefined, row: Fields | null, store: (row: Fields | null) => void): void {
    const old = takeRecord(key, stored) ?? {}
    const placements: Placements = row ? fromRowAlone(() => this.#placementsOf(row)) : new Map()
    const next = sharingIn(placements)
    const sealing = runningSealing()
    sealing.checkPermits(this.table, old, placements)
    store(row && withRecord(key, row, next))
    sealing.recordRow(old, next, placements)
  }

  /** Throws unless the holds count all references in this field of a stored row. */
  countedField(key: string, stored: Fields | undefined, field: string): unknown {
    const counted = takeRecord(key, stored) ?? {}
    const given = stored?.[field]
    if (this.#readers.has(field) && listOf(given).every((sealed) => isSealed(sealed) && counted[sealed])) return given
    throw new TypeError(`reshare needs a sealed field, unlike “${field}” in this row of the table “${this.table}”`)
  }

  sharingOf(row: Fields): Sharing {
    return sharingIn(this.#placementsOf(row))
  }

  #placementsOf(row: Fields): Placements {
    const placements: Placements = new Map()
    for (const [field, readersOf] of this.#readers) {
      const values = listOf(row[field])
      if (values.length === 0) continue
      const place = `the field “${field}” of the table “${this.table}”`
      const readers = readersOf(row)
      for (const reader of readers)
        if (typeof reader !== 'string' || (!OWNER_FORM.test(reader) && !GROUP_FORM.test(reader)))
          throw new TypeError(`a reader of ${place} must look like ann@north, @north or team/red, not “${reader}”`)
      for (const sealed of new Set(values)) {
        if (!isSealed(sealed)) throw new TypeError(`${place} is sealed, so it must have a reference or a list of them`)
        placements.set(sealed, [...(placements.get(sealed) ?? []), furtherReaders(sealed, readers)])
      }
    }
    return placements
  }
}

function sharingIn(placements: Placements): Sharing {
  const sharing: Sharing = {}
  for (const [sealed, fields] of placements)
    sharing[sealed] = fields.length === 1 ? (fields[0] as Reader[]) : furtherReaders(sealed, fields.flat())
  return sharing
}

/** Removes the record from a stored row, so that the application never sees it, and returns what it counts. */
export function takeRecord(key: string, stored: Fields | undefined): Sharing | undefined {
  const recorded = stored?.[SHARING_FIELD] as Recorded | null | undefined
  if (recorded === undefined) return undefined
  delete stored?.[SHARING_FIELD]
  // A file without sealed values can copy a record into another row, which no hold counts.
  return recorded?.key === key ? recorded.sharing : undefined
}

export function withRecord(key: string, row: Fields, sharing: Sharing): Fields {
  const copy = { ...row }
  if (valuesOf(sharing).length > 0) copy[SHARING_FIELD] = { key, sharing } satisfies Recorded
  else delete copy[SHARING_FIELD]
  return copy
}

/** A migration sees one entry at a time, so it cannot change the holds along with a row. */
export function checkSameSharing(key: string, counted: Sharing, next: Sharing): void {
  for (const sealed of valuesOf({ ...counted, ...next })) {
    const [before, after] = [counted[sealed], next[sealed]]
    if (before?.join() === after?.join()) continue
    const change = before ? (after ? 'change the readers of' : 'drop') : 'add'
    throw new TypeError(
      `only an operation can ${change} a sealed value, and this file would do so in the row “${key}”; keep the row’s sealed fields and their readers, or clear those fields in an operation first`,
    )
  }
}

function refuseOtherSource(): never {
  throw new TypeError(
    'the readers of a sealed field must depend on the row alone, and use no table, group or clock; copy what they need into the row',
  )
}

const NO_STATE = new Proxy({} as CallState, { get: refuseOtherSource })
const NO_CLOCK = new Proxy(Date, {
  apply: refuseOtherSource,
  construct: (RealDate, parts) => (parts.length === 0 ? refuseOtherSource() : Reflect.construct(RealDate, parts)),
  get: (RealDate, name) => (name === 'now' ? refuseOtherSource : Reflect.get(RealDate, name)),
})

/** A reader would otherwise keep its access when another row or the time changes, and every upgrade would fail. */
function fromRowAlone(derive: () => Placements): Placements {
  const call = runningCall()
  const [state, RealDate] = [call.state, Date]
  call.state = NO_STATE
  globalThis.Date = NO_CLOCK
  try {
    return derive()
  } finally {
    call.state = state
    globalThis.Date = RealDate
  }
}

function furtherReaders(sealed: Sealed, readers: readonly Reader[]): Reader[] {
  const [owner, company] = [ownerOf(sealed), `@${originOf(sealed)}`]
  return [...new Set(readers)].filter((reader) => reader !== owner && reader !== company).sort()
}
