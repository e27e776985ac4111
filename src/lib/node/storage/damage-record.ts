/**
 * Remembers that a store was damaged. A node repairs most damage by itself, but its disk may be
 * failing, so it warns until its operator removes this file (docs/operating/storage.md).
 */
import { join } from 'node:path'
import { shorten } from '../../base/bytes.js'
import { existsSync, readFileSync, statSync, writeFileSync } from '../../system/disk.js'

export const DAMAGE_FILE = 'damage.json'
const MAX_FILE_BYTES = 4096
const MAX_CHARACTERS = 96

export interface DamageRecord {
  /** How often the store has needed a repair. */
  count: number
  latest: string
  /** Until this is set, each start finds the same damage again, which must count only once. */
  isRepaired: boolean
}

/** Returns undefined if the store has no record of damage. */
export function readDamageRecord(folder: string): DamageRecord | undefined {
  const path = join(folder, DAMAGE_FILE)
  if (!existsSync(path)) return undefined
  try {
    const text = statSync(path).size <= MAX_FILE_BYTES ? readFileSync(path).toString() : ''
    const { count, latest, isRepaired } = JSON.parse(text) as DamageRecord
    if (Number.isSafeInteger(count) && count > 0 && typeof latest === 'string') return { count, latest, isRepaired }
  } catch {
    // The failing disk has reached this file too.
  }
  return { count: 1, latest: `${DAMAGE_FILE} is unreadable`, isRepaired: true }
}

export function recordDamage(folder: string, problem: string): void {
  const earlier = readDamageRecord(folder)
  if (earlier && !earlier.isRepaired) return
  // The text becomes the label of a metric, whose readers need not see paths or an application's keys.
  const text = problem.replaceAll(join(folder, '/'), '').replace(/".*"/s, '"…"')
  write(folder, { count: (earlier?.count ?? 0) + 1, latest: shorten(text, MAX_CHARACTERS), isRepaired: false })
}

export function recordRepair(folder: string): void {
  const record = readDamageRecord(folder)
  if (record && !record.isRepaired) write(folder, { ...record, isRepaired: true })
}

function write(folder: string, record: DamageRecord): void {
  try {
    writeFileSync(join(folder, DAMAGE_FILE), `${JSON.stringify(record)}\n`, { mode: 0o600 })
  } catch {
    // The repair matters more than its record, and the log names the damage too.
  }
}
