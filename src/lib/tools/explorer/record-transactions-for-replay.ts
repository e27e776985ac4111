/**
 * Records the latest transactions of a cluster from its nodes' reports, for replay on the Play
 * page.
 */
import type { ReportData } from '../../inspect/report/report-data.js'
import type { RecordedBatch, Recording } from '../../simulator/playground/recording-player.js'
import type { ClusterInspector } from './cluster-data-source.js'

/**
 * Converts the batches of a report into a recording. Omits batches whose details no node has kept.
 */
function recordingOf(
  cluster: string,
  { n, quorum }: Pick<Recording, 'n' | 'quorum'>,
  { transactions, batches }: Pick<ReportData, 'transactions' | 'batches'>,
): Recording {
  const recordCluster = batches.flatMap(({ batchId, pictures }): RecordedBatch[] => {
    if (typeof pictures === 'string') return []
    const [one, ...more] = transactions.filter(({ data }) => data.batchId === batchId)
    const payload = one?.content?.payload ?? ''
    return [
      {
        id: batchId,
        keys: one?.content?.deps ?? [],
        text: more.length === 0 ? payload : `${payload} (and ${more.length} more)`,
        why: one?.why.sentence ?? '',
        timeline: pictures.timeline,
        order: pictures.order,
      },
    ]
  })
  // Nodes list the newest batch first, but a recording starts with the oldest.
  return { cluster, n, quorum, batches: recordCluster.reverse() }
}

/**
 * Records the latest `count` transactions of a cluster. Throws `UNREACHABLE` if no node responds.
 */
export async function recordCluster(cluster: string, view: ClusterInspector, count: number): Promise<Recording> {
  const { latest, status } = await view.overview(count)
  return recordingOf(cluster, status, await view.explain(latest))
}
