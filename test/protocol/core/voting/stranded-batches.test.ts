// runs in CI
/**
 * Byzantine signers can fill each honest signer's limit for a root signer with other batches
 * (PROPOSE-14). These are then never decided, so nothing may wait for a batch just because one
 * honest signer holds it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { maxUnexecutedPerRoot } from '../../../../src/lib/protocol/model/cluster-size-limits.js'
import {
  encodeReports,
  fairOrderOf,
  fairThresholdsOf,
  millisecondsOf,
} from '../../../../src/lib/protocol/model/fair-order.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

type Content = Omit<Parameters<typeof makeBatch>[3], 'epoch' | 'initiator' | 'sequence'>

// The lowest limit for a root signer keeps the piles small.
const { pendingPerChange } = LIMITS
test.before(() => void Object.assign(LIMITS, { pendingPerChange: 400 }))
test.after(() => void Object.assign(LIMITS, { pendingPerChange }))

/** The last two signers are Byzantine. They stay connected, and respond to nothing. */
class Story extends SmallCluster {
  readonly root = this.manifest.n - 1
  readonly honest = [...this.signers.keys()].slice(0, -2)
  isSplit = false

  constructor(options: SmallClusterOptions) {
    super({ tolerance: '1/3', rules: { gossip: false }, ...options })
    this.delay = ({ from, to }) => (this.isSplit || Math.max(from, to) >= this.root - 1 ? undefined : HOP_MS)
  }

  /** Hands each honest signer its own batches, while the honest signers cannot reach each other. */
  strand(content: () => Content = () => ({ time: 1, transactions: [this.transaction(['k'])] })): void {
    const { link } = present(this.keys[this.root], 'keys')
    this.isSplit = true
    for (let i = 0; i < maxUnexecutedPerRoot(this.manifest); i++) {
      for (const signer of this.honest) {
        const body = { epoch: 0, initiator: this.root, sequence: 1000 * signer + i, ...content() }
        const batch = makeBatch(FAKE.ed25519, this.manifest.clusterId, link, body)
        this.inject(this.root - 1, signer, { type: 'have', batch, certificate: null })
      }
      if (i >= LIMITS.undecidedPerInitiator - 1) this.run(this.manifest.timing.hopTimeoutMs)
    }
    this.run(this.manifest.timing.sequenceWaitMs)
    this.isSplit = false
    this.forget()
  }
}

test('READ-22: a linearizable read does not wait for them', () => {
  const story = new Story({ n: 7 })
  story.strand()
  const { id } = story.propose(0, ['k'])
  assert.ok(story.runUntil(() => story.orderAt(1).includes(id)))
  const reads = [story.read(1, ['k']), story.read(1, null)]
  assert.ok(story.runUntil(() => reads.every((isLevel) => isLevel())))
  assert.equal(story.orderAt(1), [id])
})

test('READ-3: a signer that holds more than a page of them still responds to a read', () => {
  const { idsPerPage } = LIMITS
  Object.assign(LIMITS, { idsPerPage: 16 })
  try {
    const story = new Story({ n: 7 })
    story.strand()
    assert.ok(present(story.signers[0], 'a signer').journal.undecided.size > LIMITS.idsPerPage)
    const reads = [story.read(1, ['k']), story.read(1, null)]
    assert.ok(story.runUntil(() => reads.every((isLevel) => isLevel())))
  } finally {
    Object.assign(LIMITS, { idsPerPage })
  }
})

for (const path of ['fast', 'slow'])
  test(`READ-22: it waits for a batch whose ${path} certificate none of the responders has`, () => {
    const attack = new Attack({ n: 4, liars: [3], tolerance: '1/3' })
    const [{ cluster }, batch] = [attack, attack.batch(3)]
    attack.arrive(batch, path === 'fast' ? attack.honest : [0, 1])
    const order = attack.orderOfVotes(batch, attack.votes(batch, [0, 1, 3]))
    if (path === 'slow') attack.order(order, [0, 1])
    attack.showLock(batch, attack.lock(order), [0, 1])
    attack.isHeld = ({ from }) => from === 0
    attack.give(path === 'fast' ? attack.fast(batch, [0, 1, 2, 3]) : attack.certified(order), [0])
    assert.equal(cluster.orderAt(0), [batch.id])
    const isLevel = cluster.read(2, ['k'])
    cluster.inject(3, 2, { type: 'news', number: cluster.lastReadNumber, ids: [], isAll: true })
    cluster.run(10 * HOP_MS)
    assert.not(isLevel())
    attack.isHeld = () => false
    assert.ok(cluster.runUntil(isLevel))
    assert.equal(cluster.orderAt(2), [batch.id])
  })

test('REPORT-21: with fair order, a transaction is executed although they contain it', () => {
  const story = new Story({ n: 7, timeBoundMs: 10_000, order: 'fair' })
  const { honest, root, manifest } = story
  const transactions = [story.transaction(['k'])]
  story.isSplit = true
  const [txId = ''] = story.broadcast(transactions, honest)
  for (const signer of honest) story.inject(root, signer, { type: 'report-request', epoch: 0, attempt: 1, after: null })
  story.run(manifest.timing.recoveryTimeoutMs)
  const reports = story.sentOf('report').flatMap(({ to, message }) => (to === root ? [message.report] : []))
  const timeMs = millisecondsOf(present(fairOrderOf(reports, fairThresholdsOf(manifest))[0], 'a majority time'))
  story.strand(() => ({
    time: Math.floor(timeMs / 1000),
    ms: timeMs % 1000,
    transactions,
    reports: encodeReports(reports),
  }))
  assert.is(story.signers[0]?.journal.undecided.size, maxUnexecutedPerRoot(manifest))
  assert.ok(story.runUntil(() => honest.every((signer) => story.signers[signer]?.journal.hasExecuted(txId))))
})

test('LOSS-29: a signer that has lost its records returns without admitting them all', () => {
  const story = new Story({ n: 10, entersEpochs: true })
  story.strand()
  story.crash(0)
  story.records[0]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' })
  story.restart(0)
  const hasReturned = () => story.honest.every((signer) => story.signers[signer]?.journal.manifest.epoch === 1)
  assert.ok(story.runUntil(hasReturned))
})

test.run()
