/** Words the errors with which an import is refused before it sends a new row. */
import { existsSync } from 'node:fs'
import { MusigError, shellWord } from '../../../base/errors.js'
import type { ImportRecord } from './import-record.js'

const AGAIN = 'to apply the whole input a second time, add --again'

export function describeImport({ name, startedAt }: Pick<ImportRecord, 'name' | 'startedAt'>): string {
  return `the import of ${name} that began at ${startedAt}`
}

export function repeatsImport(name: string, earlier: ImportRecord, applied: number, total: number): MusigError {
  const fresh = total - applied
  const counts = `${applied} of its ${total} rows ${applied === 1 ? 'was' : 'were'} already imported, and ${fresh === 0 ? 'none' : fresh} ${fresh > 1 ? 'are' : 'is'} new`
  const onlyNew = fresh === 0 ? 'to skip imported rows without an error' : 'to send only the new rows'
  return refusal(
    `${name} repeats ${describeImport(earlier)}, so nothing was sent: ${counts}${restAdvice(earlier)}; ${onlyNew}, add --only-new; ${AGAIN}`,
  )
}

export function repeatsInexactImport(
  name: string,
  earlier: Pick<ImportRecord, 'name' | 'startedAt' | 'rest'>,
): MusigError {
  return refusal(
    `${name} repeats ${describeImport(earlier)}, so nothing was sent; the record of that import does not tell exactly which rows were already imported, so --only-new cannot help${restAdvice(earlier)}; keep only the rows that are new or have failed, or to apply the whole input, add --again`,
  )
}

function restAdvice({ rest }: Pick<ImportRecord, 'rest'>): string {
  if (!rest || !existsSync(rest.path)) return ''
  const file = shellWord(rest.path)
  return `; submit those that remain of that import with --batch ${file} --rest ${file}`
}

export function differsOnlyInKeys(name: string, earlier: ImportRecord): MusigError {
  return refusal(
    `${name} has the payloads of ${describeImport(earlier)}, so nothing was sent; some of its rows differ only in their keys from one another or from imported rows, and the record does not tell which of them are new, so --only-new cannot help${restAdvice(earlier)}; keep only the rows that are new or have failed, and add --again`,
  )
}

export function hasUnknownRows(earlier: ImportRecord, lines: string, lookup: string, recordPath: string): MusigError {
  return refusal(
    `${describeImport(earlier)} has sent ${lines}, which expired, and the cluster cannot tell whether they took effect; read the values that they would have changed, or look up the first with “${lookup}”; then remove all rows that took effect from the input, ${startOver(earlier, recordPath)} to import the others`,
  )
}

export function resumesWithoutRest(earlier: ImportRecord): MusigError {
  return refusal(`${describeImport(earlier)} is unfinished; to resume it, repeat the command without --rest`)
}

export function isAlreadyAgain(earlier: ImportRecord, recordPath: string): MusigError {
  return refusal(
    `${describeImport(earlier)} with --again is unfinished, and the rows that it has sent have changed; to send the others, replace --again with --only-new; to apply the whole input once more, delete ${recordPath}`,
  )
}

export function hasOlderData(earlier: ImportRecord, now: number, unsent: string, recordPath: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `${describeImport(earlier)} was made for dataVersion ${earlier.dataVersion}, but the data now has version ${now}, so nothing was sent; keep only the rows that remain (${unsent}), convert any value whose form has changed, ${startOver(earlier, recordPath)}`,
  )
}

/** `--again` alone does not end an import that had this flag, because it would be there in a repeated command too. */
function startOver({ flag, isFinished, rest }: ImportRecord, recordPath: string): string {
  return `${flag === 'again' && !isFinished && !rest ? `delete ${recordPath}, ` : ''}and add --again`
}

function refusal(message: string): MusigError {
  return new MusigError('ALREADY_EXISTS', message)
}
