/** Says what to do about proven and suspected faults. */
import { signersArgument, signersText } from '../drawing/signer-numbers.js'
import type { FaultKind } from './observations.js'

/**
 * Returns the advice for proven faults. `at` holds the flags that select the cluster in the
 * suggested commands.
 */
export function provedAdvice(
  evidence: readonly { signers: readonly number[] }[],
  evicted: readonly number[],
  at: string,
): string {
  const keep = `Keep the proofs (musig inspect faults --export DIR${at}): anyone can verify them with musig verify evidence FILE and the manifest.`
  const voting = [...new Set(evidence.flatMap(({ signers }) => signers))].filter((signer) => !evicted.includes(signer))
  if (voting.length === 0) return `Every provably faulty signer has been evicted. ${keep}`
  const command = `musig cluster replace ${signersArgument(voting)}${at}`
  return `Replace ${signersText(voting)} (in a local cluster: ${command}). After an eviction alone, the cluster may tolerate fewer faults. If a signer’s operator did not cause the fault, its key is compromised. ${keep}`
}

/** The advice for each kind of suspicion. */
export const ADVICE: Readonly<Record<FaultKind, (at: string, signer: number) => string>> = {
  late: (at) =>
    `the signer is slow, overloaded or poorly connected: check musig cluster status${at}, its log and its links`,
  silent: (at, signer) =>
    `the signer is down, stopped or partitioned: run musig cluster status${at}, then musig cluster restart ${signer}${at}`,
  absent: (at) => `the signer is not participating: check its state (musig cluster status${at}) and its log`,
  omits: (at) =>
    `the signer drops messages, or its links lose them: check musig cluster status${at}, its log and its links, and replace it if that continues`,
  disk: () => 'a write to its store does not end, so it cannot vote: check the disk of its host',
  'two-processes': () => 'stop one of the two processes, and find out who else has the key',
  clock: (at) => `synchronize the clock of its host with NTP; musig cluster status${at} shows how far off it is`,
  outlier: (at) =>
    `clients reach the signer much earlier or later than the others, its clock is wrong, or it reports false times: check musig cluster status${at}, and compare its times with musig inspect order BATCH${at}`,
  slander: () => 'the signer makes false accusations, or its store is damaged: check its evidence folder',
  flood: () =>
    'the signer proposes more batches than its window allows, or transactions that it must reject: if enough signers report that, see “Shutting a signer out” in docs/operating/faults.md',
  'other-history': () =>
    'the signer reports a different history to peers than the other signers do: do not let peers rely on it alone',
  invalid: () =>
    'the signer may be broken or Byzantine: compare its version and manifest with the other signers’, read its log, and watch whether the fault continues',
}
