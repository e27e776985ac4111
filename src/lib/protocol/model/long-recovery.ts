/** Defines the long recoveries, in which the signers guard against Byzantine coordinators. */
import type { Manifest } from './manifest.js'

/**
 * Whether every signer has had a turn as the coordinator before this ballot (protocol/recovery.md,
 * *Long recoveries*). With a lock round, LOCK-11 makes the further rules unnecessary.
 */
export function isLongRecovery({ n, hasLockRound }: Manifest, ballot: number): boolean {
  return !hasLockRound && ballot > n
}
