// time limit: 600 s
/** A batch that waits for recovery must not delay transactions that share no key with it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import type { Effect } from '../../src/lib/protocol/core/events-and-effects.js'
import { type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, startRun } from '../../src/lib/simulator/set-up-simulation.js'

const [STALLED_ROOT, BUSY_ROOT] = [0, 1]
const [STALLED_KEYS, ALL_KEYS] = [100, 1000]
const [STALL_AT_MS, LOAD_UNTIL_MS, END_MS] = [500, 3_000, 20_000]
/** Far more than a batch takes, and less than the recovery timeout. All times are virtual. */
const DELAYED_MS = 1_000

/** The stalled root ignores the votes on its batches, so only a recovery ballot decides them. */
const ignoreVotes: NonNullable<RunOptions['wrap']> = (signer, index) => {
  if (index !== STALLED_ROOT) return signer
  const step = signer.step.bind(signer)
  signer.step = (event) => {
    const isVote = event.type === 'message' && event.message.type === 'vote'
    const root = event.type === 'message' && 'batchId' in event.message && signer.journal?.get(event.message.batchId)
    return isVote && root && root.batch.initiator === STALLED_ROOT ? [] : step(event)
  }
  return signer
}

/** Returns the key and the latency of each transaction that was submitted after the stall began. */
function runBesideStalledBatch(seed: number): { key: number; latencyMs: number }[] {
  const submitted = new Map<string, { key: number; at: number; latencyMs: number }>()
  const onEffect = (host: number, effect: Effect) => {
    if (host !== BUSY_ROOT || effect.type !== 'execute') return
    for (const txId of effect.executed.batch.txIds) {
      const known = submitted.get(txId)
      if (known) known.latencyMs = world.timeline.now - known.at
    }
  }
  const scenario = { ...DEFAULT_SCENARIO, n: 7, seed, txs: 0, delay: '5-15', deltaMs: 50 }
  const { world, manifest } = startRun(scenario, {
    countBytes: false,
    wrap: ignoreVotes,
    // An early ballot would end the stall before it could delay anything.
    rules: { shortWaits: false },
    viewer: { sent() {}, onEffect },
  })
  let requestId = 1_000_000
  const submit = (root: number, keys: number[]) => {
    const requests = keys.map((key) => {
      const nonce = new Uint8Array(16)
      new DataView(nonce.buffer).setUint32(0, ++requestId)
      const unsigned = { client: null, expiry: null, signature: null }
      const transaction: Transaction = { deps: [`k${key}`], payload: new Uint8Array(24), nonce, ...unsigned }
      const { now: at } = world.timeline
      if (root === BUSY_ROOT && at >= STALL_AT_MS)
        submitted.set(transactionId(manifest.clusterId, transaction), { key, at, latencyMs: Number.NaN })
      return { requestId, transaction }
    })
    world.hosts[root]?.deliver({ type: 'submit', time: 1_700_000_000, requests })
  }
  const random = new SeededRandom(`independent/${seed}`)
  const randomKeys = () => Array.from({ length: 3 }, () => random.upTo(ALL_KEYS - 1))
  for (let at = 200; at < LOAD_UNTIL_MS; at += 10) world.timeline.at(at, () => submit(BUSY_ROOT, randomKeys()))
  world.timeline.at(STALL_AT_MS + random.upTo(60), () => submit(STALLED_ROOT, [...Array(STALLED_KEYS).keys()]))
  while (world.timeline.nextAt <= END_MS) world.timeline.step()
  return [...submitted.values()]
}

// With these seeds, a batch of the busy root is in flight when the stalled batch arrives.
for (const seed of [1, 3])
  test(`a stalled batch delays fewer than 5 % of the transactions on other keys (seed ${seed})`, () => {
    const all = runBesideStalledBatch(seed)
    const isDelayed = ({ latencyMs }: { latencyMs: number }) => latencyMs > DELAYED_MS
    const unrelated = all.filter(({ key }) => key >= STALLED_KEYS)
    const delayed = unrelated.filter(isDelayed).length
    console.log(`${delayed} of ${unrelated.length} unrelated transactions were delayed`)
    assert.ok(
      all.every(({ latencyMs }) => latencyMs > 0),
      'every transaction is executed',
    )
    assert.ok(
      all.some((one) => one.key < STALLED_KEYS && isDelayed(one)),
      'the batch is stalled',
    )
    assert.ok(delayed < 0.05 * unrelated.length)
  })

test.run()
