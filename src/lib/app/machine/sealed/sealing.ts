/** Decides which references an operation may store, and with which readers (building/sealed-values.md, *Sharing*). */
import { fail, read, runningCall } from '../call.js'
import { type Account, deviceKey, issuerKey, issuerOf, type Key } from '../keys.js'
import type { StoredDevice } from '../operations.js'
import { countRows, hasTombstone, type RowChange } from './holds.js'
import type { Sharing } from './records.js'
import { type Company, isCompany, isSealed, type Owner, ownerOf, type Reader, type Sealed } from './references.js'

/** The fields of a row that have a reference, or a list of them. */
export type SealedField<Row> = {
  [Field in keyof Row]-?: NonNullable<Row[Field]> extends Sealed | readonly Sealed[] ? Field : never
}[keyof Row] &
  string

/** For each value in a row, the further readers of each field that has it. */
export type Placements = Map<Sealed, Reader[][]>

/** What one call does with sealed values. */
class Sealing {
  /** How many of the next fields that are stored with each value may give it to a new row or reader. */
  readonly #permits = new Map<Sealed, number>()
  readonly #unplaced = new Set<Sealed>()
  readonly #reshared = new Set<Sealed>()
  readonly #changes = new Map<Sealed, RowChange[]>()

  permit(sealed: Sealed, fields: number): void {
    this.#permits.set(sealed, (this.#permits.get(sealed) ?? 0) + fields)
    this.#unplaced.add(sealed)
  }

  reshare(sealed: Sealed): void {
    this.permit(sealed, 1)
    this.#reshared.add(sealed)
  }

  /** A sender could otherwise get another's value into a field that names the sender as a reader. */
  checkPermits(table: string, old: Sharing, placements: Placements): void {
    for (const [sealed, fields] of placements) {
      const known = old[sealed]
      if (known && fields.flat().every((reader) => known.includes(reader))) continue
      // A field that changes nothing needs its permit too, or another field could take it.
      if (fields.length <= (this.#permits.get(sealed) ?? 0)) continue
      throw new TypeError(
        `a row of the table “${table}” ${known ? 'shows a sealed value to a new reader' : 'gains a sealed value'}; pass the sender’s own value through sealedBy, call reshare in the put for each field that has a stored one, or clear the field`,
      )
    }
  }

  recordRow(old: Sharing, next: Sharing, placements: Placements): void {
    for (const [sealed, fields] of placements) this.#place(sealed, fields.length)
    for (const sealed of valuesOf({ ...old, ...next })) {
      const [before, after] = [old[sealed], next[sealed]]
      if (before?.join() === after?.join()) continue
      const changes = this.#changes.get(sealed) ?? []
      this.#changes.set(sealed, changes)
      if (before) changes.push({ readers: before, by: -1 })
      if (after) changes.push({ readers: after, by: 1 })
    }
  }

  /** A field that changes nothing uses its permit too, or that would be left for a reference from the input. */
  #place(sealed: Sealed, fields: number): void {
    this.#unplaced.delete(sealed)
    this.#permits.set(sealed, Math.max(0, (this.#permits.get(sealed) ?? 0) - fields))
  }

  finish(): void {
    // No hold would count the row, so its value could be destroyed.
    if (this.#unplaced.size > 0)
      throw new TypeError(
        'a value from sealedBy or reshare has reached no sealed field; store it, and declare its field with the table’s method sealed',
      )
    refuseCopiesInInput(this.#reshared)
    for (const [sealed, changes] of this.#changes) countRows(sealed, changes)
    this.#changes.clear()
  }
}

/**
 * A permit cannot tell the result of `reshare` from the same reference in the input. If the operation
 * stored an unchecked field of its input first, that field would take the permit, and show the value
 * to readers whom the sender has chosen.
 */
function refuseCopiesInInput(reshared: ReadonlySet<Sealed>): void {
  const { payload } = runningCall()
  if (reshared.size === 0 || payload === undefined) return
  // Escapes would hide a reference, and so would capitals that a validator converts.
  const input = JSON.stringify(JSON.parse(new TextDecoder().decode(payload))).toLowerCase()
  for (const sealed of reshared)
    if (input.includes(sealed.toLowerCase()) && !isSender(ownerOf(sealed)))
      fail('NOT_OWNER', 'the input has the reference of a value that the operation reshares; name its row instead')
}

export function runningSealing(): Sealing {
  const call = runningCall()
  call.sealing ??= new Sealing()
  return call.sealing as Sealing
}

/**
 * Lets this operation store a reference from its input, or a list of them, and returns it. Fails with
 * `NOT_OWNER` unless `owner` has sealed the value and has also sent the operation, for which a company
 * uses its issuer's key. Fails with `ERASED` if the value has left its last row.
 *
 * @example
 * members.put({ ...member, contact: sealedBy(account, input.contact) })
 */
export function sealedBy<Given extends Sealed | readonly Sealed[] | null | undefined>(
  owner: Account | Company,
  given: Given,
): Given {
  if (!isSender(owner)) fail('NOT_OWNER', 'only its owner can send a sealed value')
  for (const sealed of listOf(given)) {
    if (!isSealed(sealed) || ownerOf(sealed) !== owner) fail('NOT_OWNER', `${owner} has not sealed this value`)
    // The servers destroy a value once it has a tombstone, so no row may ever need it again.
    if (hasTombstone(sealed)) fail('ERASED', 'this value has been erased; seal it again')
    runningSealing().permit(sealed, Number.POSITIVE_INFINITY)
  }
  return given
}

/**
 * Returns a sealed field of a stored row, and lets one field of the next `put` that has this value
 * give it to another row or to new readers. Check first that the sender may disclose it. The operation
 * fails with `NOT_OWNER` if its input has this reference too, unless the owner has sent it.
 *
 * @example
 * bookings.put({ ...booking, contact: reshare(members, [account], 'contact') })
 */
export function reshare<Row, K extends Key, Field extends SealedField<Row>>(
  table: { get(...key: K): Row | undefined },
  key: NoInfer<Readonly<K>>,
  field: Field,
): Row[Field] | undefined {
  const given = (table as unknown as { countedField(key: Key, field: string): unknown }).countedField(key, field)
  for (const sealed of new Set(listOf(given))) runningSealing().reshare(sealed as Sealed)
  return given as Row[Field] | undefined
}

export function listOf(field: unknown): readonly unknown[] {
  if (field === undefined || field === null) return []
  return Array.isArray(field) ? field : [field]
}

export function valuesOf(sharing: Sharing): Sealed[] {
  return Object.keys(sharing) as Sealed[]
}

function isSender(owner: Owner): boolean {
  const { sender } = runningCall()
  if (sender === undefined) throw new TypeError('a timer has no sender, so it cannot call sealedBy; use reshare')
  if (isCompany(owner)) return read(issuerKey(issuerOf(owner))) === sender
  const device = read<StoredDevice>(deviceKey(sender))
  return device?.account === owner && !device.isForgotten
}
