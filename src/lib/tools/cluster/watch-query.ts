/** Watches a path of the state machine that reads one key. */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { ignoreFailure } from '../../client/connections/retry-policy.js'
import { answerOf, keyOfPath } from '../../client/reading/key-of-path.js'
import type { WatchOptions } from '../../client/watching/watch.js'
import type { WatchedValue } from '../../client/watching/watched-values.js'
import { keyedBuiltIn } from '../../protocol/machines/built-in-machines.js'
import type { ClusterConnection } from './open-cluster-client.js'

/**
 * Calls `onValue` with each answer to a path, and settles only with an error: `BAD_INPUT` for a
 * listing, a custom query or a refused token, or an error of `Client.watch`. A user's state machine
 * is not run here, so its path must be a key.
 */
export async function watchQuery(
  { client, manifest }: ClusterConnection,
  path: string,
  onValue: (answer: WatchedValue) => void,
  { from, warning, recovered }: WatchOptions,
): Promise<never> {
  const queries = keyedBuiltIn(manifest.machine) ? manifest.machine : 'default'
  const key = keyOfPath(queries, path)
  if (key === undefined) throw notAKey(path)
  // A custom query such as `lots` would otherwise pass for a key that never gets a value.
  const read = queries === 'default' ? await client.read(path, { from, fresh: true }).catch(ignoreFailure) : undefined
  let mayBeQuery = read !== undefined && !read.at
  return new Promise((_, reject) => {
    const deliver = (stored: WatchedValue) => {
      if (mayBeQuery && stored.text === null) return reject(notAKey(path))
      mayBeQuery = false
      onValue({ ...stored, value: answerOf(queries, path, stored.text, Date.now()) })
    }
    const warn = (problem: MusigError) => (problem.code === 'BAD_INPUT' ? reject(problem) : warning?.(problem))
    client.watch([key], deliver, { from, warning: warn, recovered }).catch(reject)
  })
}

function notAKey(path: string): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `cannot watch “${excerpt(path)}”, because --watch follows one key, not a listing or a custom query; give a key, such as acct:NAME or doc:ID, or use musig tx watch --prefix`,
  )
}
