// runs in CI
/** Tests whom a signer ignores and suspects, and when (protocol/backstop.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { rotaOf } from '../../../../src/lib/protocol/core/recovery/backstop.js'
import { Attack } from '../attack.js'
import { batchOf, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const signerOf = ({ signers }: SmallCluster, index: number) => present(signers[index], 'a signer')
const stateOf = (cluster: SmallCluster, index = 0) => signerOf(cluster, index).backstop

function clusterOf(n: number, options: Partial<SmallClusterOptions> = {}): SmallCluster {
  return new SmallCluster({ n, tolerance: '1/3', fanout: n - 1, priority: 'epoch', ...options })
}

/** No ORDER reaches a signer that hears a Byzantine one. Those are silent, so nothing shows them. */
function unknownAttack(n: number, liars: number[], backstop = true) {
  const attack = new Attack({ n, liars, tolerance: '1/3', rules: { backstop } })
  const { cluster, honest } = attack
  attack.isHeld = ({ to, message }) =>
    message.type === 'order' && liars.some((liar) => signerOf(cluster, to).connected.has(liar))
  const write = () => {
    const txId = cluster.submit(0, cluster.transaction(['k']), cluster.now / 1000)
    return () => honest.every((signer) => signerOf(cluster, signer).journal.hasExecuted(txId))
  }
  return { attack, cluster, honest, write }
}

test('STALL-7: the rota has every set of f signers, and from ten signers on every signer', () => {
  assert.equal(rotaOf(4, 1), [[0], [1], [2], [3]])
  assert.is(new Set(rotaOf(9, 2).map(String)).size, 36)
  assert.equal(rotaOf(31, 10).flat(), [...Array(31).keys()])
})

for (const [n, liars, boundMs] of [
  [4, [3], 150_000],
  [7, [2, 5], 400_000],
  [10, [4], 150_000],
] as const)
  test(`STALL-7: the rota ends an unknown attack by ${liars.length} of ${n}, and names nobody`, () => {
    const { cluster, honest, write } = unknownAttack(n, [...liars])
    const isExecuted = write()
    cluster.runUntil(() => {
      for (const { connected, backstop } of honest.map((signer) => signerOf(cluster, signer)))
        assert.ok(connected.size + 1 >= cluster.manifest.quorum && backstop.suspects.length === 0)
      return isExecuted()
    }, boundMs)
    assert.ok(isExecuted())
    cluster.run(1000)
    assert.equal([stateOf(cluster).stall, stateOf(cluster).ignored], [undefined, []])
    const control = unknownAttack(n, [...liars], false)
    assert.not.ok(control.cluster.runUntil(control.write(), boundMs))
  })

test('STALL-6: a flood is cut first, but only for one turn, and the rota then rests', () => {
  const { attack, cluster, honest } = unknownAttack(4, [3])
  attack.isHeld = ({ message }) => message.type === 'order'
  for (let i = 0; i < 9; i++) attack.arrive(attack.batchWith(3, i, cluster.transaction([`k${i}`])), honest)
  assert.ok(cluster.runUntil(() => stateOf(cluster).stall !== undefined))
  assert.equal(stateOf(cluster).suspects, [{ signer: 3, isProved: false, oldBatches: 9 }])
  assert.equal(stateOf(cluster).ignored, [{ signer: 3, reason: 'suspect' }])
  assert.ok(cluster.runUntil(() => stateOf(cluster).ignored.length === 0, 11_000))
  cluster.run(140_000)
  assert.ok(stateOf(cluster).cuts > 3)
  assert.not.ok(cluster.runUntil(() => stateOf(cluster).ignored.length > 0, 150_000))
  assert.ok(cluster.runUntil(() => stateOf(cluster).ignored.length > 0))
})

test('STALL-6: a batch that a signer proposes at the start of its own cut is still timely', () => {
  const cluster = clusterOf(4, { timeBoundMs: 10_000 })
  const stalled = cluster.propose(1, ['hot']).id
  cluster.delay = ({ message }) => (batchOf(message) === stalled && message.type !== 'timeout' ? undefined : HOP_MS)
  const isCut = () => [1, 2, 3].every((signer) => !signerOf(cluster, signer).connected.has(0))
  assert.ok(cluster.runUntil(isCut, 150_000))
  const since = cluster.now
  const txId = cluster.submit(0, cluster.transaction(['cold']))
  cluster.runUntil(() => !isCut())
  assert.ok(cluster.now - since <= 9500, 'the cut leaves room for the delay of a message')
  assert.ok(cluster.runUntil(() => signerOf(cluster, 0).journal.hasExecuted(txId), 1000))
})

