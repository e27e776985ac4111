/** Draws the diagram that explains an order, from one signer's state and with display names. */

import type { Id } from '../../base/bytes.js'
import { explainArrivals, ReportedBatch } from '../../inspect/arrivals/arrival-times.js'
import { drawArrivalLinesSvg } from '../../inspect/arrivals/arrival-times-svg.js'
import { orderDataOf } from '../../inspect/batch/build-diagram-data.js'
import type { OrderData } from '../../inspect/batch/diagram-data.js'
import { orderSentences } from '../../inspect/order/order-explanations.js'
import { layOutOrder } from '../../inspect/order/order-layout.js'
import { drawOrderSvg } from '../../inspect/order/order-svg.js'
import { describeBatch, neighboursOf } from '../../protocol/diagnostics/batch-description.js'
import { type Batch, encodedReportsOf } from '../../protocol/model/transaction.js'
import type { Session } from './interactive-session.js'
import { toneOf } from './message-styles.js'

/**
 * Draws a batch and its conflicting batches from the state of an honest signer that has committed
 * the batch, or with fair order the arrival times. Returns undefined if there is no such signer.
 */
export function drawOrderDiagram(session: Session, batchId: Id): string | undefined {
  const { run, watcher } = session
  const signer = [...session.signers].find(
    ([index, { journal }]) => !session.byzantineSigners.has(index) && journal.get(batchId)?.committed !== undefined,
  )?.[1]
  const known = signer?.journal.get(batchId)
  if (!signer || !known) return undefined
  if (encodedReportsOf(known.batch)) return drawArrivals(session, known.batch)
  const { journal, components: parts } = signer
  const group = neighboursOf(journal, known)
  const described = group.flatMap((id) => {
    const groupBatch = journal.get(id)
    return groupBatch ? [describeBatch(journal.manifest, journal, groupBatch, parts.rounds.get(id), group)] : []
  })
  const data = renamed(orderDataOf(described, journal.manifest), (id) => watcher.names.batch(id))
  // The diagram colours its lines by position. Give them the colours of the rest of the page.
  const tones = layOutOrder(data).lines.map(({ batch }) => toneOf(batch.id))
  return drawOrderSvg({ ...data, asked: undefined, n: run.manifest.n }, orderSentences(data)).replace(
    /(?<=[" ]mp-[fs]-)line(\d)/g,
    (tone, line: string) => tones[Number(line)] ?? tone,
  )
}

/** Draws when each signer received the first three transactions of a batch with fair order. */
function drawArrivals({ run, watcher }: Session, batch: Batch): string {
  const manifest = run.world.recorder.manifests.get(batch.epoch) ?? run.manifest
  const reported = new ReportedBatch(run.crypto.ed25519, manifest, batch)
  const named = (index: number) => {
    const arrivals = reported.arrivalsOf(index)
    return { ...arrivals, txId: watcher.names.transaction(arrivals.txId) }
  }
  const { length } = batch.txIds
  const neighbourhood =
    length > 2
      ? { before: named(0), transaction: named(1), after: named(2) }
      : { before: null, transaction: named(0), after: length > 1 ? named(1) : null }
  const data = explainArrivals(manifest, neighbourhood)
  return drawArrivalLinesSvg(data, data.sentences)
}

function renamed(data: OrderData, nameOf: (id: string) => string): OrderData {
  const all = (ids: readonly string[]) => ids.map(nameOf)
  return {
    ...data,
    batches: data.batches.map((batch) => ({
      ...batch,
      id: nameOf(batch.id),
      predecessors: all(batch.predecessors),
      views: batch.views?.map((view) => ({ ...view, before: all(view.before) })),
    })),
    pairs: data.pairs.map((pair) => ({ ...pair, a: nameOf(pair.a), b: nameOf(pair.b) })),
    components: data.components.map(all),
    order: all(data.order),
    ranked: data.ranked?.map((rank) => ({ ...rank, winner: nameOf(rank.winner), loser: nameOf(rank.loser) })),
    arrivals: data.arrivals?.map(all),
    arrivalGroups: data.arrivalGroups?.map((groups) => groups.map(all)),
  }
}
