/**
 * The query that tells a client at which versions the form of rows has changed
 * (reference/application-library.md, *Data versions*). Users may not read the layout, so the query has
 * only this part of it.
 */
import { type Layout, SCOPED_PREFIX, type Scope, storedKey } from './keys.js'

/** The first and the last `dataVersion` whose forms a program handles. */
export type VersionRange = readonly [oldest: number, newest: number]

export type DataForms = {
  dataVersion: number
  /** Each table or index with a version at which it was converted, renamed or removed. */
  changes: [name: string, version: number][]
  /** `changes` may lack what happened up to this version. */
  completeAfter: number
  /** Whether the path of a page can name a `dataVersion`. */
  hasVersionedPages: boolean
}

/** No key has a star, so an older bundle answers with an empty listing. */
const PATH_END = ':*forms*'

/** Every such path has the same answer. It begins like a list, so that the grant of that list covers it. */
export function formsPath(name: string, scope: Scope): string {
  return storedKey(name, [scope]) + PATH_END
}

export function isFormsPath(path: string): boolean {
  return path.startsWith(SCOPED_PREFIX) && path.endsWith(PATH_END)
}

/**
 * The code may have lost the migrations of earlier versions, and only the stored layout still names them.
 * A cluster without initial values has none.
 */
export function formsOf(running: Layout, stored: Layout | undefined, hasVersionedPages: boolean): DataForms {
  const { dataVersion } = running
  const changes: DataForms['changes'] = []
  for (const { table, version, to } of [...(stored?.migrations ?? []), ...(running.migrations ?? [])]) {
    changes.push([table, version])
    if (to !== undefined) changes.push([to, version])
  }
  return { dataVersion, changes, completeAfter: stored?.migrations ? 0 : dataVersion - 1, hasVersionedPages }
}

/** Returns the latest version at which a table or an index may have changed. An index copies its table's fields. */
function lastChangeOf({ changes, completeAfter }: DataForms, name: string): number {
  const [table] = name.split('.')
  const own = changes.filter(([changed]) => changed === name || changed === table)
  return Math.max(completeAfter, ...own.map(([, version]) => version))
}

/** Returns why a program does not know the form of a table or an index, or undefined if it does. */
export function explainChange(forms: DataForms, name: string, [, newest]: VersionRange): string | undefined {
  const changedAt = lastChangeOf(forms, name)
  if (changedAt <= newest) return undefined
  const change = changedAt === forms.completeAfter ? 'may have changed' : 'has changed'
  return `an upgrade to dataVersion ${changedAt} ${change} “${name}”, but this program was built for version ${newest}; reload the page, or update the program and its option dataVersion`
}

export function explainOlderData(oldest: number, dataVersion: number): string {
  return `this program was built for dataVersion ${oldest}, but the data still has version ${dataVersion}; wait for the upgrade, or name both versions if the program handles them`
}