test('STALL-5: a signer does not report as late the honest signers that ignore it for a turn', () => {
  const cluster = clusterOf(4, { timeBoundMs: 10_000 })
  const stalled = cluster.propose(1, ['hot']).id
  cluster.delay = ({ message }) => (batchOf(message) === stalled && message.type !== 'timeout' ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => [1, 2, 3].every((signer) => signerOf(cluster, signer).ignores(0)), 150_000))
  const suspectedAfterWrite = () => {
    cluster.forget()
    cluster.submit(0, cluster.transaction(['cold']))
    cluster.run(15_000)
    return cluster.suspicions.map(({ signer }) => signer)
  }
  assert.equal(suspectedAfterWrite(), [])
  cluster.delay = () => HOP_MS
  cluster.run(120_000)
  // Only after a timely vote are the others awaited again.
  assert.equal(suspectedAfterWrite(), [])
  cluster.delay = ({ from, message }) => (from > 1 && message.type !== 'heads' ? undefined : HOP_MS)
  assert.equal(suspectedAfterWrite().sort(), [2, 3])
})

test('STALL-9: the operators end an unknown attack before the rota does', () => {
  const { cluster, honest, write } = unknownAttack(4, [3])
  const isExecuted = write()
  assert.not.ok(cluster.runUntil(isExecuted, 50_000))
  for (const signer of honest) cluster.ignore(signer, 3, 600_000)
  assert.ok(cluster.runUntil(isExecuted, 10_000))
})

test('STALL-2: an order is skipped while the quorum needs its signer, and has no effect with the guard', () => {
  const cluster = clusterOf(4)
  cluster.ignore(0, 3, 9000)
  cluster.crash(2)
  cluster.run(4000)
  assert.equal([stateOf(cluster).ignored, stateOf(cluster).skippedMutes], [[], [3]])
  cluster.restart(2)
  assert.equal([stateOf(cluster).ignored, stateOf(cluster).skippedMutes], [[{ signer: 3, reason: 'order' }], []])
  cluster.run(6000)
  assert.ok(signerOf(cluster, 0).connected.has(3))
  const guarded = new SmallCluster({ n: 5, deltaMs: 50 })
  guarded.ignore(0, 3, 5000)
  assert.ok(signerOf(guarded, 0).connected.has(3))
})

test('STALL-9: an order is skipped while another signer does not vote, unless that lasts only a moment', () => {
  const cluster = clusterOf(4)
  cluster.ignore(0, 3, 600_000)
  const isHeardAfter = (ms: number, nonVoting: number[]) => {
    cluster.setNonVoting(0, nonVoting)
    return cluster.runUntil(() => signerOf(cluster, 0).connected.has(3), ms)
  }
  assert.not.ok(isHeardAfter(5000, [3]))
  assert.not.ok(isHeardAfter(2000, [2]))
  assert.not.ok(isHeardAfter(2000, []))
  assert.ok(isHeardAfter(4000, [2]))
  assert.not.ok(isHeardAfter(0, []))
})

test('STALL-9: an order holds for a while although its signer is the first to link', () => {
  const cluster = clusterOf(4)
  for (const other of [1, 2, 3]) cluster.cut(0, other)
  cluster.ignore(0, 3, 600_000)
  cluster.join(0, 3)
  cluster.join(0, 1)
  assert.not.ok(signerOf(cluster, 0).connected.has(3))
  assert.ok(cluster.runUntil(() => signerOf(cluster, 0).connected.has(3), 10_000))
})

test('STALL-9: an order holds while a needed link reopens', () => {
  const cluster = clusterOf(4)
  cluster.ignore(0, 3, 600_000)
  const txId = cluster.submit(3, cluster.transaction(['k']))
  for (const other of [1, 2]) cluster.ignore(other, 3, 600_000)
  cluster.run(10_000)
  cluster.cut(0, 1)
  cluster.run(1000)
  cluster.join(0, 1)
  assert.not.ok(cluster.runUntil(() => signerOf(cluster, 0).journal.hasExecuted(txId), 30_000))
})

test('STALL-4: an attacker that disconnects while an honest link reopens does not put off the rota', () => {
  const { attack, cluster, write } = unknownAttack(4, [3])
  attack.isHeld = ({ to, message }) => message.type === 'order' && !signerOf(cluster, to).ignores(3)
  const isExecuted = write()
  while (!cluster.runUntil(isExecuted, 49_000)) {
    assert.ok(cluster.now < 140_000, 'the write is executed within the bound')
    for (const other of [1, 2, 3]) cluster.cut(0, other)
    for (const other of [1, 2]) cluster.cut(3, other)
    cluster.run(600)
    for (const other of [1, 2, 3]) cluster.join(0, other)
    for (const other of [1, 2]) cluster.join(3, other)
  }
})

