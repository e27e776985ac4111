// alone
// time limit: 600 s
/**
 * Seven hosts in three regions, with random trees and with regional trees: a single transaction
 * takes as long as the simulator predicts for the same distances.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../../skip.js'
import { noHosts } from './hosts.js'
import { FarCluster, N } from './remote-cluster.js'

const TREES = ['random', 'regional'] as const

interface Measured {
  phasesMs: Record<string, number>
  errors: object
}

const reason = noHosts()
if (reason !== undefined) skipped(TREES.length, reason)
else
  for (const tree of TREES)
    test(`a single transaction takes about the predicted time with ${tree} trees`, async () => {
      const cluster = new FarCluster()
      try {
        await cluster.found(tree)
        const flags = [`--entries=${N}`, '--seconds=20', '--warm-up=2', '--clients=1']
        const { errors, phasesMs } = (await cluster.use('bench --cluster bank', ...flags)) as unknown as Measured
        assert.equal(errors, {})
        const ms = Object.values(phasesMs).reduce((sum, each) => sum + each, 0)
        const sim = `sim run -n ${N} --seed 1 --regions 3 --wide-area --delay 0-2 --tree ${tree}`
        const { load } = (await cluster.use(sim, `--load=${N}`, '--turns=20')) as { load: { batchesPerSecond: number } }
        // In the simulation, each signer always has one batch in flight.
        const foretoldMs = (1000 * N) / load.batchesPerSecond
        process.stdout.write(`${tree} trees: ${ms} ms, and ${foretoldMs} foretold\n`)
        // Seven processes on few cores add delay at each of the four hops.
        assert.ok(ms < 2 * foretoldMs + 200, `${ms} ms, and ${foretoldMs} foretold`)
      } finally {
        await cluster.end()
      }
    })

test.run()
