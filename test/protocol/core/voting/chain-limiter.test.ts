// runs in CI
/** Byzantine root signers cannot keep a batch unexecuted by prolonging its chain of predecessors. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { digestsOf, signOrder } from '../../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { type Batch, makeBatch, type Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { change } from '../membership/eviction.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions } from '../small-cluster.js'

const BOUND_MS = 30_000
/** Without early recovery, only the pause can end a chain. */
const PAUSE_ONLY = { shortWaits: false }

/** A cluster whose last n − q signers are silent, except for the batches that a test hands out. */
class ChainAttack extends SmallCluster {
  readonly honest = [...this.signers.keys()].slice(0, this.manifest.quorum)
  readonly root = this.manifest.n - 1
  readonly forwarder = this.manifest.quorum
  #links = 0

  constructor(options: SmallClusterOptions) {
    super({ deltaMs: 50, priority: 'epoch', ...options, rules: { gossip: false, ...options.rules } })
    this.run(1000)
    this.delay = ({ from, to }) => (Math.max(from, to) < this.forwarder ? HOP_MS : undefined)
  }

  get rootKey(): Uint8Array {
    return this.keys[this.root]?.link ?? new Uint8Array()
  }

  batchOf(transaction: Transaction, sequence = 0): Batch {
    const body = { epoch: 0, initiator: this.root, sequence, time: 0, transactions: [transaction] }
    return makeBatch(FAKE.ed25519, this.manifest.clusterId, this.rootKey, body)
  }

  /** Returns whether the receiver holds the batch afterwards. */
  supply(from: number, to: number, batch: Batch): boolean {
    this.inject(from, to, { type: 'have', batch, certificate: null })
    return this.signers[to]?.journal.hasArrived(batch.id) === true
  }

  /** The two halves of the honest signers get the links in turns, so each link lists the next. */
  addLink(fence?: Transaction): void {
    const link = this.#links++
    const batch = this.batchOf(fence ?? this.transaction([`k${link}`, `k${link + 1}`]), link)
    for (const to of this.honest) if (to % 2 === link % 2) this.supply(this.forwarder, to, batch)
  }

  /** Adds links until all honest signers have executed a transaction, or `ms` have passed. */
  executes(txId: string, ms = BOUND_MS, fence?: Transaction): boolean {
    const isDone = () => this.honest.every((signer) => this.signers[signer]?.journal.hasExecuted(txId))
    for (const end = this.now + ms; this.now < end && !isDone(); this.run(fence ? 250 : 2000)) this.addLink(fence)
    return isDone()
  }

  startChain(): string {
    for (let i = 0; i < 2; i++) this.addLink()
    return this.submit(0, this.transaction(['k0']))
  }

  /** Returns a NOTICE of ballot 0. Its ORDER borrows the votes of the first executed batch. */
  noticeFor(batchId: string): Message {
    const { certificate, value } = this.executed[0]?.[0] ?? {}
    if (certificate?.type !== 'fast' || !value) throw new Error('the first batch did not take the fast path')
    const proof = { type: 'votes', votes: certificate.votes } as const
    const order = signOrder(FAKE, this.manifest, this.rootKey, { batchId, ballot: 0, value, proof })
    const round = { type: 'order', ...digestsOf(this.manifest, order) } as const
    return { type: 'notice', batchId, ballot: 0, heights: new Map(), round }
  }

  fillLimitAt(signer: number): void {
    for (let i = 0; i < LIMITS.undecidedPerInitiator; i++)
      assert.ok(this.supply(this.root, signer, this.batchOf(this.transaction([]))))
  }
}

test('without the pause, a chain keeps a transaction unexecuted', () => {
  const attack = new ChainAttack({ n: 5, rules: { ...PAUSE_ONLY, chainsLimited: false } })
  assert.not.ok(attack.executes(attack.startChain()))
})

test('the chain ends, and its root signer may then propose again', () => {
  const attack = new ChainAttack({ n: 5, rules: PAUSE_ONLY })
  assert.ok(attack.executes(attack.startChain()))
  assert.ok(attack.supply(attack.root, 0, attack.batchOf(attack.transaction(['other']))))
})

test('the chain ends although all signers restart during the pause', () => {
  const attack = new ChainAttack({ n: 5, rules: PAUSE_ONLY })
  const [victim, end] = [attack.startChain(), attack.now + BOUND_MS]
  while (attack.supply(attack.root, 0, attack.batchOf(attack.transaction([]))))
    assert.ok(!attack.executes(victim, 250) && attack.now < end)
  attack.restartEach()
  assert.ok(attack.executes(victim))
})

