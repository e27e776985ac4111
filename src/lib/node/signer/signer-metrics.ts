/** Registers the signer's metrics whose values are read at each scrape. */

import type { RootUsage } from '../../protocol/core/shares/root-shares.js'
import { AGEING } from '../../protocol/diagnostics/ageing.js'
import { marginOf, spareSigners } from '../../protocol/diagnostics/quorum-margin.js'
import type { Pacing } from '../api/admission/pacing.js'
import { isOverdue, stallThresholdOf } from '../api/status/oldest-wait.js'
import { healthOf, type SignerStatusSource } from '../api/status/signer-status.js'
import type { Metrics } from '../process/metrics.js'
import type { Replica } from '../replica/replica.js'
import type { Voting } from '../replica/voting/voting.js'
import type { BackstopMonitor } from './backstop-monitor.js'
import type { FaultTracker } from './fault-tracker.js'
import type { SignerNetwork } from './signer-network.js'

interface Parts {
  replica: Replica<Voting>
  network: SignerNetwork
  faults: FaultTracker
  backstop: BackstopMonitor
}

function registerDisruptionMetrics(metrics: Metrics, role: Voting, monitor: BackstopMonitor): void {
  metrics.counter('musig_stalls_total', 'Stalls in which this signer was linked to a quorum', () => monitor.stalls)
  metrics.gaugeBySigner('musig_ignored', '1 for each signer that this one ignores', 'signer', () =>
    role.signer.backstop.ignored.map(({ signer }) => [signer, 1]),
  )
  metrics.gaugeBySigner('musig_suspect_batches', 'Overdue batches of each suspect in a stall', 'signer', () =>
    role.signer.backstop.suspects.map(({ signer, oldBatches }) => [signer, oldBatches]),
  )
  metrics.gauge(
    'musig_skipped_orders',
    'Signers that this one was told to ignore, but listens to because it needs them for a quorum',
    () => role.signer.backstop.skippedMutes.length,
  )
  const byRoot = (name: string, help: string, read: (usage: RootUsage) => number) =>
    metrics.gaugeBySigner(name, help, 'root', () => role.rootUsage.map((usage) => [usage.signer, read(usage)]))
  byRoot(
    'musig_root_work_seconds',
    'Execution time of a root signer’s batches, since the start',
    ({ workMs }) => workMs / 1000,
  )
  byRoot(
    'musig_root_stored_bytes',
    'Size of the retained records of a root signer’s batches',
    ({ storedBytes }) => storedBytes,
  )
  byRoot(
    'musig_root_hold_up_seconds',
    'Time for which others have waited for a root signer’s batches, since the start',
    ({ holdUpMs = 0 }) => holdUpMs / 1000,
  )
  byRoot(
    'musig_root_held_back',
    'Whether a root signer’s batches are held back for their cost (1) or not (0)',
    (usage) => Number(Boolean(usage.heldBackFor)),
  )
}

export function registerOverloadMetrics(metrics: Metrics, { submissions, searches }: Pacing): void {
  metrics.gauge(
    'musig_unaccepted_calls',
    'Transactions and key searches that wait for room at this signer, and can still be refused',
    () => submissions.line.waiting + searches.line.waiting,
  )
  metrics.counter(
    'musig_refused_calls_total',
    'Transactions and key searches that this signer has refused because they found no room in time',
    () => submissions.line.refused + searches.line.refused,
  )
}

/** One signer's view, which may be wrong. The alert therefore takes the median of all signers. */
function spareSignersOf(state: SignerStatusSource, faulty: readonly number[]): number {
  const { n, quorum, signers } = state.manifest
  if (n === quorum) return Number.NaN
  const states = signers.map((_, signer) => {
    const votes = state.connected.has(signer) && state.isVoting(signer)
    return [signer, signer === state.self ? healthOf(state) : votes ? 'ready' : 'down'] as const
  })
  const silent = (state.omissions?.report(performance.now()).missing ?? [])
    .filter(({ duty, hasResumed, ageMs }) => duty === 'answer' && !hasResumed && ageMs <= AGEING.usualMs)
    .map(({ signer }) => signer)
  return spareSigners(marginOf({ n, quorum, states, distrusted: [...faulty, ...silent] }))
}

export function registerSignerMetrics(
  metrics: Metrics,
  state: SignerStatusSource,
  { replica, network, faults, backstop }: Parts,
): void {
  registerDisruptionMetrics(metrics, replica.role, backstop)
  metrics.watch({
    state,
    queuedEffects: () => replica.epochs.driver.queueLength,
    links: () => network.transport.metrics,
    queuedBytes: () =>
      network.transport.connected().reduce((sum, signer) => sum + network.transport.queuedBytes(signer), 0),
  })
  metrics.gauge(
    'musig_connected_signers',
    'Other signers to which this node has a working link',
    () => state.connected.size,
  )
  metrics.gauge('musig_connected_peers', 'Peers with a link to this one', () => network.transport.peers)
  metrics.gauge('musig_ready', 'Whether this signer is ready to commit transactions (1) or not (0)', () =>
    Number(healthOf(state) === 'ready'),
  )
  metrics.gauge(
    'musig_oldest_wait_seconds',
    'How long the oldest unfinished work of this signer has waited',
    () => (state.oldestWait()?.waitedMs ?? 0) / 1000,
  )
  metrics.gauge('musig_overdue', 'Whether work has waited too long although this signer is ready (1) or not (0)', () =>
    Number(isOverdue(state.manifest, healthOf(state), state.oldestWait())),
  )
  metrics.gauge(
    'musig_stall_threshold_signers',
    'How many signers must have overdue work for the cluster to count as stalled',
    () => stallThresholdOf(state.manifest),
  )
  metrics.gauge(
    'musig_faulty_signers',
    'Current signers against which this signer has evidence',
    () => faults.faultySigners.length,
  )
  metrics.gauge(
    'musig_spare_signers',
    'How many more signers may fail, as this signer sees it, apart from those that are absent, provably faulty or do not answer it. The value is `NaN` if the quorum needs all signers',
    () => spareSignersOf(state, faults.faultySigners),
  )
  metrics.gauge(
    'musig_timer_overdue_seconds',
    'How long the next timer to fire has been due, or 0. It grows if timers become due faster than the cluster fires them, or if the application has no `onTimer`',
    () => replica.role.timers.overdueMs / 1000,
  )
  metrics.gauge(
    'musig_clock_skew_seconds',
    'How far this signer’s clock is ahead of cluster time. The value is negative if the clock is behind, and `NaN` on a node outside the signer set',
    () => (state.clock().skewMs[state.self] ?? Number.NaN) / 1000,
  )
  metrics.gauge(
    'musig_cluster_time_confirmed',
    'Whether a quorum of clocks has confirmed cluster time (1) or not (0)',
    () => Number(state.clock().confirmed),
  )
  metrics.gauge(
    'musig_undecided_batches',
    'Batches that the signer has received but not committed yet. The value stays near 0 while a quorum is available',
    () => state.journal.undecided.size,
  )
  metrics.gauge(
    'musig_waiting_transactions',
    'Transactions submitted to this signer that are not yet executed',
    () => state.executor.waiting.submitted,
  )
}
