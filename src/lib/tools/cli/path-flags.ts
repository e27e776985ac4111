/**
 * Flags and arguments with the path of a file or folder. Shells do not expand `~/` after `--flag=`,
 * in quotes and in variables, so it is expanded here.
 */
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { Args, Flags } from '@oclif/core'

/**
 * Expands `~` in a path. If the file exists only under another Unicode normalization of its name,
 * as is common on macOS disks and archives, returns that path.
 */
export function pathOf(typed: string): string {
  const path = typed === '~' || typed.startsWith('~/') ? homedir() + typed.slice(1) : typed
  const forms = [path, path.normalize('NFC'), path.normalize('NFD')]
  return new Set(forms).size === 1 ? path : (forms.find((form) => existsSync(form)) ?? path)
}

const parse = async (typed: string) => pathOf(typed)

export const fileFlag = Flags.custom<string>({ parse, helpValue: 'FILE' })
export const folderFlag = Flags.custom<string>({ parse, helpValue: 'DIR' })
export const fileArg = Args.custom<string>({ parse, ignoreStdin: true })
