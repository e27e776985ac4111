/** Reads a path of the state machine together with a proof file of the keys that it reads. */
import { MusigError } from '../../base/errors.js'
import { parseExactly } from '../../base/json-depth.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { NodeRef } from '../../client/client.js'
import { keyedBuiltIn } from '../../protocol/machines/built-in-machines.js'
import { defaultKeysOf } from '../../protocol/machines/default-keyed-queries.js'
import { isKeyRange, readEntries } from '../../protocol/machines/keyed-application.js'
import type { StoredEntry } from '../../protocol/machines/keyed-state-machine.js'
import type { ProofFile } from '../../protocol/results/proof-file.js'
import type { ClusterConnection } from './open-cluster-client.js'

interface ProvedQuery {
  file: ProofFile
  value: unknown
  /** Whether any of the proved keys has a stored value. */
  hasEntries: boolean
}

/**
 * Returns a proof file, and the value that follows from it, which is undefined if the path has
 * none. A user's state machine is not run here, so its path must be a key. Throws `BAD_INPUT` for
 * a listing or a custom query, and the errors of `Client.proveValues`.
 */
export async function proveQuery(
  connection: ClusterConnection,
  path: string,
  from: NodeRef | undefined,
): Promise<ProvedQuery> {
  const proved = await proveKeys(connection, path, from)
  if (proved.value !== undefined || proved.hasEntries) return proved
  // That no key is spelled like the path does not show that the path has no answer.
  if (isKeyRange(defaultKeysOf(path))) throw notAKey(path)
  try {
    await connection.client.query(path, { from, fresh: from === undefined })
  } catch (error) {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return proved
    throw error
  }
  // The path has an answer, so it is a key only if that key was written in the meantime.
  const again = await proveKeys(connection, path, from)
  if (!again.hasEntries) throw notAKey(path)
  return again
}

function notAKey(path: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `cannot prove “${excerpt(path)}”, because a proof covers only named keys, not listings or custom queries; give a key, such as acct:NAME or doc:ID, or leave out --proof`,
  )
}

async function proveKeys(
  { client, manifest, numbering }: ClusterConnection,
  path: string,
  from: NodeRef | undefined,
): Promise<ProvedQuery> {
  const builtIn = keyedBuiltIn(manifest.machine)
  const keys = builtIn?.keysOf(path) ?? [path]
  if (isKeyRange(keys) || keys.length === 0) throw notAKey(path)
  const file = await client.proveValues(numbering.manifestOf(0), [...new Set(keys)], { from })
  const textOf = new Map(file.type === 'values' ? file.values.map(({ key, text }) => [key, text]) : [])
  const entries = keys.flatMap((key): StoredEntry[] => {
    const text = textOf.get(key)
    return typeof text === 'string' ? [[key, text]] : []
  })
  const hasEntries = entries.length > 0
  if (builtIn) return { file, hasEntries, value: readEntries(builtIn.startQuery(path, Date.now()), entries) }
  return { file, hasEntries, value: entries[0] && parseExactly(entries[0][1]) }
}
