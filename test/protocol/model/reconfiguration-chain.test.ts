/** Tests the chain with which clients follow reconfigurations (protocol/epochs.md, EPOCH-52). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listReconfigurations } from '../../../src/lib/node/api/reads/serve-chain-of-reconfigurations.js'
import { renewedManifest } from '../../../src/lib/protocol/model/reconfiguration.js'
import { chainBetween, followChain } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { FAKE } from '../core/small-cluster.js'
import { EpochsFixture } from './epochs-fixture.js'

const { epochs, genesis } = new EpochsFixture(FAKE, 4).withVariedHistory()
const manifests = [...epochs.manifests]
const LAST = epochs.manifest.epoch

test('a chain leads from the manifest of any epoch to that of any later epoch', () => {
  assert.is(LAST, 15)
  for (const from of manifests)
    for (const to of manifests.slice(from.epoch))
      assert.equal(followChain(FAKE, from, chainBetween(epochs, from.epoch, to.epoch), to.epoch), to)
})

test('renewals under retention add nothing to a chain, and garbage collection does not change it', () => {
  const cluster = new EpochsFixture(FAKE, 3, 60).renew(500)
  cluster.take(cluster.admit(0)).renew(500)
  const chains = () => [300, 501, 700, 1001].map((until) => chainBetween(cluster.epochs, 0, until))
  const before = chains()
  assert.equal(
    before.map(({ length }) => length),
    [0, 1, 1, 1],
  )
  cluster.epochs.dropCollected(() => true)
  assert.is(cluster.epochs.reconfigurations.length, 3)
  assert.equal(chains(), before)
  assert.equal(followChain(FAKE, cluster.genesis, before[3], 1001), cluster.epochs.manifest)
})

test('after 100,000 epochs with 100 upgrades, a node lists 200, and a client follows from the first', () => {
  const cluster = new EpochsFixture(FAKE, 4, 60)
  for (let upgrade = 1; upgrade <= 100; upgrade++) {
    const later = renewedManifest(cluster.epochs.manifest, 1000 * upgrade - 4)
    cluster.take({ type: 'renew', time: 1000 * upgrade }, 2, later.quorum, later).renew(2)
    cluster.take({ type: 'upgrade', machine: `sha256:${String(upgrade).padStart(64, '0')}/keyed` })
    cluster.epochs.dropCollected(() => true)
  }
  assert.is(cluster.epochs.reconfigurations.length, 200)
  const chain = chainBetween(cluster.epochs, 0, 100_000)
  assert.is(chain.length, 100)
  assert.equal(followChain(FAKE, cluster.genesis, chain, 100_000), cluster.epochs.manifest)
})

test('a step that fewer signers than a quorum approved is rejected', () => {
  const cluster = new EpochsFixture(FAKE, 4)
  cluster.take(cluster.evict(0), 2, 3)
  assert.throws(
    () => followChain(FAKE, genesis, chainBetween(cluster.epochs, 0, 1), 1),
    /3 signers approve, 4 are needed/,
  )
})

test('a signer that does not prove possession of its key is rejected, although a quorum approved it', () => {
  const cluster = new EpochsFixture(FAKE, 4)
  cluster.take({ type: 'admit', signer: { ...cluster.admit(0).signer, proof: cluster.admit(1).signer.proof } })
  assert.throws(() => followChain(FAKE, genesis, chainBetween(cluster.epochs, 0, 1), 1), /does not prove/)
})

test('a chain with a missing, repeated or moved entry does not lead to the real manifest', () => {
  const chain = chainBetween(epochs, 0, LAST)
  const idAfter = (changed: unknown[]) => {
    try {
      return followChain(FAKE, genesis, changed, LAST).manifestId
    } catch (error) {
      assert.is((error as { code?: string }).code, 'BAD_ENCODING')
      return undefined
    }
  }
  assert.is(idAfter(chain), epochs.manifest.manifestId)
  for (const [i, entry] of chain.entries()) {
    assert.is.not(idAfter(chain.toSpliced(i, 1)), epochs.manifest.manifestId)
    assert.is(idAfter(chain.toSpliced(i, 0, entry)), undefined)
    if (i > 0) assert.is(idAfter(chain.toSpliced(i - 1, 2, entry, chain[i - 1])), undefined)
  }
})

test('without retention, a chain must end at the required epoch', () => {
  for (const epoch of [1, 3])
    assert.throws(() => followChain(FAKE, genesis, chainBetween(epochs, 0, 2), epoch), /to epoch 2, not to epoch/)
})

test('the route defaults to the whole chain, and names an epoch that it does not know', () => {
  const get = (query: string) => listReconfigurations(epochs, new URL(`http://node/?${query}`))
  assert.equal(get(''), { epoch: LAST, reconfigurations: chainBetween(epochs, 0, LAST) })
  assert.equal(get('after=1&until=3'), { epoch: 3, reconfigurations: chainBetween(epochs, 1, 3) })
  assert.throws(() => get('after=16'), /epoch 16 is not known here; this node knows 0 to 15/)
  assert.throws(() => get('until=16'), /epoch 16 is not known here/)
  assert.throws(() => get('after=3&until=1'), /until=1 is before after=3/)
})

test.run()
