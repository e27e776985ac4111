/** Reads a key whose absence is no error. */
import { MusigError } from '../../base/errors.js'
import type { Client, QueryOptions } from '../../client/client.js'

export async function readIfPresent<Value>(
  client: Client,
  key: string,
  options?: QueryOptions,
): Promise<Value | undefined> {
  try {
    return (await client.query(key, options)) as Value
  } catch (error) {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
    throw error
  }
}
