// runs in CI
/** A node keeps up with the honest signers while it reads a false or slow log (SYNC-23, SYNC-27). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { Alone, batchOn, chained, EVERYONE, manifest } from '../../following/lone-learner.js'
import { batchOf, HOP_MS, SmallCluster } from '../small-cluster.js'

const [VICTIM, HONEST] = [0, 1]
/** Less than the interval of the periodic comparisons, and a twentieth of a turn. */
const PROMPT_MS = 900

const invented = (number: number) => number.toString(16).padStart(64, '0')

/** The last f signers show the victim endless logs, and can hide batches from it. */
class FalseLogs {
  readonly cluster: SmallCluster
  readonly liars: number[]
  /** Batches that the liars put on their next pages, and do not supply either. */
  alsoListed: string[] = []
  #isHiding = false
  readonly #hidden = new Set<string>()
  readonly #positions = new Map<number, number>()

  constructor(n: number, rules = {}) {
    const timing = { syncIntervalMs: 600_000 }
    this.cluster = new SmallCluster({ n, tolerance: '1/3', fanout: n, timing, rules })
    this.liars = [...this.cluster.signers.keys()].slice(this.cluster.manifest.quorum)
    this.cluster.delay = ({ from, to, message }) => {
      if (to !== VICTIM) return HOP_MS
      const isOfLiar = this.liars.includes(from)
      const isHidden = this.#isHiding || (this.#hidden.has(batchOf(message) ?? '') && message.type !== 'have')
      return isOfLiar || isHidden ? undefined : HOP_MS
    }
  }

  /** The liars claim a lead, so that the victim requests their logs. */
  begin(): void {
    for (const liar of this.liars)
      this.cluster.inject(liar, VICTIM, { type: 'sync', executed: 10 ** 6, digest: invented(0), from: 0 })
    this.list()
  }

  list(): void {
    for (const liar of this.liars) {
      const from = this.#positions.get(liar) ?? 0
      const ids = [invented(from + 1), ...this.alsoListed]
      this.#positions.set(liar, from + ids.length)
      this.cluster.inject(liar, VICTIM, { type: 'page', from, ids, executed: 10 ** 6, pruned: 0 })
    }
    this.alsoListed = []
  }

  /**
   * Returns batches on a rare key that all signers but the victim have executed. Once they are older
   * than `reachBackMs`, later votes do not name them, so that only a log can.
   */
  hide(count: number, ageMs = 1.5 * this.cluster.manifest.timing.reachBackMs): string[] {
    const { cluster } = this
    this.#isHiding = true
    const ids = Array.from({ length: count }, () => {
      const { id } = cluster.propose(present(this.liars[0], 'a liar'), ['rare'])
      assert.ok(cluster.runUntil(() => cluster.signers[HONEST]?.journal.isExecuted(id) === true))
      this.#hidden.add(id)
      return id
    })
    cluster.run(ageMs)
    this.#isHiding = false
    return ids
  }

  /** Lets time pass, with a further page in every 50 ms. */
  runUntil(holds: () => boolean, limitMs: number, meanwhile = () => {}): boolean {
    for (const end = this.cluster.now + limitMs; this.cluster.now < end && !holds(); this.cluster.run(50)) {
      this.list()
      meanwhile()
    }
    return holds()
  }

  /** Whether the victim executes a write that follows the hidden batches. */
  executesNextWrite(limitMs: number, meanwhile?: () => void): boolean {
    const { id } = this.cluster.propose(HONEST, ['rare'])
    return this.runUntil(() => this.cluster.signers[VICTIM]?.journal.isExecuted(id) === true, limitMs, meanwhile)
  }
}

for (const n of [4, 7])
  test(`a signer of ${n} promptly gets each batch that is hidden from it, while it reads an endless log`, () => {
    const attack = new FalseLogs(n)
    attack.begin()
    for (let round = 0; round < 3; round++) {
      attack.hide(1)
      assert.ok(attack.executesNextWrite(PROMPT_MS), `round ${round}`)
    }
  })

test('it does so on new links, over which it has read no honest log yet', () => {
  const attack = new FalseLogs(4)
  attack.hide(1)
  for (const other of [1, 2]) attack.cluster.cut(VICTIM, other)
  attack.begin()
  for (const other of [1, 2]) attack.cluster.join(VICTIM, other)
  assert.ok(attack.executesNextWrite(PROMPT_MS))
})

test('it does so if the hidden batches fill several pages, and the false log lists them too', () => {
  const { idsPerPage } = LIMITS
  Object.assign(LIMITS, { idsPerPage: 8 })
  try {
    const attack = new FalseLogs(4)
    attack.alsoListed = attack.hide(5 * LIMITS.idsPerPage)
    attack.begin()
    assert.ok(attack.executesNextWrite(2 * PROMPT_MS))
  } finally {
    Object.assign(LIMITS, { idsPerPage })
  }
})

