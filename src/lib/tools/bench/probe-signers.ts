/** Finds the signers that are down before a benchmark, so that it does not wait for them. */
import { MusigError } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import type { Manifest } from '../../protocol/model/manifest.js'

/** A signer that does not respond within this time counts as down. */
const PROBE_TIMEOUT_MS = 5_000

export interface ProbedSigners {
  /** The manifest indexes of the signers that responded. */
  running: number[]
  /** The names of the others. */
  down: string[]
}

/** Asks every signer for its status. Throws the client's error if none responds. */
export async function probeSigners(client: Client, { signers }: Manifest): Promise<ProbedSigners> {
  const failures = await Promise.all(signers.map((_, from) => failureOf(client, from)))
  const running = [...signers.keys()].filter((signer) => !failures[signer])
  if (running.length === 0) throw failures[0]
  return { running, down: signers.filter((_, signer) => failures[signer]).map(({ name }) => name) }
}

async function failureOf(client: Client, from: number): Promise<MusigError | undefined> {
  try {
    await client.briefStatus({ from, timeoutMs: PROBE_TIMEOUT_MS })
    return undefined
  } catch (error) {
    if (error instanceof MusigError) return error
    throw error
  }
}
