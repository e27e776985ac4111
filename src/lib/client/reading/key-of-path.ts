/**
 * Lets a client answer a query itself from the stored value of one key. `queries` says which code
 * gives paths their meaning: the name of a keyed built-in state machine, or `default` for a user's
 * keyed state machine without `keysOf` and `query`. With any other name, no path can be answered.
 */
import { keyedBuiltIn } from '../../protocol/machines/built-in-machines.js'
import { defaultKeysOf, startDefaultQuery } from '../../protocol/machines/default-keyed-queries.js'
import { isKeyRange, type KeyedApplication, readEntries } from '../../protocol/machines/keyed-application.js'
import { isDependencyKey } from '../../protocol/machines/stored-values.js'

type Queries = Pick<KeyedApplication, 'keysOf' | 'startQuery'>

const DEFAULT_QUERIES: Queries = { keysOf: defaultKeysOf, startQuery: startDefaultQuery }

function codeOf(queries: string): Queries | undefined {
  return queries === 'default' ? DEFAULT_QUERIES : keyedBuiltIn(queries)
}

/**
 * Returns the key that a path reads, if it reads exactly one. Proofs of several values would not
 * show that the values belong to one state.
 */
export function keyOfPath(queries: string, path: string): string | undefined {
  const reads = codeOf(queries)?.keysOf(path)
  return reads && !isKeyRange(reads) && reads.length === 1 && isDependencyKey(reads[0]) ? reads[0] : undefined
}

/**
 * Returns the answer to a path whose key has the stored value `text`, or undefined if the path has
 * no value. Documents that have expired at `timeMs` count as deleted; without it, none do.
 */
export function answerOf(queries: string, path: string, text: string | null, timeMs?: number): unknown {
  const [code, key] = [codeOf(queries), keyOfPath(queries, path)]
  if (!code || key === undefined) return undefined
  return readEntries(code.startQuery(path, timeMs), text === null ? [] : [[key, text]])
}

/** Whether the answer to a path depends on the time of the read. */
export function dependsOnTime(queries: string, path: string, text: string | null): boolean {
  const answerAt = (timeMs: number) => JSON.stringify(answerOf(queries, path, text, timeMs))
  return answerAt(0) !== answerAt(Number.MAX_SAFE_INTEGER)
}
