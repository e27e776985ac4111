/** The views of three payments: which ran concurrently, which waited, and what precedes the last one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { columns } from '../../src/lib/base/terminal-width.js'
import { orderDataOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import { DIAGRAM_LIMITS, type OrderData } from '../../src/lib/inspect/batch/diagram-data.js'
import {
  buildConcurrency,
  type SignerEvents,
  type Subject,
} from '../../src/lib/inspect/concurrency/build-concurrency.js'
import type { ConcurrencyData } from '../../src/lib/inspect/concurrency/concurrency-data.js'
import { drawConcurrencySvg } from '../../src/lib/inspect/concurrency/concurrency-svg.js'
import { drawConcurrencyText } from '../../src/lib/inspect/concurrency/concurrency-text.js'
import { waitSentence } from '../../src/lib/inspect/concurrency/wait-sentence.js'
import { nearestBatches } from '../../src/lib/inspect/order/order-layout.js'
import { drawOrderText } from '../../src/lib/inspect/order/order-text.js'
import {
  describeBatch,
  directPredecessorsOf,
  neighboursOf,
} from '../../src/lib/protocol/diagnostics/batch-description.js'
import { BatchTimeline, type TimelineEvent } from '../../src/lib/protocol/diagnostics/batch-timeline.js'
import { freshSeed } from '../fresh-seed.js'
import { HOP_MS, SmallCluster } from '../protocol/core/small-cluster.js'
import { overlaps, readSvg } from './read-svg.js'

const SCREEN = { width: 80, color: false }
const prose = (text: string) => text.replace(/\s+/g, ' ')
const textOf = (data: ConcurrencyData) => prose(drawConcurrencyText(data, SCREEN))

function settled(cluster: SmallCluster, keys: string[]): string {
  const { id } = cluster.propose(0, keys)
  assert.ok(cluster.settle(id))
  return id
}

function orderText(cluster: SmallCluster, batchId: string): string {
  const { journal } = present(cluster.signers[0], 'a signer')
  const known = (id: string) => present(journal.get(id), 'a batch')
  const group = neighboursOf(journal, known(batchId))
  const batches = group.map((id) => describeBatch(cluster.manifest, journal, known(id), undefined, group))
  const directPredecessors = directPredecessorsOf(journal, batchId)
  const data: OrderData = { ...orderDataOf(batches, cluster.manifest), asked: { batchId }, directPredecessors }
  return prose(drawOrderText(nearestBatches(data, DIAGRAM_LIMITS.batchesOnScreen), SCREEN))
}

test('the order of a batch has its predecessor on each key, however much history the keys have', () => {
  const cluster = new SmallCluster({ n: 4 })
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
  let latest: string[] = []
  for (let round = 0; round < 6; round++) latest = keys.map((key) => settled(cluster, [key]))
  cluster.run(10_000)
  const all = settled(cluster, keys)
  const { journal } = present(cluster.signers[0], 'a signer')
  const group = neighboursOf(journal, present(journal.get(all), 'the batch'))
  assert.equal(
    latest.filter((id) => !group.includes(id)),
    [],
  )
  assert.match(orderText(cluster, all), /directly follows .* on a, .* on e\. 2 more direct predecessors are not named/)

  const payments = [settled(cluster, ['a', 'b']), settled(cluster, ['c', 'd'])]
  const text = orderText(cluster, settled(cluster, ['b', 'c']))
  const [first, second] = payments.map((id) => new RegExp(`(\\w) ${id.slice(0, 8)}`).exec(text)?.[1])
  assert.match(text, `directly follows ${first} on b and ${second} on c.`)
  assert.match(text, '{ } independent batches, which share no key')
  for (const letter of [first, second]) assert.match(text, new RegExp(`${letter} before \\w: 4 of 4 saw it first`))
})

test('with many signers, a predecessor for which the diagram has no room is still named', () => {
  const cluster = new SmallCluster({ n: DIAGRAM_LIMITS.signersWithGroups + 1 })
  const predecessors = [settled(cluster, ['a']), settled(cluster, ['b'])]
  const text = orderText(cluster, settled(cluster, ['a', 'b']))
  assert.match(text, /directly follows (A|batch \w{8}) on a and (A|batch \w{8}) on b\./)
  for (const id of predecessors) assert.match(text, id.slice(0, 8))
})

function subject(batchId: string, position: Record<string, number>, more: Partial<Subject> = {}): Subject {
  const keys = Object.keys(position)
  const place = { index: 0, position: new Map(Object.entries(position)) }
  return { txId: `tx-${batchId}`, batchId, summary: `pay ${keys.join(' ')}`, keys, batchKeys: keys, ...place, ...more }
}

const payments = ([a, b, c]: readonly [string, string, string]) => [
  subject(c, { bob: 2, carol: 2 }),
  subject(a, { alice: 1, bob: 1 }),
  subject(b, { carol: 1, charlie: 1 }),
]
const PAYMENTS = payments(['a', 'b', 'c'])

/** The events of a signer at which each batch arrived, was decided and was executed at these times. */
function report(signer: number, times: Record<string, readonly number[]>, skewMs = 0): SignerEvents {
  const kinds = ['proposed', 'certified', 'executed'] as const
  const eventsOf = (list: readonly number[]) =>
    list.map((at, i): TimelineEvent => ({ what: present(kinds[i], 'a step'), at: at + skewMs }))
  return { signer, events: new Map(Object.entries(times).map(([id, list]) => [id, eventsOf(list)])) }
}

