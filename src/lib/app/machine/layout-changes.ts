/**
 * Finds the migrations that an upgrade would skip, and the tables that it would leave behind. A
 * migration sees one entry at a time, so a row cannot know which of them it has missed.
 */
import { type Layout, type Migration, TIMER_PREFIX } from './keys.js'

/** Returns why the stored data cannot be upgraded to a file with the layout `next`, or undefined. */
export function upgradeProblem(stored: Layout, next: Layout): string | undefined {
  const applied = appliedMigrations(stored, next)
  const newVersion = Math.max(next.dataVersion, stored.dataVersion + 1)
  for (const migration of next.migrations ?? []) {
    const { table, version } = migration
    if (stored.dataVersion < version && version < next.dataVersion)
      return `the data has version ${stored.dataVersion}, so ${describeCollection(table)} would miss its migration to version ${version}; upgrade to that version first`
    if (version <= stored.dataVersion && applied && !includes(applied, migration))
      return `the data has reached version ${version} without the migration that ${migration.type}s ${describeCollection(table)}, as happens when two branches use one number; give that migration and dataVersion the number ${newVersion}, or delete that migration if the rows already have its form`
  }
  const restarted = applied?.find(({ type, table }) => type !== 'convert' && next.eventLogs?.includes(table))
  if (restarted)
    return `the log “${restarted.table}” has a name that was dropped or renamed at version ${restarted.version}, so its readers could skip events; give the log another name`
  const removed = dueMigrations(stored, next).flatMap(({ type, table }) => (type === 'convert' ? [] : [table]))
  const lost = stored.tables?.find((table) => next.tables?.includes(table) === false && !removed.includes(table))
  return lost && explainLostTable(lost, newVersion)
}

export function describeCollection(name: string): string {
  return name.startsWith(TIMER_PREFIX) ? `the timer “${name.slice(TIMER_PREFIX.length)}”` : `the table “${name}”`
}

/** Returns the conversions that run at the upgrade to a file's own version. */
export function dueConversions({ dataVersion, migrations = [] }: Layout): Migration[] {
  return migrations.filter(({ type, version }) => type === 'convert' && version === dataVersion)
}

/**
 * Returns why a file cannot replace the running one of the same version, or undefined. Where the record of
 * migrations is missing or out of reach, only the code shows which tables the latest version has changed.
 */
export function explainDeletedMigration(running: Layout, next: Layout): string | undefined {
  const deleted = dueConversions(running).find((one) => !includes(dueConversions(next), one))
  if (!deleted) return undefined
  const { table, version } = deleted
  return `${describeCollection(table)} has lost its migration to version ${version}, which keeps outdated programs from using its old form; restore it, or raise dataVersion to ${version + 1}`
}

export function explainLostTable(table: string, version: number): string {
  return `the application no longer defines the table “${table}”; with dataVersion ${version}, add .renamedFrom(${version}, '${table}') to its successor, or dropped: { ${table}: ${version} } to defineApp, which deletes its rows; to leave them as they are, define the table again`
}

/** Keeps the record of a migration that the code no longer has, because a merge may bring it back. */
export function layoutAfterUpgrade(stored: Layout, next: Layout): Layout {
  const applied = appliedMigrations(stored, next) ?? []
  const added = (next.migrations ?? []).filter((one) => !includes(applied, one))
  return { ...next, migrations: [...applied, ...added, ...narrowedIndexes(stored, next)] }
}

/** An index loses fields without a migration, and a reader that starts later could not find that out. */
function narrowedIndexes(stored: Layout, next: Layout): Migration[] {
  return Object.entries(stored.indexes)
    .filter(([name, fields]) => fields.some((field) => !next.indexes[name]?.includes(field)))
    .map(([name]) => ({ type: 'convert', table: name, version: next.dataVersion }))
}

function dueMigrations(stored: Layout, { migrations = [] }: Layout): Migration[] {
  return migrations.filter(({ version }) => version > stored.dataVersion)
}

/** A table takes its conversions along to its new name. */
function appliedMigrations(stored: Layout, next: Layout): Migration[] | undefined {
  const due = dueMigrations(stored, next)
  return stored.migrations?.map((applied) => {
    const newName = due.find(({ type, table }) => type === 'rename' && table === applied.table)?.to
    return applied.type === 'convert' && newName ? { ...applied, table: newName } : applied
  })
}

function includes(migrations: readonly Migration[], { type, table, version }: Migration): boolean {
  return migrations.some((other) => other.type === type && other.table === table && other.version === version)
}
