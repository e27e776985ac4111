/**
 * Builds oclif flags from lists of settings that several commands share. The library defines the
 * settings, and this file defines how they are parsed.
 */
import { Flags, type Interfaces } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { parseProportion } from '../../base/fraction.js'

/**
 * A setting that a flag can set. `usual` is the default shown in the help; the flag itself has no
 * default value.
 */
export interface SettingFlag {
  flag: string
  /** An older name of the flag, which keeps working. */
  alias?: string
  kind: 'whole' | 'number' | 'share' | 'switch' | 'text' | 'choice'
  summary: string
  usual: unknown
  choices?: readonly string[]
  shortFlag?: 'n'
}

type Flag = Interfaces.Flag<unknown>

const number = Flags.custom<number>({
  parse: async (input) => {
    const value = Number(input)
    if (input.trim() === '' || !Number.isFinite(value) || value < 0)
      throw new MusigError('BAD_INPUT', `“${input}” is not a number ≥ 0`)
    return value
  },
})

/** A flag for a fraction from 0 to 1. */
export const shareFlag = Flags.custom<number>({ parse: async (typed) => parseProportion(typed) })

/** The flags of these settings, under their own heading in the help. */
export function settingFlags(settings: readonly SettingFlag[]): Record<string, Flag> {
  return Object.fromEntries(settings.map((setting) => [setting.flag, flagFor(setting)]))
}

function flagFor({ kind, summary, usual, choices, shortFlag, alias }: SettingFlag): Flag {
  const text = alias === undefined ? summary : `${summary} Alias: --${alias}.`
  const described = typeof usual === 'boolean' || usual === undefined ? text : `${text} [default: ${usual}]`
  const shared = {
    description: described,
    helpGroup: 'SETTINGS',
    ...(shortFlag ? { char: shortFlag } : {}),
    ...(alias ? { aliases: [alias] } : {}),
  }
  switch (kind) {
    case 'whole':
      return Flags.integer({ ...shared, min: 0, helpValue: 'N' }) as Flag
    case 'number':
      return number({ ...shared, helpValue: 'NUMBER' }) as Flag
    case 'share':
      return shareFlag({ ...shared, helpValue: 'SHARE' }) as Flag
    case 'switch':
      return Flags.boolean(shared) as Flag
    case 'choice':
      return Flags.string({ ...shared, options: [...(choices ?? [])] }) as Flag
    case 'text':
      return Flags.string({ ...shared, helpValue: 'TEXT' }) as Flag
  }
}
