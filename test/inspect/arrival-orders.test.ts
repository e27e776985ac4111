// runs in CI
/** An order diagram shows an honest signer only with the positions at which batches reached it. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { orderDataOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import type { OrderData } from '../../src/lib/inspect/batch/diagram-data.js'
import { layOutOrder, nearestBatches, positionDiagram } from '../../src/lib/inspect/order/order-layout.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { describeBatch, neighboursOf } from '../../src/lib/protocol/diagnostics/batch-description.js'
import { keysConflict } from '../../src/lib/protocol/model/dependency-keys.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { freshSeed } from '../fresh-seed.js'
import { isLongRun } from '../long-run.js'

const SEED = freshSeed()
const SEEDS = isLongRun ? 100 : 4

/** Returns the diagram data of every second batch that a signer knows, whole and cut to a screen. */
function diagramsAt({ journal }: Signer): OrderData[] {
  const known = (ids: readonly string[]) => ids.flatMap((id) => journal.get(id) ?? [])
  const ids = [...journal.logs.executed, ...journal.arrivals()]
  return known(ids.filter((_, i) => i % 2 === 0)).flatMap((batch) => {
    const group = neighboursOf(journal, batch)
    const described = known(group).map((one) => describeBatch(journal.manifest, journal, one, undefined, group))
    const data = { ...orderDataOf(described, journal.manifest), asked: { batchId: batch.batch.id } }
    return [data, nearestBatches(data, 4)]
  })
}

/** Simulates conflicts, and returns one honest signer's diagrams from the middle and the end. */
function run(round: number): { diagrams: OrderData[]; honest: History['signers'] } {
  const signers: Signer[] = []
  const early = new Map<number, OrderData[]>()
  let history: History | undefined
  const load = { txs: 12, windowMs: round % 2 === 0 ? 30 : 400, contention: 1, hotKeys: 1 + (round % 3) }
  const faults = { liars: round % 4 < 2 ? 1 : 0, lie: 'equivocate' } as const
  simulate(
    { ...DEFAULT_SCENARIO, ...load, ...faults, n: 7, seed: SEED + round, regions: 3 },
    {
      countBytes: false,
      make({ self, ...options }) {
        const signer = new Signer({ self, ...options })
        signers[self] = signer
        return {
          get wakeAt() {
            return signer.wakeAt
          },
          restore: (records) => signer.restore(records),
          step(event) {
            const effects = signer.step(event)
            if (self < 2 && !early.has(self) && signer.journal.logs.count >= 3) early.set(self, diagramsAt(signer))
            return effects
          },
        }
      },
      history(recorded) {
        history = recorded
      },
    },
  )
  const honest = history?.signers.filter(({ signer }) => !history?.byzantineSigners.has(signer)) ?? []
  const describer = honest[0]?.signer ?? -1
  const last = signers[describer]
  assert.ok(last)
  return { diagrams: [...(early.get(describer) ?? []), ...diagramsAt(last)], honest }
}

test('every drawn position is the true one, also where votes were not counted', () => {
  const seen = { exact: 0, grouped: 0, uncounted: 0, gaps: 0 }
  for (let round = 1; round <= SEEDS; round++) {
    const { diagrams, honest } = run(round)
    for (const data of diagrams) {
      const shape = layOutOrder(data)
      const { columns, ticks } = positionDiagram(shape, shape.columns ?? [])
      for (const { signer, arrivals } of honest) {
        const where = `seed ${SEED + round}, signer ${signer}, batch ${data.asked?.batchId}`
        const truth = arrivals.filter((id) => data.batches.some((batch) => batch.id === id))
        const points = columns[signer]?.points ?? []
        const voted = shape.lines.filter(({ batch }) => batch.views?.some(({ signers }) => signers.includes(signer)))
        for (const line of shape.lines) {
          const point = points.find((one) => one.line === line)
          const rivals = shape.lines.filter(
            (other) => other !== line && keysConflict(other.batch.keys ?? [], line.batch.keys ?? []),
          )
          // One vote is enough to place a batch that conflicts with all others.
          const isPlaced =
            voted.includes(line) && line.batch.status === 'executed' && rivals.length === shape.lines.length - 1
          if (!point) {
            assert.not.ok(isPlaced, where)
            seen.gaps++
            continue
          }
          const [drawn, position] = [Number(ticks[point.level]?.label), truth.indexOf(line.batch.id) + 1]
          const isGrouped = points.some((other) => other !== point && other.level === point.level)
          const last = isGrouped ? Number(/ to (\d+)$/.exec(point.tip)?.[1]) : drawn
          assert.ok(drawn <= position && position <= last, `${where}: ${point.tip}, but truly at ${position}`)
          assert.not.ok(isPlaced && isGrouped, where)
          seen[isGrouped ? 'grouped' : voted.includes(line) ? 'exact' : 'uncounted']++
        }
      }
    }
  }
  assert.ok(
    Object.values(seen).every((times) => times > 20),
    JSON.stringify(seen),
  )
})

test.run()
