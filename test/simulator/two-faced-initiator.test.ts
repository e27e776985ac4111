/** The strategy `two-faced-initiator` sends only batches that a link would deliver. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../src/lib/base/bls/fake-signatures.js'
import { present } from '../../src/lib/base/errors.js'
import { STRATEGIES } from '../../src/lib/protocol/attacks/attack-strategies.js'
import type { AttackContext } from '../../src/lib/protocol/attacks/byzantine-signer.js'
import type { Effect, Event } from '../../src/lib/protocol/core/events-and-effects.js'
import { emptyView } from '../../src/lib/protocol/model/arrival-view.js'
import { batchIdOf, decodeMessage, encodeMessage, messageCodec } from '../../src/lib/protocol/model/message.js'
import { MAX_BATCH_TIME, makeBatch } from '../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../src/lib/simulator/signer-keys.js'

const crypto = { bls: fake, ed25519: fakeEd25519 }
const settings = { n: 5, deltaMs: 0, fanout: 4, tolerance: '1/2', regions: [], timing: {}, spare: 0 }
const { manifest, keys } = getSigners(crypto, { ...settings, priority: 'epoch' })
const linkSecretKey = present(keys[0], 'the keys of a signer').link
const codec = messageCodec(manifest.clusterId)

// In a sweep, the mutating attacker can give the same signer's batch any time that the codec allows.
for (const time of [0, MAX_BATCH_TIME])
  test(`both proposals of a batch with the time ${time} can be decoded`, () => {
    const [payload, nonce] = [new Uint8Array(1), new Uint8Array(16)]
    const transactions = [{ deps: ['key'], payload, nonce, expiry: null, client: null, signature: null }]
    const body = { epoch: 0, initiator: 0, sequence: 0, time, transactions }
    const batch = makeBatch(fakeEd25519, manifest.clusterId, linkSecretKey, body)
    const message = { type: 'propose', batch, reference: emptyView() } as const
    const honest = [1, 2, 3, 4].map((to): Effect => ({ type: 'send', to, message }))

    const attack = STRATEGIES['two-faced-initiator']({ self: 0, manifest, crypto, linkSecretKey } as AttackContext)
    const received = attack({ type: 'tick' } as Event, honest).flatMap((effect) =>
      effect.type === 'send' ? decodeMessage(codec, encodeMessage(codec, effect.message)) : [],
    )
    assert.is(new Set(received.map(batchIdOf)).size, 2)
  })

test.run()
