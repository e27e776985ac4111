/**
 * Tests how a signer estimates the slowness of other signers from their response times, when some
 * requests are lost.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SignerContext } from '../../../../src/lib/protocol/core/shared-signer-state.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import { AdaptiveTimeouts } from '../../../../src/lib/protocol/core/sync/adaptive-timeouts.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const { manifest, keys } = new SmallCluster({ n: 7 })

/**
 * Measures for `ms`. `answerAfter` returns the delay of the response to request number `asked`, or
 * undefined if the request or the response is lost. Returns the highest and the final slowness.
 */
function measured(
  ms: number,
  answerAfter: (asked: number) => number | undefined,
  backlogMs = 0,
): { most: number; last: number } {
  const ctx = new SignerContext({
    self: 0,
    manifest,
    crypto: FAKE,
    blsSecretKey: keys[0]?.bls ?? new Uint8Array(),
    linkSecretKey: keys[0]?.link ?? new Uint8Array(),
    check: () => undefined,
  })
  const pace = new AdaptiveTimeouts(ctx)
  for (let signer = 1; signer < manifest.n; signer++) ctx.connected.add(signer)
  const questions = new Map<number, number>()
  const answers: { at: number; from: number }[] = []
  let most = 1
  for (ctx.now = 0; ctx.now < ms; ctx.now += 10) {
    pace.startProbing()
    ctx.waitingSince = ctx.now - backlogMs
    ctx.timers.run(ctx.waitingSince)
    for (const effect of ctx.takeEffects()) {
      if (effect.type !== 'send') continue
      const asked = (questions.get(effect.to) ?? 0) + 1
      questions.set(effect.to, asked)
      const after = answerAfter(asked)
      if (after !== undefined) answers.push({ at: ctx.now + after, from: effect.to })
    }
    for (const { from } of answers.filter(({ at }) => at === ctx.now)) pace.onProbeResponse(from)
    most = Math.max(most, ctx.timeoutFactor)
  }
  return { most, last: ctx.timeoutFactor }
}

test('signers that respond immediately are not considered slow, although every second request is lost', () => {
  const { most } = measured(60_000, (asked) => (asked % 2 === 0 ? 10 : undefined))
  assert.ok(most <= 4, `${most} times as slow`)
})

test('signers that take three seconds to respond are considered slow, although the request is repeated meanwhile', () => {
  const { last } = measured(60_000, () => 3000)
  assert.ok(last >= 8, `${last} times as slow`)
})

test('WAIT-3: a backlog of three seconds lengthens the timeouts, although it also holds up the probes', () => {
  const { last } = measured(5000, () => 3000, 3000)
  assert.ok(last >= 8, `${last} times as slow`)
})

test('in a large cluster, no signer has to answer the probes of many others', () => {
  const cluster = new SmallCluster({ n: 17 })
  const { id } = cluster.propose(3, ['k'])
  assert.ok(cluster.settle(id))
  cluster.run(1000)
  const probed = cluster.sentOf('heads-request').map(({ to }) => to)
  assert.equal([probed.length, new Set(probed).size], [17, 17])
})

test('WAIT-1: the leaves of a large cluster probe once a second, until a batch is late', () => {
  const cluster = new SmallCluster({ n: 17, fanout: 16, tolerance: '1/3' })
  const probesOf = (signer: number) => cluster.sentOf('heads-request').filter(({ from }) => from === signer).length
  for (let i = 0; i < 100; i++) assert.ok(cluster.settle(cluster.propose(3, ['k']).id))
  assert.ok(probesOf(5) > 0 && probesOf(3) >= 3 * probesOf(5), `${probesOf(5)} probes beside ${probesOf(3)}`)
  cluster.delay = ({ message }) => (message.type === 'vote' || message.type === 'promise' ? undefined : 10)
  cluster.propose(3, ['k'])
  cluster.run(2000)
  cluster.forget()
  cluster.run(1000)
  assert.is(probesOf(5), 4)
})

test('WAIT-1: a leaf forgets the slow responses of a busy spell as quickly as the root signer does', () => {
  const cluster = new SmallCluster({ n: 17, fanout: 16, tolerance: '1/3', delay: () => 100 })
  const runLoad = (ms: number) => {
    for (const end = cluster.now + ms; cluster.now < end; ) assert.ok(cluster.settle(cluster.propose(3, ['k']).id))
  }
  runLoad(18_000)
  cluster.delay = () => 50
  cluster.forget()
  runLoad(4000)
  assert.ok(cluster.sentOf('heads-request').filter(({ from }) => from === 5).length >= 11)
})

test('a joining signer reads the responses to its probes, and so stops probing when it is idle', () => {
  const secrets = { blsSecretKey: new Uint8Array(32).fill(1), linkSecretKey: new Uint8Array(32).fill(2) }
  const joining = new Signer({ self: -1, manifest, crypto: FAKE, ...secrets, check: () => undefined })
  joining.restore([])
  joining.step({ type: 'start', now: 0 })
  for (const signer of manifest.signers.keys()) joining.step({ type: 'connected', now: 0, signer })
  let lastProbeAt = 0
  for (let now = 0; now < 30_000; now += 50) {
    if (now < 5000) joining.components.adaptiveTimeouts.startProbing()
    for (const effect of joining.step({ type: 'tick', now })) {
      if (effect.type !== 'send' || effect.message.type !== 'heads-request') continue
      lastProbeAt = now
      joining.step({ type: 'message', now, from: effect.to, message: { type: 'heads', heads: new Map() } })
    }
  }
  assert.ok(lastProbeAt > 4000 && lastProbeAt < 6000, `the last probe left at ${lastProbeAt} virtual ms`)
})

test.run()
