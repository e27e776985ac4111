/**
 * Until an epoch has executed a batch, only a quorum of the previous signers is known to hold the
 * state (protocol/waiting.md, *After a change of the signers*).
 */
import { byzantineBoundOf, countWitnesses } from '../../model/witnesses.js'
import type { Journal } from './journal.js'

/**
 * Whether the epoch has raised the number of tolerated Byzantine signers, has executed nothing yet,
 * and these of its signers exceed the bound of the previous signer set.
 */
export function canVouchForHandover(journal: Journal, signers: readonly number[]): boolean {
  const { manifest, epochs, logs, epochStartPosition } = journal
  const previous = epochs.manifests.at(-2)
  if (!previous || byzantineBoundOf(previous) >= byzantineBoundOf(manifest)) return false
  const linkKeys = signers.flatMap((signer) => manifest.signers[signer]?.linkKey ?? [])
  return logs.count === epochStartPosition && countWitnesses(previous, linkKeys) > byzantineBoundOf(previous)
}
