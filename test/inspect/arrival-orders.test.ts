// runs in CI
/** An order diagram shows an honest signer only with arrival orders that the signer really saw. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { keysConflict } from '../../src/lib/core/model/dependency-keys.js'
import { Signer } from '../../src/lib/core/signer.js'
import { describeBatch, neighboursOf } from '../../src/lib/diagnostics/batch-description.js'
import { orderDataOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import type { OrderData } from '../../src/lib/inspect/batch/diagram-data.js'
import { layOutOrder, positionDiagram } from '../../src/lib/inspect/order/order-layout.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { isLongRun } from '../long-run.js'

const SEEDS = isLongRun ? 100 : 4

/** Returns the diagram data of every batch that a signer has executed. */
function diagramsAt({ journal }: Signer): OrderData[] {
  const known = (ids: readonly string[]) => ids.flatMap((id) => journal.get(id) ?? [])
  return known(journal.logs.executed).map((batch) => {
    const group = neighboursOf(journal, batch)
    const described = known(group).map((one) => describeBatch(journal.manifest, journal, one, undefined, group))
    return { ...orderDataOf(described, journal.manifest), asked: { batchId: batch.batch.id } }
  })
}

test('every drawn order is true, and the requested batch is ordered against all that conflict with it', () => {
  const pairs = { ordered: 0, unordered: 0 }
  for (let seed = 1; seed <= SEEDS; seed++) {
    const signers: Signer[] = []
    let history: History | undefined
    const load = { txs: 16, windowMs: seed % 2 === 0 ? 30 : 400, contention: 1, hotKeys: 2 + (seed % 3) }
    simulate(
      { ...DEFAULT_SCENARIO, ...load, n: 7, seed, regions: 3, liars: seed % 4 < 2 ? 1 : 0, lie: 'equivocate' },
      {
        countBytes: false,
        make(options) {
          const signer = new Signer(options)
          signers[options.self] = signer
          return signer
        },
        history(recorded) {
          history = recorded
        },
      },
    )
    const honest = history?.signers.filter(({ signer }) => !history?.byzantineSigners.has(signer)) ?? []
    const describer = signers[honest[seed % honest.length]?.signer ?? -1]
    assert.ok(describer)
    for (const data of diagramsAt(describer)) {
      const shape = layOutOrder(data)
      const { columns } = positionDiagram(shape, shape.columns ?? [])
      for (const { signer, arrivals } of honest) {
        const points = (columns[signer]?.points ?? []).map(({ line, level }) => {
          const { id = '', keys = [] } = shape.lines[line.line]?.batch ?? {}
          return { ...line, level, keys, arrivedAt: arrivals.indexOf(id) }
        })
        const where = `seed ${seed}, signer ${signer}, batch ${data.asked?.batchId}`
        for (const a of points)
          for (const b of points) {
            if (a.level < b.level) {
              assert.ok(a.arrivedAt >= 0 && a.arrivedAt < b.arrivedAt, where)
              pairs.ordered++
            } else if (a.level === b.level && a.line < b.line) {
              assert.not.ok((a.isRequested || b.isRequested) && keysConflict(a.keys, b.keys), where)
              pairs.unordered++
            }
          }
      }
    }
  }
  assert.ok(pairs.ordered > 1000 && pairs.unordered > 100, JSON.stringify(pairs))
  if (isLongRun) console.log(pairs)
})

test.run()