test('STALL-1: messages wait and probes do not, and after an overflow the link is reopened', () => {
  for (const [count, answered, reopened] of [
    [3, 3, 0],
    [5000, 0, 1],
  ] as const) {
    const cluster = clusterOf(4)
    const { id } = cluster.propose(0, ['k'])
    cluster.settle(id)
    cluster.ignore(0, 3, 5000)
    cluster.forget()
    for (let i = 0; i < count; i++) cluster.inject(3, 0, { type: 'fetch', ids: [id] })
    cluster.inject(3, 0, { type: 'heads-request', heights: new Map() })
    assert.equal([cluster.sentOf('have').length, cluster.sentOf('heads').length], [0, 1])
    cluster.ignore(0, 3, 0)
    assert.is(cluster.sentOf('have').length, answered)
    assert.is(cluster.done.filter(({ effect }) => effect.type === 'reopen-link').length, reopened)
  }
})

test('STALL-8: under a long order, ballots get the time that a slow quorum needs', () => {
  const cluster = clusterOf(4, { rules: { measuredWaits: false } })
  cluster.delay = () => 3000
  for (const signer of [0, 1, 2]) cluster.ignore(signer, 3, 3_600_000)
  const txId = cluster.submit(0, cluster.transaction(['k']))
  assert.ok(cluster.runUntil(() => signerOf(cluster, 0).journal.hasExecuted(txId), 300_000))
})

test('STALL-5: a signer that lacks earlier batches does not suspect a busy root signer', () => {
  const cluster = clusterOf(6)
  cluster.delay = ({ to }) => (to === 5 ? undefined : HOP_MS)
  cluster.submit(0, cluster.transaction(['j', 'k']))
  cluster.run(2000)
  cluster.delay = ({ to, message }) => (to === 5 && message.type === 'have' ? undefined : HOP_MS)
  // Without one vote this batch takes the slow path, so that the lagging signer can commit it.
  cluster.cut(1, 4)
  cluster.submit(1, cluster.transaction(['j']))
  cluster.submit(2, cluster.transaction(['j']))
  cluster.run(2000)
  cluster.join(1, 4)
  for (let i = 0; i < 40; i++) {
    cluster.submit(0, cluster.transaction(['k']))
    cluster.run(1000)
  }
  assert.ok(stateOf(cluster, 5).stall, 'a stall')
  assert.ok(signerOf(cluster, 5).journal.undecided.size > 30)
  assert.equal(stateOf(cluster, 5).suspects, [])
})

interface Hardship {
  options?: Partial<SmallClusterOptions>
  /** The delay of a message, or undefined if it is lost. */
  delayMs?(from: number, to: number, at: number): number | undefined
  writes?: number
}

const HARDSHIPS: Record<string, Hardship> = {
  saturated: { options: { batchSize: 1, signingMs: () => 700 }, writes: 8 },
  starved: { options: { signingMs: () => 3000 }, delayMs: (_, to, at) => 4000 - ((at + 1000 * to) % 4000) },
  healing: { delayMs: (from, to, at) => (at > 90_000 || at < 75 || from % 2 === to % 2 ? HOP_MS : undefined) },
  'on slow links': { delayMs: () => 6000 },
  'on slow links that it does not measure': { options: { rules: { measuredWaits: false } }, delayMs: () => 6000 },
}

for (const n of [4, 31])
  for (const [name, { options, delayMs, writes = 2 }] of Object.entries(HARDSHIPS))
    test(`an honest cluster of ${n}, ${name}, names nobody and needs at most half again as long`, () => {
      const virtualMs = (backstop: boolean) => {
        const cluster = clusterOf(n, { ...options, rules: { ...options?.rules, backstop } })
        if (delayMs) cluster.delay = ({ from, to, at }) => delayMs(from, to, at)
        const signers = cluster.signers.map((_, index) => signerOf(cluster, index))
        const txIds = Array.from({ length: writes }, (_, i) =>
          cluster.submit(i % 2, cluster.transaction(['k']), cluster.now / 1000),
        )
        while (!signers.every(({ journal }) => txIds.every((txId) => journal.hasExecuted(txId)))) {
          assert.ok(cluster.now < 600_000, 'the writes are executed')
          cluster.forget()
          cluster.run(500)
          assert.equal(
            signers.flatMap((signer) => signer.backstop.suspects),
            [],
          )
        }
        return cluster.now
      }
      const [withIt, without] = [virtualMs(true), virtualMs(false)]
      assert.ok(withIt <= 1.5 * without, `${withIt} ms instead of ${without} ms`)
    })

test.run()
