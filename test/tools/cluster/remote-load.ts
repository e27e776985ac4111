/**
 * A load program for a separate host. It submits conflicting transfers to a remote cluster until
 * its stdin ends, and then compares its clients' observations with the state of every signer. It
 * prints the figures and the violated invariants as JSON.
 *
 * Usage: `node remote-load.mjs HOME CLUSTER LOAD`. Each LOAD number has its own accounts.
 */

import { checkHistory } from '../../../scripts/fault-tests/chaos/checker.js'
import { accusations, settled, statesOf } from '../../../scripts/fault-tests/chaos/collect.js'
import { figuresOf, Transfers } from '../../../scripts/fault-tests/chaos/transfers.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Client } from '../../../src/lib/client/client.js'
import { openBenchTarget } from '../../../src/lib/tools/bench/benchmark.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { freshSeed } from '../../fresh-seed.js'

const CLIENTS = 6
const PAUSE_MS = 50
const TIMEOUT_MS = 60_000
const SETTLE_MS = 120_000

const [, , home = '', name = '', load = ''] = process.argv
const client = new Client({ clusterFile: new ClusterFolder(home, name).file })
const { clusterId, n } = await client.manifest()
const seed = String(freshSeed())
const transfers = new Transfers({
  ...{ client, clusterId, n, prefix: `far-${load}-`, accounts: 6, conflicts: 0.3, doubles: 0.1 },
  ...{ timeoutMs: TIMEOUT_MS, random: new SeededRandom(`${seed}-${load}`) },
})
let isOver = false
process.stdin.resume().once('end', () => {
  isOver = true
})
await transfers.open()
const begun = performance.now()
await transfers.run(CLIENTS, PAUSE_MS, () => isOver)
client.close()

// The signers may have changed. Without verification, each response is the report of one signer.
const { addresses, token, manifest } = openBenchTarget(home, name)
const judge = new Client({ addresses, token, manifest, verify: false })
const rest = await settled(judge, n, SETTLE_MS)
const states = await statesOf(judge, n, transfers)
// The epoch that a lost store starts lets signers discard positions, but not batch ids (PRUNE-5).
const others = states.map((state) => {
  const places = new Map(state.places)
  for (const { txId, place } of transfers.seen) {
    const kept = places.get(txId)
    if (place && kept && kept.index < 0) places.set(txId, { ...kept, index: place.index, heights: place.heights })
  }
  return { ...state, places, transactions: places.size }
})
console.log(
  JSON.stringify({
    seed,
    ...figuresOf(transfers.seen, begun),
    violations: [
      ...checkHistory(transfers.seen, others),
      ...(await accusations(judge, n)),
      ...('ms' in rest ? [] : [rest]),
    ],
  }),
)
judge.close()