test('the attacker is evicted although it prolongs a chain, and then copies the fence', () => {
  const attack = new ChainAttack({ n: 5 })
  attack.executes(attack.startChain(), 3000)
  const publicKey = attack.manifest.signers[attack.root]?.publicKey ?? new Uint8Array()
  const { transaction } = change(attack, { type: 'evict', publicKey }, attack.manifest, 2)
  assert.ok(attack.executes(attack.submit(1, transaction), BOUND_MS, transaction))
})

test('a colluder can forward only one batch per hop timeout beyond the limit of its root signer', () => {
  const attack = new ChainAttack({ n: 10 })
  attack.fillLimitAt(0)
  const forward = () => attack.supply(attack.forwarder, 0, attack.batchOf(attack.transaction([])))
  assert.equal([forward(), forward()], [true, false])
  attack.run(attack.manifest.timing.hopTimeoutMs)
  assert.equal([forward(), forward()], [true, false])
})

test('further fences of one root signer are admitted at the same low rate', () => {
  const attack = new ChainAttack({ n: 5 })
  const { transaction } = change(attack, { type: 'renew', time: 1 }, attack.manifest, 2)
  const admitted = [0, 1, 2].map((sequence) => attack.supply(attack.root, 0, attack.batchOf(transaction, sequence)))
  assert.equal(admitted, [true, true, false])
})

test('a root signer cannot exceed its limit alone, even if a quorum consists of all signers', () => {
  const attack = new ChainAttack({ n: 4 })
  attack.fillLimitAt(0)
  assert.not.ok(attack.supply(attack.root, 0, attack.batchOf(attack.transaction([]))))
})

test('a signer that turns a batch away objects at once when more than n − q signers announce it', () => {
  const attack = new ChainAttack({ n: 7 })
  const { id } = attack.propose(0, ['k'])
  assert.ok(attack.runUntil(() => attack.orderAt(0).includes(id)))
  attack.fillLimitAt(0)
  const rival = attack.batchOf(attack.transaction(['k']))
  const objects = (to: number) => {
    attack.supply(to, 0, attack.batchOf(attack.transaction([])))
    attack.forget()
    attack.supply(to, 0, rival)
    attack.inject(to, 0, attack.noticeFor(rival.id))
    return attack.sentOf('certificate', id).some((sent) => sent.to === to)
  }
  assert.equal([objects(1), objects(2)], [false, true])
})

test('once a fence has a certificate, another is admitted only if it is needed', () => {
  const attack = new ChainAttack({ n: 5 })
  const { delay } = attack
  attack.delay = (sent) => (sent.message.type === 'executed' && sent.message.fence !== null ? undefined : delay(sent))
  const { transaction } = change(attack, { type: 'renew', time: 1 }, attack.manifest, 2)
  attack.submit(1, transaction)
  assert.ok(attack.runUntil(() => attack.recordsOf(0, 'certificate').length > 0))
  const copy = attack.batchOf(transaction)
  assert.equal([attack.supply(attack.root, 0, copy), attack.supply(1, 0, copy)], [false, true])
})

test('the NOTICE of a distrusted signer suspends fast finality once more when its batch is needed', () => {
  const attack = new ChainAttack({ n: 7 })
  const { deltaMs } = attack.manifest
  const first = attack.propose(0, ['first'])
  assert.ok(attack.runUntil(() => attack.orderAt(0).includes(first.id)))
  const suspends = (from: number, batchId: string): boolean => {
    attack.inject(from, 0, attack.noticeFor(batchId))
    const { id } = attack.propose(0, [`k${attack.now}`])
    attack.run(3.9 * deltaMs)
    const isLocked = attack.signers[0]?.journal.get(id)?.provisional !== undefined
    assert.ok(attack.runUntil(() => attack.orderAt(0).includes(id)))
    return isLocked
  }
  const [a = '', b = '', missing = ''] = ['a', 'b', 'c'].map((digit) => digit.repeat(64))
  assert.equal([suspends(1, a), suspends(2, b)], [true, true])
  assert.equal(
    [1, 2, 1, 2, 1].map((from) => suspends(from, missing)),
    [false, true, true, false, false],
  )
})

test.run()
