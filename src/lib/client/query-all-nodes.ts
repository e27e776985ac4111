/**
 * Sends the same request to several nodes concurrently. A node that does not respond is not an
 * error, but an invalid request is.
 */
import { MusigError } from '../base/errors.js'
import type { Manifest } from '../protocol/model/manifest.js'
import type { Client } from './client.js'
import { Unauthorized } from './connections/http-call.js'

/** A node that does not respond within this many milliseconds counts as unresponsive. */
export const RESPONSE_TIMEOUT_MS = 2000

/**
 * Returns each node's response: null if the node does not respond, and undefined if it does not
 * have the requested item or rejects the client's token. Throws `BAD_INPUT` if the request is
 * invalid.
 */
export function queryAll<M, T>(nodes: readonly M[], query: (node: M) => Promise<T>): Promise<(T | null | undefined)[]> {
  return Promise.all(
    nodes.map(async (node) => {
      try {
        return await query(node)
      } catch (error) {
        if (error instanceof Unauthorized) return undefined
        if (!(error instanceof MusigError) || error.code === 'BAD_INPUT') throw error
        return error.code === 'NOT_FOUND' ? undefined : null
      }
    }),
  )
}

/**
 * Translates a signer's index, which may differ in each epoch's manifest, to its permanent number
 * in the cluster, by which a client addresses it.
 */
export interface Numbering {
  /** Returns the manifest of an epoch, by default the latest one. */
  manifestOf(epoch?: number): Manifest
  /** Returns the cluster number of the signer that has this index in the manifest. */
  numberOf(manifest: Manifest, index: number): number
}

/**
 * Bundles a client with `everyone`, which queries all signers of a manifest concurrently and
 * returns their responses in the order of the manifest.
 */
export function signerQueries(client: Client, { manifestOf, numberOf }: Numbering) {
  return {
    manifestOf,
    numberOf,
    client,
    everyone: <T>(manifest: Manifest, query: (from: { from: number; timeoutMs: number }) => Promise<T>) =>
      queryAll(
        manifest.signers.map((_, index) => numberOf(manifest, index)),
        (from) => query({ from, timeoutMs: RESPONSE_TIMEOUT_MS }),
      ),
  }
}
