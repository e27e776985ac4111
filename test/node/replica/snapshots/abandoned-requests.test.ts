// runs in CI
/** A peer that abandons its requests cannot keep a signer from pruning (SNAP-23). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Executor } from '../../../../src/lib/node/execution/executor.js'
import { SnapshotServer } from '../../../../src/lib/node/replica/snapshots/snapshot-server.js'
import { MixingMachine } from '../../../../src/lib/simulator/order-sensitive-state-machine.js'
import { FAKE, SmallCluster } from '../../../protocol/core/small-cluster.js'
import { newFile } from '../../../protocol/state-sync/memory-file.js'
import { loaded } from '../../execution/loaded-machine.js'
import { ListedOutlines } from '../../storage/listed-summaries.js'

/** Stands in for a long history: a time slice ends after two summaries. */
const SUMMARY_MS = 5
const BATCHES_PER_ROUND = 3
const ROUND_MS = 240_000

for (const closesLink of [false, true])
  test(`pruning goes on beside a peer that ${closesLink ? 'leaves before' : 'awaits'} each response`, () => {
    const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
    const [executor, outlines] = [new Executor(loaded(new MixingMachine())), new ListedOutlines()]
    const timers = new Set<{ at: number; work: () => void }>()
    let now = 0
    const pass = (ms: number): void => {
      const end = now + ms
      for (;;) {
        const [next] = [...timers].sort((a, b) => a.at - b.at)
        if (!next || next.at > end) break
        timers.delete(next)
        now = Math.max(now, next.at)
        next.work()
      }
      now = Math.max(now, end)
    }
    const server = new SnapshotServer({
      signer: present(cluster.signers[0], 'a signer'),
      executor,
      ed25519: FAKE.ed25519,
      linkSecretKey: present(cluster.keys[0], 'its keys').link,
      send: () => {},
      warn: assert.unreachable,
      newFile,
      clock: {
        now: () => now,
        setTimer(ms, work) {
          const timer = { at: now + ms, work }
          timers.add(timer)
          return () => void timers.delete(timer)
        },
      },
      follow() {
        const next = outlines.follow()
        return () => {
          now += SUMMARY_MS
          return next()
        }
      },
    })
    for (let peer = 4; peer < 14; peer++) {
      for (let i = 0; i < BATCHES_PER_ROUND; i++) {
        cluster.submit(0, cluster.transaction(['key']))
        cluster.run(300)
      }
      for (const batch of cluster.executed[0]?.slice(executor.executedBatches) ?? []) outlines.execute(executor, batch)
      server.onRequest(peer, { type: 'lasting-state-request', from: 0 })
      pass(1)
      if (closesLink) server.onDisconnected(peer)
      pass(ROUND_MS)
    }
    assert.is(server.pruningLimit, 10 * BATCHES_PER_ROUND)
    pass(ROUND_MS)
    assert.is(server.pruningLimit, Number.POSITIVE_INFINITY)
    assert.is(timers.size, 0)
  })

test.run()
