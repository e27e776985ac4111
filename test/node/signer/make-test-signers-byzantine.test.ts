/**
 * The Byzantine signers of a process replay messages from an earlier incarnation in the next one.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ByzantineSigners } from '../../../src/lib/node/signer/make-test-signers-byzantine.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'

const REPLAY = { strategy: 'replay-any', seed: 'lives' }

/**
 * Runs an incarnation of signer 0 that may receive a message, and returns what it sends while idle.
 */
function life(liars: ByzantineSigners, heard: boolean): string[] {
  const { manifest, keys } = new SmallCluster({ n: 4 })
  const [own] = keys
  assert.ok(own)
  const options = {
    self: 0,
    manifest,
    crypto: FAKE,
    blsSecretKey: own.bls,
    linkSecretKey: own.link,
    check: () => undefined,
  }
  const liar = liars.make(new Signer(options), options, REPLAY)
  liar.step({ type: 'start', now: 0 })
  if (heard) liar.step({ type: 'message', now: 1, from: 1, message: { type: 'fetch', ids: ['77'.repeat(32)] } })
  const sent: string[] = []
  for (let now = 2; now < 60; now++)
    for (const effect of liar.step({ type: 'tick', now }))
      if (effect.type === 'send') sent.push(JSON.stringify(effect.message))
  return sent
}

const isOfFirstLife = (message: string) => message.includes('77'.repeat(32))

test('a Byzantine signer replays messages from before it was recreated, and one in another process does not', () => {
  const liars = new ByzantineSigners()
  life(liars, true)
  assert.ok(life(liars, false).some(isOfFirstLife))
  assert.not.ok(life(new ByzantineSigners(), false).some(isOfFirstLife))
})

test.run()
