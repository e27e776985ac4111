// runs in CI
/** A node that starts from a snapshot does not receive the expired transactions of the period. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { resultAt } from '../../../simulation/replicas/client.js'
import { scenario } from '../../../simulation/replicas/scenario.js'
import { File } from '../../../simulation/replicas/virtual-files.js'

const PEER = 'peer 0'
const LIFETIME_SECONDS = 8

test('8 MB of expired receipts stay at the signers, and out of the snapshot', () =>
  scenario({ n: 3, peers: 1, retentionSeconds: 86_400, deltaMs: 50 }, async (s) => {
    const [{ client }, signer] = [s, s.host(0)]
    s.loseStore(PEER)
    const unexpired = client.newWrite(['rare'], 3600)
    const expired = client.newWrite(['hot'], LIFETIME_SECONDS)
    assert.ok(await client.write(signer, [unexpired, expired]))
    // A receipt lists the earlier transactions on its key, in 13 bytes each.
    const load = Array.from({ length: 1150 }, () => client.newWrite(['hot'], LIFETIME_SECONDS))
    while (load.length > 0) assert.ok(await client.write(signer, load.splice(0, 100)))
    await s.advance(1000 * (LIFETIME_SECONDS + 7))
    await s.commit(0, ['other'])

    s.host(PEER).fromSnapshot = true
    await s.start(PEER)
    await s.expectCaughtUp()
    const [own, source] = [s.replica(PEER), s.replica(0)]
    assert.equal(
      [own.executor.executedTransactions, source.journal.manifest.epoch],
      [source.executor.executedTransactions, 2],
    )
    const history = s.host(PEER).store.entries.get(s.files(PEER).find((name) => name.startsWith('outlines')) ?? '')
    assert.ok(history instanceof File && history.size < 32_000)
    assert.ok(resultAt(own, unexpired.txId).receipt?.ok)
    assert.ok(resultAt(source, expired.txId).receipt?.ok)
  }))

test.run()
