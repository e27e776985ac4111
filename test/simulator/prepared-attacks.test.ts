// runs in CI
/** Runs with the attacker that prepares. Each has a control that fails with a bug of release 0.5.0 in `bugs.ts`. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../src/lib/base/bytes.js'
import { AwaitedBatches } from '../../src/lib/protocol/core/sync/awaited-batches.js'
import { BatchFetcher } from '../../src/lib/protocol/core/sync/batch-fetcher.js'
import { type Scenario, USER_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulateGeneral } from '../simulation/core/core-cluster.js'
import type { Variation } from '../simulation/core/variation.js'
import { replaceProperties } from '../simulation/replicas/virtual-globals.js'

const FOUR_SIGNERS: Scenario = {
  ...USER_SCENARIO,
  ...{ n: 4, tolerance: '1/3', liars: 1, lie: 'mislead-peers', replaces: 2, txs: 0 },
  ...{ delay: '1', timeBoundMs: 10_000, retentionSeconds: 86_400 },
}
const SMALL_TABLES = { recoveryWindow: 4, mentionedBatches: 8, attestationQueries: 4, invalidBatches: 4 }
const PREPARED = {
  ...{ hasPreparer: true, isLive: true, isSynchronous: false, hasIndexes: true },
  timing: { hopTimeoutMs: 1000, recoveryTimeoutMs: 5000, reachBackMs: 20, syncIntervalMs: 3000 },
  ...{ maxDown: 0, dead: 0, faultsMs: 0, transactions: 0, crashes: 0, partitions: 0, contests: 0 },
  ...{ hasEndlessChain: false, hasReplays: false, step: undefined },
  moves: { hasMutations: false, cutShare: 0, hasFollowers: false, checksStores: false },
}

/** The seed chooses only what the settings leave open, such as the attacker's place and its moves. */
interface Run {
  attack: string
  variation: Variation
  treeBytes?: number
  /** The methods that the control replaces, by their prototype. */
  bug: [prototype: object, methods: object][]
}

const { request, requestNeeded } = BatchFetcher.prototype

function ignoringPendingFetches(method: typeof request): typeof request {
  return function (this: BatchFetcher, ids: readonly Id[], holders: readonly number[]) {
    const newIds = ids.filter((batchId) => !this.isFetching(batchId))
    method.call(this, newIds, holders)
  }
}

const RUNS: Run[] = [
  {
    attack: 'invented ids have flooded a signer that lacks the predecessor of a fence',
    variation: {
      ...PREPARED,
      scenario: { ...FOUR_SIGNERS, seed: 10_000_007_021, peers: 1, topology: 'star' },
      limits: { idsPerPage: 4, witnessedBatches: 2, halvesPerAnswer: 1, heldBytesPerSender: 16 * 1024 },
      thresholds: { ...SMALL_TABLES, batchesPerDigestUpdate: 1, earlierStates: 1, staleTimers: 4 },
    },
    treeBytes: 2000,
    bug: [
      [BatchFetcher.prototype, { requestNeeded: request }],
      [AwaitedBatches.prototype, { watch() {} }],
    ],
  },
  {
    attack: 'a batch was named long before it existed',
    variation: {
      ...PREPARED,
      scenario: { ...FOUR_SIGNERS, seed: 10_000_007_280, signing: '0-1', snapshotEvery: 8 },
      limits: { idsPerPage: 4, witnessedBatches: 2, heightsBack: 3, reachBackPerKey: 1, heldBytesPerSender: 1024 ** 2 },
      thresholds: { ...SMALL_TABLES, farBehind: 6 },
    },
    bug: [
      [
        BatchFetcher.prototype,
        { request: ignoringPendingFetches(request), requestNeeded: ignoringPendingFetches(requestNeeded) },
      ],
    ],
  },
]

for (const { attack, variation, treeBytes, bug } of RUNS) {
  const run = () => simulateGeneral(variation, { countBytes: false, treeBytes })

  test(`writes and a change of epoch finish although ${attack}`, () => {
    const { verdict, violations } = run()
    assert.equal([violations, verdict], [[], 'ok'])
  })

  test(`without its defence, the cluster is stuck after ${attack}`, () => {
    const restores = bug.map(([prototype, methods]) => replaceProperties(prototype, methods))
    try {
      assert.is(run().verdict, 'stuck')
    } finally {
      for (const restore of restores) restore()
    }
  })
}

test.run()
