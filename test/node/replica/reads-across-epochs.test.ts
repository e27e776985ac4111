// runs in CI
/** Peers answer every read while retention ends one epoch after another. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { scenario } from '../../simulation/replicas/scenario.js'

const EPOCHS = 10

test('peers answer every read across ten epochs, and never with an older value', () =>
  // One of two peers waits for confirmations.
  scenario({ peers: 2, retentionSeconds: 2, deltaMs: 50 }, async (s) => {
    const { cluster, client } = s
    const repeat = async (pauseMs: number, action: () => Promise<unknown>) => {
      for (; cluster.manifest.epoch <= EPOCHS; await s.advance(pauseMs)) await action()
    }
    const readers = cluster.peers.flatMap((peer) =>
      [false, true].map((isFresh) => {
        let seen = 0
        return repeat(200, async () => {
          // The client checks that a fresh read includes every completed write.
          const value = await client.read(peer, 'hot', isFresh)
          assert.ok(value, `${peer.name} does not answer`)
          assert.ok(value.height >= seen, `height ${value.height} was read after height ${seen}`)
          seen = value.height
        })
      }),
    )
    await Promise.all([...readers, repeat(500, () => s.commit(0))])
  }))

test.run()
