/** Checks, before an audit begins, that the files which it is to write are new and can be created. */
import { accessSync, constants, lstatSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import type { HistoryOptions } from './history-verdict.js'

/** Throws `ALREADY_EXISTS` or `BAD_INPUT` unless the files can be created. */
export function checkOutputFiles({ exportFile, listFile }: Pick<HistoryOptions, 'exportFile' | 'listFile'>): void {
  if (exportFile !== undefined) requireNewFile(exportFile, 'an export needs a file name, such as state.jsonl')
  if (listFile !== undefined) requireNewFile(listFile, 'a list needs a file name, such as transactions.jsonl')
  if (exportFile !== undefined && listFile !== undefined && resolve(exportFile) === resolve(listFile))
    throw new MusigError('BAD_INPUT', `${listFile} cannot hold both the export and the list; give two files`)
}

function requireNewFile(file: string, withoutName: string): void {
  if (file === '-' || file === '' || file.endsWith('/')) throw new MusigError('BAD_INPUT', withoutName)
  try {
    if (!lstatSync(file, { throwIfNoEntry: false })) return accessSync(dirname(file), constants.W_OK)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot write ${file}: ${reasonOf(error)}`, { cause: error })
  }
  throw new MusigError('ALREADY_EXISTS', `${file} exists already; remove it, or give another file`)
}