test('real signers: two payments overlap, and the third waits for the one whose certificate is late', () => {
  const cluster = new SmallCluster({ n: 4, fanout: 3 })
  const timelines = cluster.signers.map((one) => {
    const [signer, timeline] = [present(one, 'a signer'), new BatchTimeline()]
    const step = signer.step.bind(signer)
    signer.step = (event) => {
      const effects = step(event)
      timeline.recordStep(event, effects)
      return effects
    }
    return timeline
  })
  const [a, b] = [cluster.propose(0, ['alice', 'bob']).id, cluster.propose(1, ['carol', 'charlie']).id]
  const until = cluster.now + 8 * HOP_MS
  cluster.delay = ({ message }) =>
    message.type === 'certificate' && message.certificate.batchId === a && cluster.now < until ? undefined : HOP_MS
  cluster.run(HOP_MS + 1)
  const c = cluster.propose(2, ['bob', 'carol']).id
  assert.ok(cluster.settle(a, b, c))
  const reports = timelines.map((one, signer) => ({ signer, events: new Map([a, b, c].map((id) => [id, one.of(id)])) }))
  const data = buildConcurrency(payments([a, b, c]), reports, 1)
  assert.match(textOf(data), /T1 ran concurrently with T2, as 4 of 4 signers saw \(for 20 ms at signer \d\)\. They/)
  assert.match(
    textOf(data),
    /both use bob\. After its decision, T3 waited for T1 to be executed, as 3 of 4 signers saw/,
  )
  assert.match(textOf(data), 'both use carol. T2 was executed by the time that T3 was decided')
  const waitOf = (id: string) =>
    waitSentence(
      timelines.map((one) => one.of(id)),
      1,
    )
  assert.match(waitOf(c), /had to wait for its turn at [34] of 4 signers/)
  assert.match(waitOf(b), 'did not have to wait after its decision: 4 of 4')
})

test('skewed clocks and a lying signer invent neither an overlap nor a wait', () => {
  const apart = { a: [0, 10, 10], b: [11, 20, 20], c: [500, 510, 510] }
  const lie = report(0, { a: [0, 90, 90], b: [1, 80, 80], c: [2, 5, 90] })
  const malformed = { signer: 4, events: new Map([['a', [null, { what: 'proposed', at: 'now' }] as never]]) }
  const data = buildConcurrency(
    PAYMENTS,
    [lie, report(1, apart, 7), report(2, apart, -400), report(3, apart), malformed],
    1,
  )
  assert.equal([data.observer, data.overlaps, data.dependencies.map(({ waitedMs }) => waitedMs)], [1, [], [0, 0]])
  assert.match(
    textOf(data),
    'T1 was executed before T3 arrived, so T3 did not have to wait for it, except at 1 other signer.',
  )
  assert.not.match(textOf(data), /concurrently|waited/)
})

test('what only a liar still has the times for is not confirmed, and its durations are called its own', () => {
  const lie = report(0, { a: [0, 9000, 9000], b: [1, 8000, 8000], c: [2, 5, 9000] })
  const alone = textOf(buildConcurrency(PAYMENTS, [lie, ...[1, 2, 3].map((signer) => report(signer, {}))], 1))
  assert.match(alone, 'It is not confirmed that T1 overlapped with T2 and T3: only 1 of 4 signers saw it.')
  assert.match(alone, 'It is not confirmed that T3 waited for T1: only 1 of 4 signers saw it wait.')
  assert.match(alone, 'The times of T1, T2 and T3 are not confirmed')
  assert.not.match(alone, /ran concurrently|After its decision/)
  const honest = [1, 2, 3].map((signer) => report(signer, { a: [0, 9, 9], b: [1, 8, 8], c: [2, 5, 9] }))
  assert.match(
    textOf(buildConcurrency(PAYMENTS, [lie, ...honest], 1)),
    /as 4 of 4 signers saw \(for \S+ m?s at signer 0\)/,
  )
})

