/**
 * Chooses the nodes that describe a batch in its views. A description is the word of one node, so
 * provably faulty signers are asked only if no other signer has the batch.
 */
import { MusigError } from '../../base/errors.js'
import type { NodeRef } from '../../client/client.js'
import { RESPONSE_TIMEOUT_MS, signerQueries } from '../../client/query-all-nodes.js'
import { countVotes } from '../../inspect/batch/build-diagram-data.js'
import type { BatchInEpoch } from '../../inspect/batch/fetch-diagrams.js'
import { numbersIn } from '../../inspect/drawing/signer-numbers.js'
import type { FaultsData } from '../../inspect/faults/merge-fault-reports.js'
import type { ReportSource } from '../../inspect/report/fetch-report.js'
import type { ClusterConnection } from '../cluster/open-cluster-client.js'

/** The most signers that are asked for the votes which the first one lacks. */
const MAX_ASKED_FOR_VOTES = 8

/** A source of batches. `describe` asks any signer, and `rootView` prefers the root signer. */
export interface ViewSource extends ReportSource {
  describe(id: string): Promise<BatchInEpoch>
}

/** Returns the source for the views of batches. With `from`, only that node describes them. */
export function batchSource(
  { client, numbering }: ClusterConnection,
  faults: FaultsData | undefined,
  from: NodeRef | undefined,
): ViewSource {
  const faulty = new Set(faults?.evidence.flatMap(({ signers }) => signers))
  const isUsable = (signer: number) =>
    from === undefined && !faulty.has(signer) && !faults?.silent.includes(`signer ${signer}`)
  const preferred = faulty.size === 0 ? [] : numbersIn(numbering, undefined)

  async function ask<T>(
    query: (options: { from?: NodeRef | undefined; timeoutMs?: number }) => Promise<T>,
    signers = preferred,
    otherwise = () => query({ from }),
  ): Promise<T> {
    for (const signer of signers.filter(isUsable)) {
      try {
        return await query({ from: signer, timeoutMs: RESPONSE_TIMEOUT_MS })
      } catch (error) {
        if (!(error instanceof MusigError) || error.code === 'INTERNAL') throw error
      }
    }
    return otherwise()
  }

  const rootOf = ({ epoch, initiator }: BatchInEpoch) => numbering.numberOf(numbering.manifestOf(epoch), initiator)
  /** Whether a description of a decided batch has every signature that led to the decision. */
  function isComplete(batch: BatchInEpoch): boolean {
    const { quorum, hasLockRound } = numbering.manifestOf(batch.epoch)
    const lacksLock = hasLockRound && batch.accepts !== null && !batch.endorsements
    return batch.status !== 'pending' && countVotes(batch) >= quorum && !lacksLock
  }

  /** Asks these signers in turn for a complete description of a decided batch. */
  function complete(batch: BatchInEpoch, signers: number[]): Promise<BatchInEpoch> {
    const query: Parameters<typeof ask<BatchInEpoch>>[0] = async (options) => {
      const other = await client.description(batch.batchId, options)
      if (other.batchId === batch.batchId && isComplete(other)) return other
      throw new MusigError('NOT_FOUND', 'this signer lacks the votes')
    }
    return ask(query, [...new Set(signers)].filter(isUsable).slice(0, MAX_ASKED_FOR_VOTES), async () => batch)
  }

  // A signer that learned of a decision only from its slow certificate lacks the votes. Those that
  // accepted have them.
  async function describe(id: string): Promise<BatchInEpoch> {
    const first = await ask((options) => client.description(id, options))
    if (first.status === 'pending' || isComplete(first)) return first
    const numbers = numbersIn(numbering, first.epoch)
    return complete(first, [rootOf(first), ...(first.accepts?.signers ?? []).flatMap((i) => numbers[i] ?? [])])
  }

  return {
    ...signerQueries(client, numbering),
    faults,
    client: {
      group: (id) => ask((options) => client.group(id, options)),
      certificate: (id) => ask((options) => client.certificate(id, options)),
      batch: (id, options) => client.batch(id, options),
      show: (id, options) => client.show(id, options),
      briefStatus: (options) => client.briefStatus(options),
      timeline: (id, options) => client.timeline(id, options),
    },
    describe,
    // The root signer knows the most about a batch, because it also saw late and invalid votes.
    async rootView(id) {
      const first = await describe(id)
      const root = rootOf(first)
      if (first.status !== 'pending') return complete(first, [root])
      return ask<BatchInEpoch>(
        (options) => client.description(first.batchId, options),
        [root],
        async () => (from === root ? first : withoutGuesses(first)),
      )
    },
  }
}

/** Before a batch is decided, a signer other than the root knows only the votes of its subtree. */
function withoutGuesses(batch: BatchInEpoch): BatchInEpoch {
  if (batch.status !== 'pending') return batch
  const nodes = batch.tree.nodes.map((node) =>
    node.state === 'silent' ? { ...node, state: 'unknown' as const } : node,
  )
  return { ...batch, tree: { ...batch.tree, nodes } }
}
