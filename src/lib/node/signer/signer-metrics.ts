/** The figures of a signer that are read when its metrics are asked for. */
import { healthOf, type SignerSubject } from '../api/signer-status.js'
import type { Metrics } from '../process/metrics.js'
import type { PresentEpoch } from './present-epoch.js'

export function watchSigner(metrics: Metrics, subject: SignerSubject, epoch: PresentEpoch): void {
  metrics.watch({
    subject,
    gathered: () => epoch.driver.queueLength,
    links: () => epoch.transport.metrics,
    queuedBytes: () =>
      epoch.transport.connected().reduce((sum, signer) => sum + epoch.transport.queuedBytes(signer), 0),
  })
  metrics.gauge('musig_connected_signers', 'Signers with a live link to this one', () => subject.connected.size)
  metrics.gauge('musig_connected_peers', 'Peers with a link to this one', () => epoch.transport.peers)
  metrics.gauge('musig_ready', 'Whether this signer could commit now', () => Number(healthOf(subject) === 'ready'))
  metrics.gauge(
    'musig_undecided_batches',
    'Batches that arrived and are not committed',
    () => subject.journal.undecided.size,
  )
  metrics.gauge(
    'musig_waiting_transactions',
    'Transactions submitted here and not executed',
    () => subject.executor.waiting.submitted,
  )
}
