/** Reads a path of the state machine together with a proof file of the keys that it reads. */
import { MusigError } from '../base/errors.js'
import { excerpt } from '../base/normalize-user-input.js'
import type { NodeRef } from '../node/client/client.js'
import type { ProofFile } from '../results/proof-file.js'
import { keyedBuiltIn } from '../state-machines/built-in-machines.js'
import { isKeyRange, readEntries } from '../state-machines/keyed-application.js'
import type { StoredEntry } from '../state-machines/keyed-state-machine.js'
import type { ClusterConnection } from './open-cluster-client.js'

/**
 * Returns a proof file, and the value that follows from it, which is undefined if the path has
 * none. A user's state machine is not run here, so its path must be a key. Throws `BAD_INPUT` if
 * the path reads no key or a range, and the errors of `Client.proveValues`.
 */
export async function proveQuery(
  { client, manifest, numbering }: ClusterConnection,
  path: string,
  from: NodeRef | undefined,
): Promise<{ file: ProofFile; value: unknown }> {
  const builtIn = keyedBuiltIn(manifest.machine)
  const keys = builtIn?.keysOf(path) ?? [path]
  if (isKeyRange(keys) || keys.length === 0)
    throw new MusigError(
      'BAD_INPUT',
      `cannot prove “${excerpt(path)}”, because a proof covers only named keys; give a path such as acct:NAME or doc:ID`,
    )
  const file = await client.proveValues(numbering.manifestOf(0), [...new Set(keys)], { from })
  const textOf = new Map(file.type === 'values' ? file.values.map(({ key, text }) => [key, text]) : [])
  const entries = keys.flatMap((key): StoredEntry[] => {
    const text = textOf.get(key)
    return typeof text === 'string' ? [[key, text]] : []
  })
  if (builtIn) return { file, value: readEntries(builtIn.startQuery(path, Date.now()), entries) }
  return { file, value: entries[0] && JSON.parse(entries[0][1]) }
}
