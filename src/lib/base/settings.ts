/** Tables of settings, and the types, codecs and defaults that derive from them. */
import type { Codec, Decoded } from './codec.js'

/** How a setting is given on the command line. */
export type FlagForm = {
  name: string
  /** Earlier names, which keep working. */
  aliases?: string[]
  description?: string
  helpGroup?: string
} & (
  | { type: 'file'; env?: string }
  | { type: 'files' | 'folder' | 'sinks' }
  | { type: 'text'; helpValue: string }
  | { type: 'integer'; helpValue: string; min: number; max: number }
  | { type: 'switch'; dependsOn?: string[]; exclusive?: string[] }
)

export interface Setting {
  /** The setting's format in JSON files. */
  codec: Codec<unknown>
  default?: unknown
  isRequired?: true
  flag?: FlagForm
}

export type SettingTable = Record<string, Setting>

type Having<T, P extends string> = { [K in keyof T as P extends keyof T[K] ? K : never]: T[K] }
type Lacking<T, P extends string> = Omit<T, keyof Having<T, P>>
type Codecs<T> = { [K in keyof T]: T[K] extends Setting ? T[K]['codec'] : never }
type Values<T> = { -readonly [K in keyof T]: Decoded<Codecs<T>[K]> }

/** Values for some settings of a table. */
export type SomeSettings<T> = { -readonly [K in keyof T]?: Values<T>[K] | undefined }
/** The values that a user gives, which include the required settings. */
export type GivenSettings<T> = Values<Having<T, 'isRequired'>> & SomeSettings<Lacking<T, 'isRequired'>>
/** The values after the defaults have been applied. */
export type Settings<T> = GivenSettings<T> & Values<Having<T, 'default'>>

/** Returns the part of a table whose entries have this property. */
export function having<T extends SettingTable, P extends string>(table: T, property: P): Having<T, P> {
  return Object.fromEntries(Object.entries(table).filter(([, setting]) => property in setting)) as Having<T, P>
}

/** Returns the part of a table whose entries do not have this property. */
export function lacking<T extends SettingTable, P extends string>(table: T, property: P): Lacking<T, P> {
  return Object.fromEntries(Object.entries(table).filter(([, setting]) => !(property in setting))) as Lacking<T, P>
}

export function codecsOf<T extends SettingTable>(table: T): Codecs<T> {
  return Object.fromEntries(Object.entries(table).map(([name, { codec }]) => [name, codec])) as Codecs<T>
}

/** Returns a table's settings from `given`, or their defaults. Unset settings are left out. */
export function settingsOf<T extends SettingTable>(table: T, given: NoInfer<GivenSettings<T>>): Settings<T> {
  const values: Record<string, unknown> = given
  const entries = Object.entries(table).map(([name, setting]) => [name, values[name] ?? setting.default])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined)) as Settings<T>
}
