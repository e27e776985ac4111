// runs in CI
/**
 * A Byzantine signer supports the ballot requests of one honest signer only, so that this signer
 * stays ahead of the others and refuses their ballots (protocol/recovery.md, TIMEOUT-3).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Attack } from '../attack.js'
import { FAKE } from '../small-cluster.js'

test('TIMEOUT-3: a Byzantine signer cannot keep one honest signer ahead of the others', () => {
  // The liar coordinates every fourth ballot, and its victim the ballot before.
  const [n, liar, victim] = [4, 3, 2]
  const attack = new Attack({ n, liars: [liar], tolerance: '1/3' })
  const { cluster, honest } = attack
  const { manifest, keys } = cluster
  const batch = attack.batch(liar, honest)
  const others = honest.filter((signer) => signer !== victim)
  const longestWaitMs = 16 * manifest.timing.recoveryTimeoutMs
  const healsAt = cluster.now + 3 * n * longestWaitMs
  const endsAt = healsAt + 6 * n * longestWaitMs
  const request = (ballot: number) => {
    const signature = FAKE.bls.sign(present(keys[liar], 'keys').bls, timeoutDigest(manifest, batch.id, ballot))
    cluster.inject(liar, victim, { type: 'timeout', batchId: batch.id, ballot, signature })
  }
  const prepare = (ballot: number, requester: number, to: number) =>
    cluster.inject(liar, to, attack.prepareMessage(batch, ballot, [requester, liar]))
  let late: { at: number; ballot: number; requester: number } | undefined
  // The honest signers lose each other's messages for a while, and are timely from then on.
  attack.isHeld = () => cluster.now < healsAt
  attack.arrive(batch, honest)
  while (cluster.now < endsAt && attack.committed(batch).includes(undefined)) {
    cluster.run(manifest.timing.hopTimeoutMs)
    const sent = cluster.sentOf('timeout')
    cluster.forget()
    for (const { from, to, message } of sent) {
      if (to !== liar) continue
      const { ballot } = message
      const isOwn = ballot % n === 0
      // The liar ends its own ballots at once for the victim, and starts them late for the others.
      if (from === victim && isOwn) prepare(ballot, victim, victim)
      if (from === victim) request(isOwn || ballot % n === n - 1 ? ballot + 1 : ballot)
      else if (isOwn && !late) late = { at: cluster.now + 0.7 * longestWaitMs, ballot, requester: from }
    }
    if (!late || cluster.now < late.at) continue
    for (const signer of others) prepare(late.ballot, late.requester, signer)
    late = undefined
  }
  assert.equal(attack.committed(batch), ['', '', ''])
})

for (const [n, tolerance] of [
  [4, '1/3'],
  [6, '1/2'],
] as const)
  test(`TIMEOUT-3: one of ${n} signers repeats its request until a quorum has made it too`, () => {
    const [liar, victim] = [n - 1, 0]
    const attack = new Attack({ n, liars: [liar], tolerance })
    const { cluster } = attack
    const { manifest, keys } = cluster
    const batch = attack.batch(liar, [1, 2])
    const requestsAfter = (from: number, ballot: number) => {
      const signature = FAKE.bls.sign(present(keys[from], 'keys').bls, timeoutDigest(manifest, batch.id, ballot))
      cluster.inject(from, victim, { type: 'timeout', batchId: batch.id, ballot, signature })
      cluster.run(40 * manifest.timing.recoveryTimeoutMs)
      return [...new Set(cluster.sentOf('timeout').map(({ message }) => message.ballot))]
    }
    // The other signers request nothing by themselves, as if their timers were being restarted.
    attack.isHeld = () => true
    attack.arrive(batch, [victim])
    assert.equal(requestsAfter(liar, 1000), [1])
    for (let other = 1; other < manifest.quorum - 2; other++) assert.equal(requestsAfter(other, 1), [1])
    assert.equal(requestsAfter(manifest.quorum - 2, 1), [1, 2])
  })

test('GUARD-29: a signer that has committed a batch shows its request to one that asks for a lower ballot', () => {
  const [helper, other, liar] = [0, 1, 4]
  const attack = new Attack({ n: 5, liars: [liar], deltaMs: 50 })
  const { cluster, honest } = attack
  const { manifest, keys } = cluster
  const batch = attack.batch(liar, [2, 3])
  attack.arrive(batch, honest)
  assert.ok(cluster.runUntil(() => !attack.committed(batch).includes(undefined)))
  const requestsTo = (signer: number) =>
    cluster
      .sentOf('timeout')
      .flatMap(({ from, to, message }) => (from === helper && to === signer ? message.ballot : []))
  const request = (from: number, ballot: number) => {
    const signature = FAKE.bls.sign(present(keys[from], 'keys').bls, timeoutDigest(manifest, batch.id, ballot))
    cluster.inject(from, helper, { type: 'timeout', batchId: batch.id, ballot, signature })
    cluster.run(manifest.timing.hopTimeoutMs)
  }
  // The liar leads the helper ahead while the others hear nothing of it.
  attack.isHeld = () => true
  for (let i = 0; i < 2; i++) request(liar, 1000)
  const missed = present(requestsTo(liar).at(-1), 'a request')
  attack.isHeld = () => false
  cluster.forget()
  request(other, missed - 1)
  assert.equal(requestsTo(other), [missed])
  // The signers do not go on helping each other.
  cluster.forget()
  cluster.run(40 * manifest.timing.recoveryTimeoutMs)
  assert.equal(cluster.sentOf('timeout'), [])
})

test.run()
