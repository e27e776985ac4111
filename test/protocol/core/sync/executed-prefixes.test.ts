/** READ-25: fresh reads without keys. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { batchOf, HOP_MS, SmallCluster } from '../small-cluster.js'

const READER = 4
const PAGE = 4
const { idsPerPage } = LIMITS
test.before(() => void Object.assign(LIMITS, { idsPerPage: PAGE }))
test.after(() => void Object.assign(LIMITS, { idsPerPage }))

function clusterWith(batches: number): SmallCluster {
  const cluster = new SmallCluster({ n: 5, fanout: 8 })
  for (let i = 0; i < batches; i++) assert.ok(cluster.settle(cluster.propose(i % 3, [`k${i}`]).id))
  return cluster
}

const read = (cluster: SmallCluster) => cluster.read(READER, null)

/** Commits a batch that does not reach the reader. */
function commitHidden(cluster: SmallCluster): string {
  cluster.delay = ({ to }) => (to === READER ? undefined : HOP_MS)
  const missed = cluster.propose(0, ['hidden']).id
  cluster.delay = ({ to, message }) => (to === READER && batchOf(message) === missed ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => [0, 1, 2, 3].every((signer) => cluster.orderAt(signer).includes(missed))))
  return missed
}

test('a read ends in a long epoch, and the next one does not list its batches again', () => {
  const cluster = clusterWith(5 * PAGE)
  assert.ok(cluster.runUntil(read(cluster)))
  cluster.run(10 * HOP_MS)
  const before = cluster.sentOf('news').length
  assert.ok(cluster.runUntil(read(cluster)))
  const responses = cluster.sentOf('news').slice(before)
  assert.ok(responses.length > 0)
  for (const { message } of responses) assert.equal([message.isAll, message.ids, message.log?.ids], [true, [], []])
})

for (const later of [0, 1, 2 * PAGE])
  test(`a read waits for a missed batch that ${later} batches follow`, () => {
    const cluster = clusterWith(2 * PAGE)
    const missed = commitHidden(cluster)
    for (let i = 0; i < later; i++) assert.ok(cluster.settle(cluster.propose(1, ['later']).id))
    const isLevel = read(cluster)
    cluster.run(40 * HOP_MS)
    assert.not(isLevel() || cluster.orderAt(READER).includes(missed))
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(isLevel))
    assert.ok(cluster.orderAt(READER).includes(missed))
  })

test('a signer that has restarted does not believe a prefix of its earlier run', () => {
  const cluster = clusterWith(2 * PAGE)
  assert.ok(cluster.runUntil(read(cluster)))
  const { message } = present(
    cluster.sentOf('news-request').findLast(({ from, to }) => from === READER && to === 0),
    'a request',
  )
  const listedFrom = () => {
    cluster.inject(READER, 0, message)
    return cluster.sentOf('news').at(-1)?.message.log?.from
  }
  assert.ok(Number(listedFrom()) >= PAGE)
  cluster.restartEach()
  cluster.run(20 * HOP_MS)
  assert.is(listedFrom(), 0)
})

test('a response to a request of an earlier run does not move the prefix', () => {
  const cluster = clusterWith(2 * PAGE)
  assert.ok(cluster.runUntil(read(cluster)))
  cluster.run(10 * HOP_MS)
  const stale = present(
    cluster.sentOf('news').findLast(({ to }) => to === READER),
    'a response',
  )
  cluster.delay = ({ message }) => (message.type === 'news' ? undefined : HOP_MS)
  cluster.crash(READER)
  cluster.restart(READER)
  cluster.run(20 * HOP_MS)
  cluster.inject(stale.from, READER, stale.message)
  cluster.forget()
  read(cluster)
  assert.equal(cluster.sentOf('news-request').find(({ to }) => to === stale.from)?.message.prefix?.length, 0)
})

test('a response without a log does not replace one that lists a missed batch in its log', () => {
  const cluster = clusterWith(1)
  commitHidden(cluster)
  const isLevel = read(cluster)
  const number = cluster.lastReadNumber
  cluster.run(4 * HOP_MS)
  for (const signer of [0, 1, 2, 3]) cluster.inject(signer, READER, { type: 'news', number, ids: [], isAll: true })
  assert.not(isLevel())
})

test('READ-34: a first read needs one request to each signer, also some time after a restart', () => {
  const cluster = clusterWith(5 * PAGE)
  for (const restarts of [false, true]) {
    if (restarts) cluster.restartEach()
    cluster.run(5_000)
    cluster.forget()
    assert.ok(cluster.runUntil(read(cluster)))
    assert.is(cluster.sentOf('news-request').length, 4)
  }
})

test('a read of a key does not wait behind a read without keys', () => {
  const cluster = clusterWith(1)
  cluster.delay = ({ message }) => (message.type === 'news-request' && message.reached ? undefined : HOP_MS)
  read(cluster)
  assert.ok(cluster.runUntil(cluster.read(READER, ['k0']), 10 * HOP_MS))
})

test.run()
