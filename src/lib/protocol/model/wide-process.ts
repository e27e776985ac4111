/**
 * Defines the wide processes (spec/adr/0028-local-process-layout.md). Their signers have so many links
 * to each other that each handles them in groups, and takes the clocks of the others for its own.
 */

/** Two processes with 127 signers would open 8,000 files for their links alone. */
const MAX_SIGNERS_WITH_SOCKETS = 64

/**
 * Returns by what factor the signers of a process lengthen the pauses between their latency probes, and
 * between their periodic checks. At the usual pauses, 1,000 signers would send 4,000 probes a
 * second while a batch is undecided, and leave their process no time to decide it.
 */
export function backgroundSlowdown(signers: number): number {
  return Math.max(1, signers / MAX_SIGNERS_WITH_SOCKETS)
}

/** Whether so many local signers share one process by default, and whether that process is wide. */
export function isWide(signers: number): boolean {
  return signers > MAX_SIGNERS_WITH_SOCKETS
}
