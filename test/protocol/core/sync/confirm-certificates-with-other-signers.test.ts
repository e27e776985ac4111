// runs in CI
/**
 * A signer that was offline accepts a certificate without verifying it if more signers than can be
 * Byzantine have executed the batch with that certificate. It verifies all other certificates.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Crypto } from '../../../../src/lib/base/bls/backend.js'
import { type Certificate, certificateDigest } from '../../../../src/lib/protocol/model/certificate.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const AWAY = 4
const MISSED = 40

/** Certificates that were verified since `count` was set to 0. */
const verified = { count: 0 }
const crypto: Crypto = {
  ...FAKE,
  bls: {
    ...FAKE.bls,
    verify: (parts, signature) => {
      verified.count++
      return FAKE.bls.verify(parts, signature)
    },
  },
}

/** Signer 4 of five is offline and misses `MISSED` batches. */
function away(deltaMs = 50): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs, crypto, batchSize: 1 })
  cluster.crash(AWAY)
  for (let i = 0; i < MISSED; i++) cluster.submit(i % AWAY, cluster.transaction([`k${i}`]))
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).length === MISSED))
  cluster.run(10 * HOP_MS)
  cluster.forget()
  verified.count = 0
  return cluster
}

/**
 * Restarts the offline signer. `tamper` sees each sent message, may modify it, and returns its
 * delay if that is not one hop.
 */
function back(tamper: (sent: Sent) => number | undefined): SmallCluster {
  const cluster = away()
  cluster.delay = (sent) => tamper(sent) ?? HOP_MS
  cluster.restart(AWAY)
  return cluster
}

/** Returns the same votes with a signature that none of their signers made. */
function forged(certificate: Certificate): Certificate {
  const signature = FAKE.bls.sign(new Uint8Array(32).fill(7), new Uint8Array(32))
  return certificate.type === 'fast'
    ? { ...certificate, votes: { ...certificate.votes, signature } }
    : { ...certificate, signature }
}

/**
 * All signers send forged certificates, and the `liars` attest to them. Returns whether a forged
 * certificate was accepted.
 */
function isDeceived(liars: readonly number[]): boolean {
  const digests = new Map<string, string>()
  const cluster = back(({ from, to, message }) => {
    if (to !== AWAY) return undefined
    if (message.type === 'certified' && liars.includes(from))
      message.items = message.items.map(({ batchId }) => {
        const committed = cluster.signers[from]?.journal.get(batchId)?.committed
        const digest = committed ? certificateDigest(forged(committed.certificate)) : null
        if (digest) digests.set(batchId, digest)
        return { batchId, digest }
      })
    if (message.type === 'have' && message.certificate) message.certificate = forged(message.certificate)
    return undefined
  })
  cluster.run(50 * HOP_MS)
  assert.is(digests.size, MISSED)
  return cluster.recordsOf(AWAY, 'certificate').length > 0
}

test('a signer that was offline verifies none of the certificates that other signers attest to', () => {
  const cluster = back(() => undefined)
  assert.ok(cluster.runUntil(() => cluster.orderAt(AWAY).length === MISSED, 50 * HOP_MS))
  assert.is(verified.count, 0)
  // The others ask about their own unsettled batches on each new connection (GUARD-38).
  assert.is(cluster.sentOf('inquire').filter(({ from }) => from === AWAY).length, 0)
  assert.equal([...cluster.orderAt(AWAY)].sort(), [...cluster.orderAt(0)].sort())
})

test('attested certificates are not verified even if the batches arrive much later than the attestations', () => {
  const cluster: SmallCluster = back(({ message }) =>
    message.type === 'have' ? 3 * cluster.manifest.timing.hopTimeoutMs : undefined,
  )
  const { hopTimeoutMs } = cluster.manifest.timing
  assert.ok(cluster.runUntil(() => cluster.orderAt(AWAY).length === MISSED, 20 * hopTimeoutMs))
  assert.is(verified.count, 0)
})

test('attested certificates are not verified even if a log arrives before enough other signers are connected', () => {
  const cluster = away()
  for (const late of [2, 3]) cluster.cut(AWAY, late)
  cluster.restart(AWAY)
  assert.ok(cluster.runUntil(() => cluster.sentOf('fetch').length > 0))
  for (const late of [2, 3]) cluster.join(AWAY, late)
  assert.ok(cluster.runUntil(() => cluster.orderAt(AWAY).length === MISSED, 50 * HOP_MS))
  assert.is(verified.count, 0)
})

test('the tolerated number of Byzantine signers cannot attest to an invalid certificate, but one more could', () => {
  assert.not(isDeceived([0, 1]))
  assert.ok(isDeceived([0, 1, 2]))
})

test('a signer verifies the certificates after a while if other signers do not respond, as in older versions', () => {
  const cluster = back(({ message }) => {
    if (message.type === 'certified') message.items = []
    return undefined
  })
  const { hopTimeoutMs } = cluster.manifest.timing
  assert.ok(cluster.runUntil(() => cluster.orderAt(AWAY).length === MISSED, 3 * hopTimeoutMs))
  assert.ok(verified.count >= MISSED)
})

test('a source that reconnects again and again cannot renew the wait for attestations', () => {
  const cluster = back(({ from, message }) => {
    if (message.type === 'certified') message.items = []
    return message.type === 'page' && from !== 0 ? 1e9 : undefined
  })
  for (let i = 0; i < 10; i++) {
    cluster.run(cluster.manifest.timing.hopTimeoutMs)
    cluster.cut(AWAY, 0)
    cluster.join(AWAY, 0)
  }
  assert.is(cluster.orderAt(AWAY).length, MISSED)
})

test('one signer cannot attest to a certificate, even in an epoch that tolerates no Byzantine signer', () => {
  const cluster = away(0)
  cluster.delay = ({ from, message }) => (message.type === 'certified' && from !== 0 ? undefined : HOP_MS)
  cluster.restart(AWAY)
  assert.ok(cluster.runUntil(() => cluster.orderAt(AWAY).length === MISSED))
  assert.ok(verified.count >= MISSED, `${verified.count} certificates were verified`)
})

test('a certificate is verified although invented ids have displaced the query for which it waits', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 0 })
  cluster.run(3 * cluster.manifest.timing.syncIntervalMs)
  cluster.delay = ({ to }) => (to === AWAY ? undefined : HOP_MS)
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
  const [known, victim] = [cluster.signers[0]?.journal.get(id), cluster.signers[AWAY]]
  assert.ok(known?.committed && victim)
  const invented = Array.from({ length: 4096 }, (_, i) => `${i}`.padStart(64, '0'))
  victim.components.attestations.requestAttestations([id, ...invented.slice(0, 16)])
  cluster.inject(0, AWAY, { type: 'have', batch: known.batch, certificate: known.committed.certificate })
  assert.not(victim.journal.isDecided(id))
  victim.components.attestations.requestAttestations(invented)
  assert.ok(cluster.runUntil(() => victim.journal.isDecided(id)))
})

test('a signer asks again for lost attestations when it fetches the batches again', () => {
  const cluster = away()
  cluster.delay = ({ message }) => (['certified', 'have'].includes(message.type) ? undefined : HOP_MS)
  cluster.restart(AWAY)
  assert.ok(cluster.runUntil(() => cluster.sentOf('certified').length > 0))
  const ids = cluster.sentOf('certified-request')[0]?.message.ids
  assert.ok(ids)
  cluster.forget()
  cluster.signers[AWAY]?.components.attestations.requestAttestations(ids)
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  assert.equal(cluster.sentOf('certified-request')[0]?.message.ids, ids)
})

test.run()
