/** Builds a command's flags from a table of settings, and reads the settings from parsed flags. */
import { Flags, type Interfaces } from '@oclif/core'
import { unreachable } from '../../base/errors.js'
import type { FlagForm, SettingTable, SomeSettings } from '../../base/settings.js'
import { fileFlag, folderFlag } from './path-flags.js'
import { sinkFlag } from './transaction-sink-flag.js'

type Flag = Interfaces.Flag<unknown>
type FlagName<S> = S extends { flag: { name: infer Name extends string } } ? Name : never

/** Returns the flags of those settings that have one. */
export function flagsOf<T extends SettingTable>(table: T): Record<FlagName<T[keyof T]>, Flag> {
  const flags = Object.values(table).flatMap(({ flag, default: value }) =>
    flag ? [[flag.name, flagOf(flag, value)]] : [],
  )
  return Object.fromEntries(flags)
}

/** Returns the settings for which `flags`, which were built from this table, have a value. */
export function settingsFromFlags<T extends SettingTable>(table: T, flags: Record<string, unknown>): SomeSettings<T> {
  const entries = Object.entries(table).map(([name, { flag }]) => [name, flag && flags[flag.name]])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

function flagOf({ name: _, ...form }: FlagForm, defaultValue: unknown): unknown {
  const { type, ...options } = form
  switch (type) {
    case 'file':
      return fileFlag(options)
    case 'files':
      return fileFlag({ ...options, multiple: true, multipleNonGreedy: true })
    case 'folder':
      return folderFlag(options)
    case 'sinks':
      return sinkFlag.sink
    case 'text':
      return Flags.string(options)
    case 'integer':
      return Flags.integer({ ...options, ...(typeof defaultValue === 'number' && { default: defaultValue }) })
    case 'switch':
      return Flags.boolean(options)
    default:
      return unreachable(type)
  }
}
