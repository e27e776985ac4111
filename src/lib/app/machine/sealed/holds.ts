/** Counts the rows of each sealed value, and tells the companies what to copy and what to destroy. */
import { invariant } from '../../../base/errors.js'
import { fail, read, write } from '../call.js'
import { type Account, issuerKey, issuerOf } from '../keys.js'
import {
  type Change,
  changesPrefix,
  type Hold,
  holdKey,
  ID_DIGITS,
  namedReaderKey,
  type OwnerRecord,
  ownerKey,
} from './records.js'
import { isCompany, type Owner, originOf, ownerOf, type Reader, type Sealed } from './references.js'

declare function sha256(text: string): { toHex(): string }

/** Each change of a hold rewrites its counts, which must fit the steps of a new project. */
const MAX_OTHERS = 200
/** The erasure of an account uses a key for each holder, and must leave keys for the application. */
const MAX_HOLDERS = 40

/** A row with these readers has gained a value, or with -1 has lost it. */
export type RowChange = { readers: readonly Reader[]; by: 1 | -1 }

type HoldChange = { rows: number; others: Map<string, number> }

export function hasTombstone(sealed: Sealed): boolean {
  return readHold(originOf(sealed), sealed)?.rows === 0
}

/** Takes all changes of a call together, because a value that moves between rows must get no tombstone. */
export function countRows(sealed: Sealed, changes: readonly RowChange[]): void {
  const byHolder = new Map<string, HoldChange>()
  const byAccount = new Map<Account, number>()
  for (const { readers, by } of changes) {
    const groups = readers.filter(isGroup)
    const named = readers.filter((reader) => !isGroup(reader)) as Owner[]
    const holders = new Set([originOf(sealed), ...named.map(issuerOf)])
    for (const holder of holders) {
      const change = byHolder.get(holder) ?? { rows: 0, others: new Map() }
      byHolder.set(holder, change)
      change.rows += by
      for (const group of groups) add(change.others, group, by)
      for (const other of holders) if (other !== holder) add(change.others, `@${other}`, by)
    }
    for (const reader of named) if (!isCompany(reader)) add(byAccount, reader, by)
  }
  for (const [holder, change] of byHolder) changeHold(holder, sealed, change)
  for (const [account, by] of byAccount) {
    if (by === 0) continue
    const key = namedReaderKey(issuerOf(account), idOf(`${sealed} ${account}`))
    const rows = (read<number>(key) ?? 0) + by
    write(key, rows > 0 ? rows : null)
  }
}

/** Writes the tombstone of a value that no row has ever had, so that no late commit can need it. */
export function abandon(holder: string, sealed: Sealed): void {
  if (readHold(holder, sealed)) return
  write(holdKey(holder, idOf(sealed)), { sealed, rows: 0, others: {}, version: 0 } satisfies Hold)
}

export function announceErasure(account: Account): void {
  const key = ownerKey(idOf(account))
  const holders = read<OwnerRecord>(key)?.holders ?? []
  write(key, { holders: [], isErased: true } satisfies OwnerRecord)
  for (const holder of [issuerOf(account), ...holders])
    write(changeKey(holder, issuerOf(account), account), { subject: account, version: 0 } satisfies Change)
}

function changeHold(holder: string, sealed: Sealed, change: HoldChange): void {
  const hold = readHold(holder, sealed) ?? { sealed, rows: 0, others: {}, version: 0 }
  const origin = originOf(sealed)
  const wasHeld = hold.rows > 0
  hold.rows += change.rows
  // Whichever of several simultaneous senders removes the last row then has the key that it needs.
  if (change.rows < 0) read(changeKey(holder, origin, sealed))
  // A timer's trial may see no hold, and a value can enter and leave a row within one call.
  if (!wasHeld && hold.rows <= 0) return
  // Such a hold would be no tombstone, so its value would never be destroyed.
  invariant(hold.rows >= 0, 'more rows have released a sealed value than had it')
  for (const [other, by] of change.others) {
    const rows = (hold.others[other] ?? 0) + by
    if (rows > 0) hold.others[other] = rows
    else delete hold.others[other]
  }
  if (Object.keys(hold.others).length > MAX_OTHERS)
    fail('TOO_MANY_READERS', `a sealed value can be shared with at most ${MAX_OTHERS} groups and companies at a time`)
  const needsCopy = !wasHeld && holder !== origin
  if (needsCopy) admitHolder(holder, ownerOf(sealed))
  if (!wasHeld || hold.rows === 0) hold.version++
  if (needsCopy || hold.rows === 0)
    write(changeKey(holder, origin, sealed), { subject: sealed, version: hold.version } satisfies Change)
  write(holdKey(holder, idOf(sealed)), hold)
}

function admitHolder(holder: string, owner: Owner): void {
  // An issuer that got this name later would otherwise receive the value.
  if (read(issuerKey(holder)) === undefined)
    fail('UNKNOWN_READER', `there is no issuer ${holder} to share a value with`)
  if (isCompany(owner)) return
  const key = ownerKey(idOf(owner))
  const record = read<OwnerRecord>(key) ?? { holders: [], isErased: false }
  if (record.isErased || record.holders.includes(holder)) return
  if (record.holders.push(holder) > MAX_HOLDERS)
    fail('TOO_MANY_READERS', `an account can share its values with at most ${MAX_HOLDERS} other companies`)
  write(key, record)
}

function readHold(holder: string, sealed: Sealed): Hold | undefined {
  const hold = read<Hold>(holdKey(holder, idOf(sealed)))
  if (hold && hold.sealed !== sealed) fail('INVALID_INPUT', 'another sealed value has the same id; seal it again')
  return hold
}

function changeKey(holder: string, origin: string, subject: string): string {
  return `${changesPrefix(holder)}${origin}:${idOf(subject)}`
}

const ids = new Map<string, string>()

function idOf(text: string): string {
  const id = ids.get(text) ?? sha256(text).toHex().slice(0, ID_DIGITS)
  ids.set(text, id)
  return id
}

function isGroup(reader: Reader): boolean {
  return reader.includes('/')
}

function add<Name>(counts: Map<Name, number>, name: Name, by: number): void {
  counts.set(name, (counts.get(name) ?? 0) + by)
}
