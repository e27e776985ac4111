/** Keeps an upgrade from repeating a migration, or from running old code on newer data. */
import { MusigError } from '../../../base/errors.js'
import { FIRST_DATA_VERSION, runsMigration } from '../../../node/execution/versions/data-version.js'
import type { DataFormat } from '../../../protocol/contract/machine-status.js'
import type { Report } from './probe-signers.js'

/** What a keyed file and its successor say about their data. */
export interface DataFormats {
  /** Undefined if no keyed file runs. */
  running: DataFormat | undefined
  next: DataFormat
}

/** If no signer reports its format, the running file may have a migration. */
export const UNKNOWN_FORMAT: DataFormat = { version: null, hasMigration: true }

/** Returns the format that most signers report, so that one of them cannot hide a problem. */
export function reportedFormat(reports: readonly Report[]): DataFormat | undefined {
  const formats = reports.flatMap(({ machine }) => machine?.data ?? [])
  const support = (one: DataFormat) =>
    formats.filter(({ version, hasMigration }) => version === one.version && hasMigration === one.hasMigration).length
  return formats.toSorted((a, b) => support(b) - support(a))[0]
}

/** Returns a warning about the upgrade to the version `name`, or undefined. Throws `BAD_INPUT`. */
export function checkDataVersion({ running, next }: DataFormats, name: string, file: string): string | undefined {
  if (!running) return undefined
  const [from, to] = [running.version ?? FIRST_DATA_VERSION, next.version ?? FIRST_DATA_VERSION]
  if (to < from)
    throw new MusigError(
      'BAD_INPUT',
      `the data has version ${from}, but ${file} has ${next.version === null ? 'no dataVersion' : `dataVersion ${to}`}; set dataVersion to ${from} if the file uses the present format, or to ${from + 1} with a migration`,
    )
  if (!runsMigration(running, next, name)) {
    if (to > from)
      return `${file} raises dataVersion from ${from} to ${to} without a function migrate, so all values stay as they are`
    if (next.hasMigration && !running.hasMigration)
      return `the new function migrate or migrateTimer will not run, because dataVersion stays ${to}; raise it to ${to + 1}`
    return undefined
  }
  if (next.version === from)
    throw new MusigError(
      'BAD_INPUT',
      `migrate would run although dataVersion stays ${to}, under the rules that this cluster has; remove migrate from ${file}`,
    )
  if (running.hasMigration && (running.version === null || next.version === null))
    return `migrate will run, and may repeat the migration of the running version: only a dataVersion in both files can tell. If migrate is unchanged, remove it or set dataVersion to ${from}`
  return to > from + 1 ? `dataVersion goes from ${from} to ${to}, so migrate gets values of version ${from}` : undefined
}
