/**
 * Promise sets (protocol.md, *Recovery*): what is wrong with one by itself, and the value that it
 * forces. What takes the history is in `voting/values.ts`.
 */
import { countBits, overlaps } from '../../base/bitmap.js'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import type { Crypto } from '../../bls/backend.js'
import { signersOf } from '../../bls/multi-signature.js'
import { type PromiseSet, voteSetFault } from './certificate.js'
import { type Manifest, signaturesFault } from './manifest.js'
import { promiseDigest, valueDigest, voteDigest } from './statement.js'
import type { Value } from './tally.js'

/** What is wrong with the signatures of promises, if anything. */
export function promisesFault(
  crypto: Crypto,
  manifest: Manifest,
  batchId: Id,
  { ballot, statements, signature }: Pick<PromiseSet, 'statements' | 'signature'> & { ballot: number },
): string | undefined {
  const entries = statements.map((statement) => ({
    message: promiseDigest(manifest, batchId, ballot, statement),
    signers: statement.signers,
  }))
  return signaturesFault(crypto, manifest, { entries, signature })
}

/**
 * What is wrong with a promise set, if anything: its signatures, or votes and promises that do not
 * belong together.
 */
export function promiseSetFault(
  ctx: { manifest: Manifest; crypto: Crypto },
  batchId: Id,
  ballot: number,
  promises: PromiseSet,
): string | undefined {
  const { manifest, crypto } = ctx
  const voteFault = voteSetFault(crypto, manifest, batchId, promises.votes)
  if (voteFault !== undefined) return `votes: ${voteFault}`
  const promiseFault = promisesFault(crypto, manifest, batchId, { ...promises, ballot })
  if (promiseFault !== undefined) return `promises: ${promiseFault}`
  if (!equalBytes(signersOf(promises.votes), signersOf({ entries: promises.statements })))
    return 'not the same signers voted and promised'
  for (const { view, signers } of promises.votes.entries) {
    const digest = toHex(voteDigest(manifest, batchId, view))
    for (const statement of promises.statements) {
      if (statement.voteDigest !== digest && overlaps(statement.signers, signers))
        return 'a promise with another vote than its signer’s'
    }
  }
  return undefined
}

/**
 * Rule 1: a value that enough promises report as accepted may have been decided, so it must be
 * taken. `missing`: the set does not contain that value.
 */
export function forcedValue(
  { manifest }: { manifest: Manifest },
  promises: PromiseSet,
  m: number,
): Value | 'missing' | undefined {
  const { n, quorum, asyncByzantineBound, clusterId } = manifest
  const reports = new Map<Id, number>()
  for (const { accepted, signers } of promises.statements) {
    if (accepted) reports.set(accepted.valueDigest, (reports.get(accepted.valueDigest) ?? 0) + countBits(signers))
  }
  const needed = Math.max(1, m - (n - quorum) - asyncByzantineBound)
  const forced = [...reports].find(([, count]) => count >= needed)
  if (!forced) return undefined
  return promises.values.find((value) => valueDigest(clusterId, value) === forced[0]) ?? 'missing'
}
