/**
 * Diagram data from simulator runs: batches that conflict on one key among many signers, as the
 * signers themselves describe them. Shared by the tests and by
 * `scripts/generators/sample-diagrams.ts`.
 */

import {
  type DescribedBatch,
  orderDataOf,
  signatureDataOf,
  treeDataOf,
} from '../../src/lib/inspect/batch/build-diagram-data.js'
import type { OrderData, SignatureData, TimelineData, TreeData } from '../../src/lib/inspect/batch/diagram-data.js'
import { buildTimeline, type TimelineReport } from '../../src/lib/inspect/timeline/build-timeline.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { describeBatch, neighboursOf } from '../../src/lib/protocol/diagnostics/batch-description.js'
import { BatchTimeline, phase3MsOf } from '../../src/lib/protocol/diagnostics/batch-timeline.js'
import type { Manifest } from '../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

/** All diagram data of one run. */
export interface SimulatedRun {
  readonly order: OrderData
  readonly tree: TreeData
  readonly signatures: SignatureData[]
  readonly timeline: TimelineData
}

/** One signer of a run and its recorded events, in simulated time. */
interface Noted {
  signer: Signer
  moments: BatchTimeline
  offsetMs: number
}

/**
 * Simulates `txs` transactions that conflict on one key. The diagrams show the middle batch of the
 * largest component. Throws if the run committed nothing.
 */
export function simulatedRun(n: number, txs: number, more: Partial<Scenario> = {}): SimulatedRun {
  const noted: Noted[] = []
  const manifest = run(n, txs, more, noted)
  const { journal } = noted[0]?.signer ?? {}
  const first = journal?.logs.executed
    .map((id) => journal.get(id))
    .find((known) => known?.committed?.certificate.type === 'slow')
  const known = first ?? journal?.get(journal.logs.executed[0] ?? '')
  if (!journal || !known) throw new Error('nothing was committed in this run')
  const { id, initiator } = known.batch
  const root = noted[initiator]
  if (!root) throw new Error(`there is no signer ${initiator}`)
  const group = neighboursOf(root.signer.journal, known, 40)
  const batches = group.flatMap((batchId): DescribedBatch[] => {
    const one = root.signer.journal.get(batchId)
    if (!one) return []
    const described = describeBatch(
      manifest,
      root.signer.journal,
      one,
      root.signer.components.rounds.get(batchId),
      group,
    )
    return [{ ...described, phase3Ms: phase3MsOf(noted[one.batch.initiator]?.moments.of(batchId)) }]
  })
  const described = describeBatch(manifest, root.signer.journal, known, root.signer.components.rounds.get(id))
  const told = noted.map(({ moments, offsetMs }): TimelineReport => {
    const times = moments.of(id)?.map((moment) => ({ ...moment, at: moment.at - offsetMs }))
    return { status: 'executed', moments: times ?? null }
  })
  const timeline = buildTimeline(manifest, id, initiator, told)
  const signatures = (['vote', 'accept'] as const).flatMap((phase) => {
    const data = signatureDataOf(described, phase, manifest)
    return data ? [{ ...data, valid: true }] : []
  })
  return {
    order: orderDataOf(batches, manifest),
    tree: treeDataOf(described, manifest, timeline),
    signatures,
    timeline,
  }
}

function run(n: number, txs: number, more: Partial<Scenario>, noted: Noted[]): Manifest {
  let manifest: Manifest | undefined
  const scenario = {
    ...DEFAULT_SCENARIO,
    n,
    txs,
    windowMs: 12,
    contention: 1,
    hotKeys: 1,
    seed: 3,
    regions: 3,
    regionMs: 20,
    ...more,
  }
  simulate(scenario, {
    countBytes: false,
    make: (options) => {
      const one: Noted = { signer: new Signer(options), moments: new BatchTimeline(), offsetMs: 0 }
      noted[options.self] = one
      manifest = options.manifest
      return {
        get wakeAt() {
          return one.signer.wakeAt
        },
        restore: (records) => one.signer.restore(records),
        step: (event) => {
          if (event.type === 'start') one.offsetMs = event.now
          const effects = one.signer.step(event)
          one.moments.recordStep(event, effects)
          return effects
        },
      }
    },
  })
  if (!manifest) throw new Error('a run without signers')
  return manifest
}
