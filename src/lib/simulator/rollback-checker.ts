/**
 * Checks the part of invariant A1 that the history cannot show. A rollback erases a fork, so a
 * signer that the synchrony guard counts as correct must not need one.
 */
import { longestMs, parseDelay } from './delay-distributions.js'
import type { Violation } from './history-of-simulated-run.js'
import type { Run, RunOptions } from './set-up-simulation.js'

/** Only a run that depends on the guard, and in which every message was timely, is checked. */
export function rollbackViolations(run: Run, options: RunOptions): Violation[] {
  const { world, manifest, byzantineSigners } = run
  if (byzantineSigners.size <= manifest.asyncByzantineBound || options.delayMs || !isTimely(run)) return []
  return world.rolledBackWithoutCrash
    .filter((host) => host < manifest.n && !byzantineSigners.has(host))
    .map((host) => ({ id: 'A1', text: `signer ${host} rolls back although it was never faulty` }))
}

function isTimely({ scenario, faults }: Run): boolean {
  const { delay, disk, signing, deltaMs, loss, reorder, regions, bandwidth, signMs, verifyMs, messageMs } = scenario
  if (reorder || regions > 1 || loss + bandwidth + signMs + verifyMs + messageMs > 0) return false
  if (faults.some(({ type }) => type !== 'crash' && type !== 'join' && type !== 'pause')) return false
  const pausesMs = faults.map((fault) => (fault.type === 'pause' ? fault.untilMs - fault.atMs : 0))
  const delaysMs = [delay, disk, signing].map((one) => longestMs(parseDelay(one)))
  return [...delaysMs, ...pausesMs].reduce((sum, ms) => sum + ms) < deltaMs
}
