/** The text fields of the play page's settings, and the check of what the user has typed into them. */
import { MusigError } from '../../base/errors.js'
import type { Scenario } from '../scenario.js'

/** The maximum number of signers. With more, each would be too small to see. */
export const MAX_SIGNERS = 255

interface SettingsField {
  readonly name: keyof Scenario
  readonly label: string
  /** The least and the greatest whole number. A field without them holds text. */
  readonly range?: readonly [min: number, max: number]
}

export const SETTINGS_FIELDS: readonly SettingsField[] = [
  { name: 'n', label: 'Signers', range: [1, MAX_SIGNERS] },
  { name: 'seed', label: 'Seed', range: [0, 10 ** 15 - 1] },
  { name: 'txs', label: 'Random transactions', range: [0, 1_000_000] },
  { name: 'delay', label: 'Message delay (ms)' },
  { name: 'deltaMs', label: 'Guard Δ (ms, 0 is off)', range: [0, 86_400_000] },
  { name: 'tolerance', label: 'Tolerance' },
]

/** Throws `BAD_INPUT` with the label of a field, because the simulator's errors use names that the form lacks. */
export function readSettings(typed: Readonly<Record<string, string>>): Partial<Scenario> {
  return Object.fromEntries(SETTINGS_FIELDS.map((field) => [field.name, readField(field, typed[field.name] ?? '')]))
}

function readField({ label, range }: SettingsField, typed: string): string | number {
  const text = typed.trim()
  if (!range) return text
  if (/^\d+$/.test(text) && Number(text) >= range[0] && Number(text) <= range[1]) return Number(text)
  const [min, max] = range.map((bound) => bound.toLocaleString('en-US'))
  throw new MusigError('BAD_INPUT', `“${label}” must be a whole number from ${min} to ${max}, not “${text}”`)
}