test('one signer neither invents nor lengthens the wait of a single batch', () => {
  const sentenceOf = (...waits: (number | undefined)[]) =>
    waitSentence(
      waits.map((ms) => (ms === undefined ? null : report(0, { a: [0, 5, 5 + ms] }).events.get('a'))),
      1,
    )
  assert.match(sentenceOf(9000, 0, 0, 0), 'did not have to wait after its decision: 3 of 4')
  assert.match(sentenceOf(9000, 12, 3, 0), 'at 3 of 4 signers, at 2 of them for at least 12 ms')
  for (const ms of [0, 9000]) assert.match(sentenceOf(ms, undefined, undefined, undefined), 'is not known')
})

test('a wait is not blamed on a predecessor that was executed already', () => {
  const text = textOf(buildConcurrency(PAYMENTS, [report(0, { a: [0, 9, 9], b: [1, 30, 30], c: [5, 20, 50] })], 0))
  assert.match(text, 'both use bob. T1 was executed by the time that T3 was decided, so it did not delay')
  assert.match(
    text,
    'both use carol. After its decision, T3 waited for T2 to be executed, as 1 of 1 signers saw (for 10 ms',
  )
  assert.match(text, 'At signer 0, T3 waited 20 ms for something that is not drawn')
})

test('one batch, keys of other transactions, missing times and unfinished batches are named as such', () => {
  const rows = [
    subject('a', { x: 1, y: 1 }, { txId: 'first', keys: ['x'] }),
    subject('a', { x: 1, y: 1 }, { txId: 'second', keys: ['x'], index: 1 }),
    subject('b', { y: 2 }),
    subject('c', { z: 1 }, { position: null }),
  ]
  const data = buildConcurrency(rows, [report(0, { a: [0, 9, 9], c: [20] })], 0)
  assert.equal(data.overlaps, [])
  for (const sentence of [
    'T1 and T2 are in one batch',
    'T2 depends on T1, because both use x. T1 comes first in their batch.',
    'T4 depends on T2, because their batches both use y. Whether T4 had to wait is not known.',
    'T3 is not executed yet',
    'Signer 0 lacks the times of T4.',
  ])
    assert.match(textOf(data), sentence)
  const untimed = buildConcurrency(PAYMENTS, [report(0, {})], 0)
  assert.match(textOf(untimed), /no signer has their times.*depends on/)
  assert.equal(overlaps(readSvg(drawConcurrencySvg(untimed))), [])
})

test('two bars share a column only if the batches overlapped, and the diagrams fit', () => {
  const seed = freshSeed()
  const random = new SeededRandom(seed)
  for (let round = 0; round < 100; round++) {
    let at = 0
    const times = Array.from({ length: 2 + (round % (DIAGRAM_LIMITS.timelineTransactions - 1)) }, (_, i) => {
      const [arrived, decided] = [at, at + random.pick([0.25, 4, 300])]
      const executed = decided + random.pick([0, 0.25, 50])
      at = random.pick([arrived + 0.125, executed + 0.01, executed + 60_000])
      return [`b${i}`, [arrived, decided, executed]] as const
    })
    const rows = times.map(([id]) => subject(id, { [`the-account-of-${id}`]: 1 }))
    const data = buildConcurrency(rows, [report(0, Object.fromEntries(times))], 0)
    const lines = drawConcurrencyText(data, SCREEN).split('\n')
    const bars = lines.slice(3, 3 + rows.length)
    const context = `seed ${seed}:\n${lines.join('\n')}`
    assert.ok(lines.every((line) => columns(line) <= SCREEN.width) && bars.every((bar) => bar.includes('●')), context)
    const shared = bars.flatMap((one, i) =>
      bars.slice(i + 1).flatMap((other) => {
        const isShared = [...one].some((cell, column) => '▒░'.includes(cell) && '▒░'.includes(other[column] ?? ' '))
        return isShared ? `${one.split(' ')[0]}${other.split(' ')[0]}` : []
      }),
    )
    assert.equal(
      shared,
      data.overlaps.map(({ first, second }) => first + second),
      context,
    )
    assert.equal(overlaps(readSvg(drawConcurrencySvg(data))), [], context)
  }
})

test.run()
