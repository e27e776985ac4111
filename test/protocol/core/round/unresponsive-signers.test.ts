/**
 * Each parent waits once for a signer that is connected but unresponsive, and waits for it again
 * only after it has responded.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const MUTE = 4
const BATCHES = 40

/** Returns the latency of each of `count` consecutive batches. */
function times(cluster: SmallCluster, count: number): number[] {
  return Array.from({ length: count }, () => {
    const begun = cluster.now
    const { id } = cluster.propose(0, [])
    while (!cluster.executed[0]?.some(({ batch }) => batch.id === id)) cluster.run(HOP_MS)
    return cluster.now - begun
  })
}

test('each parent waits once for an unresponsive signer, and waits again after that signer has responded', () => {
  const cluster = new SmallCluster({ n: 5 })
  const waitMs = cluster.manifest.timing.hopTimeoutMs / 16
  const speaks = cluster.delay
  cluster.delay = (sent) => (sent.from === MUTE ? undefined : speaks(sent))
  const waited = times(cluster, BATCHES).filter((ms) => ms >= waitMs)
  console.log(`waited: ${waited.join(' ')} ms`)
  assert.ok(waited.length > 0, 'it was waited for')
  assert.ok(waited.length < cluster.manifest.n, `${waited.length} of ${BATCHES} batches waited for it`)

  cluster.delay = speaks
  times(cluster, BATCHES)
  const sent = cluster.sent.length
  assert.ok(times(cluster, BATCHES).every((ms) => ms < waitMs))
  const proposed = cluster.sent.slice(sent).filter(({ message }) => message.type === 'propose').length
  assert.is(
    proposed,
    BATCHES * (cluster.manifest.n - 1),
    'one PROPOSE for each signer and batch: nobody is passed over any more',
  )
})

test.run()