test('it does so while the liar prolongs the wait for attestations of the hidden batches', () => {
  const attack = new FalseLogs(4)
  const { cluster } = attack
  const { delay } = cluster
  const filler = Array.from({ length: 100 }, (_, i) => invented(10_000 + i))
  attack.alsoListed = [...attack.hide(1, 5 * HOP_MS), ...filler]
  // The honest signers have different certificates, so the response of the liar matters.
  cluster.delay = (sent) => {
    const { from, message } = sent
    if (from === 2 && message.type === 'certified')
      message.items = message.items.map(({ batchId, digest }) => ({ batchId, digest: digest && invented(0) }))
    return delay(sent)
  }
  attack.begin()
  const drip = () =>
    cluster.inject(3, VICTIM, { type: 'certified', items: [{ batchId: present(filler.pop(), 'an id'), digest: null }] })
  assert.ok(attack.executesNextWrite(PROMPT_MS, drip))
})

test('an endless log does not hold up a signer that has lost its store', () => {
  const attack = new FalseLogs(7)
  const { cluster } = attack
  attack.hide(3)
  cluster.crash(VICTIM)
  cluster.records[VICTIM]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' })
  cluster.executed[VICTIM] = []
  cluster.restart(VICTIM)
  attack.begin()
  const hasCaughtUp = () => cluster.orderAt(VICTIM).length === 3
  assert.ok(attack.runUntil(hasCaughtUp, PROMPT_MS))
})

/**
 * Lets a peer catch up with a log, which signer 0 lists first. Each signer supplies `perStep` of the
 * requested batches in every step of 20 ms. Returns the time, and how many batches were requested.
 */
function catchUp(count: number, perStep: (signer: number, step: number) => number) {
  const haves = chained(...Array.from({ length: count }, () => batchOn('k')))
  const byId = new Map(haves.map((have) => [have.batch.id, have]))
  const ids = [...byId.keys()]
  const alone = new Alone()
  const queues = EVERYONE.map((): MessageOf<'have'>[] => [])
  const requested = EVERYONE.map(() => 0)
  let step = 0
  for (; alone.learner.journal.logs.count < count && step < 3000; step++) {
    const [syncs, fetches] = [alone.sent('sync'), alone.sent('fetch')]
    alone.forgetSent()
    for (const { to, message } of syncs) {
      const { from } = message
      alone.tell(to, { type: 'page', from, ids: ids.slice(from, from + LIMITS.idsPerPage), executed: count, pruned: 0 })
    }
    for (const { to, message } of fetches) {
      queues[to]?.push(...message.ids.map((id) => present(byId.get(id), 'a batch')))
      requested[to] = (requested[to] ?? 0) + message.ids.length
    }
    for (const [signer, queue] of queues.entries()) alone.tell(signer, ...queue.splice(0, perStep(signer, step)))
    alone.pass(20)
  }
  return { tookMs: 20 * step, requested }
}

test('a signer that supplies one real batch at a time does not set the pace of a peer', () => {
  const { tookMs } = catchUp(300, (signer, step) => (signer === 0 ? Number(step % 4 === 0) : 64))
  assert.ok(tookMs < 2 * PROMPT_MS, `${tookMs} ms`)
})

test('a peer fetches each batch once from a signer that supplies them steadily', () => {
  assert.equal(catchUp(600, () => 8).requested, [600, 0, 0, 0])
})

test('a signer loses its turn on time, although it keeps supplying batches of a long list', () => {
  const alone = new Alone({ linked: [0, 1] })
  const haves = chained(...Array.from({ length: 30 }, () => batchOn('k')))
  const fillers = Array.from({ length: 4 * LIMITS.idsPerPage }, (_, i) => invented(i))
  const page = (ids: string[]) => ({ type: 'page' as const, from: 0, ids, executed: ids.length, pruned: 0 })
  alone.tell(0, page([...haves.map(({ batch }) => batch.id), ...fillers]))
  alone.tell(1, page([batchOn('other').id]))
  const turnMs = 4 * manifest.timing.recoveryTimeoutMs
  for (const [second, have] of haves.entries()) {
    alone.pass(1000)
    if (1000 * second <= turnMs) alone.forgetSent()
    alone.tell(0, have)
  }
  assert.equal(alone.sent('fetch', 0), [])
})

test('without otherLogsFollowed, the endless log keeps a hidden batch from the signer', () => {
  const attack = new FalseLogs(4, { otherLogsFollowed: false })
  attack.begin()
  attack.hide(1)
  assert.not.ok(attack.executesNextWrite(PROMPT_MS))
})

test.run()
