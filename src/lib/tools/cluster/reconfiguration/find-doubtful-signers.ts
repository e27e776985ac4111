/**
 * Finds the signers that say that they vote, but on which a quorum must not depend. It rests on the
 * verdict of `musig inspect faults`, so that a reconfiguration knows what the status knows.
 */

import type { Crypto } from '../../../base/bls/backend.js'
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { provedIn } from '../../../inspect/faults/disruption.js'
import { FaultCollector } from '../../../inspect/faults/fault-collector.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { FaultReportCollector } from '../status/fault-reports.js'
import type { ClusterAccess } from './probe-signers.js'

/** Why a signer is in doubt: it is suspected of withholding its votes, or there is evidence against it. */
export type Doubt = 'withholding' | 'faulty'

/**
 * Returns the doubts by public key in hex. The accusations of the `leaving` signers do not count, so
 * that a signer cannot block its own eviction.
 */
export async function findDoubtfulSigners(
  { client, endpoints, crypto }: Pick<ClusterAccess, 'client' | 'endpoints'> & { crypto: Crypto },
  manifest: Manifest,
  leaving: readonly string[],
): Promise<Map<string, Doubt>> {
  const keys = manifest.signers.map(({ publicKey }) => toHex(publicKey))
  // A signer's number is its index in the client. The signers that the client does not know follow.
  const known = endpoints.map(({ publicKey }, index) => publicKey ?? `unknown ${index}`)
  const numbers = new Map([...known, ...keys.filter((key) => !known.includes(key))].map((key, number) => [key, number]))
  const nodes = new FaultReportCollector(client, endpoints.length, 0)
  const reports = await nodes.reports().catch((error: unknown) => {
    // The survey of the signers reports that none of them can be asked.
    if (error instanceof MusigError) return []
    throw error
  })
  // The indexes in a report from another epoch may belong to other signers.
  const current = reports.filter(
    ({ status }) => status === null || ('epoch' in status && status.epoch === manifest.epoch),
  )
  const distrusted = leaving.flatMap((key) => numbers.get(key) ?? [])
  const faults = await new FaultCollector(
    crypto,
    { manifest, numbers, distrusted },
    nodes.withReports(current),
  ).collect()
  const doubts = new Map<string, Doubt>()
  for (const [key, number] of numbers) {
    if (faults.withholding?.includes(number)) doubts.set(key, 'withholding')
    else if (provedIn(faults).includes(number)) doubts.set(key, 'faulty')
  }
  return doubts
}
