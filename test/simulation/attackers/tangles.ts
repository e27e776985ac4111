/**
 * A tangle: the Byzantine signers hand out a few conflicting batches in different orders. They
 * decide some of them, with a quorum of their choice and often with a mutated vote of their own,
 * and leave the others to recovery.
 */
import { toJson } from '../../../src/lib/base/codec.js'
import { type ArrivalView, viewCodec } from '../../../src/lib/protocol/model/arrival-view.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { type Cluster, type Script, spawn, until } from '../core/cluster.js'
import type { Scheduler } from '../core/scheduler.js'
import { DELTA_MS, type Focus } from '../core/variation.js'
import type { Dice } from '../dice.js'
import type { Adversary } from './adversary.js'
import type { Forger } from './forger.js'
import { Mutations, rootOf } from './mutator/mutation.js'
import { Rigger } from './rigger.js'

/** Each round has one tangle on each of these keys. */
const KEYS = ['tangle:0', 'tangle:1', 'tangle:2']
/** The longest wait for the end of a round, in recovery timeouts. */
const ROUND_TIMEOUTS = 4

export class Tangles {
  readonly #mutations: Mutations

  constructor(
    private readonly cluster: Cluster,
    private readonly adversary: Adversary,
    private readonly scheduler: Scheduler,
    private readonly focus: Focus,
    private readonly dice: Dice,
  ) {
    this.#mutations = new Mutations(dice)
  }

  /** Returns the keys that were attacked. */
  *run(): Script<string[][]> {
    const { cluster, dice, focus } = this
    const limitMs = ROUND_TIMEOUTS * cluster.manifest.timing.recoveryTimeoutMs
    for (let round = 0; round < focus.tangles; round++) {
      if (round > 0 && dice.chance(focus.renewalShare)) {
        const { epoch } = cluster.manifest
        cluster.reconfigure('renew', 0)
        yield* until(() => cluster.manifest.epoch > epoch, limitMs, DELTA_MS)
        yield dice.pick([1, 4]) * DELTA_MS
      }
      const { forger } = this.adversary
      if (!forger) break
      const tangles = KEYS.map((key) => this.#newTangle(forger, key))
      for (const batches of tangles) this.#supply(forger, batches, forger.honest)
      yield 5
      for (const batches of tangles) spawn(cluster, this.#decideSome(forger, batches))
      if (focus.losesStore && round === 0) {
        const victim = dice.pick(forger.honest)
        cluster.loseStore(victim)
        yield DELTA_MS
        for (const batches of tangles) this.#supply(forger, batches, [victim])
      }
      const isOpen = (host: number) => cluster.journalOf(host)?.undecided.size !== 0
      yield* until(() => !forger.honest.some(isOpen), limitMs, DELTA_MS)
    }
    return focus.tangles > 0 ? KEYS.map((key) => [key]) : []
  }

  #newTangle(forger: Forger, key: string): Batch[] {
    const { dice, focus } = this
    const length = Math.min(focus.maxTangled, dice.pick([1, 3, 3, 3, 4, 5]))
    const batches = Array.from({ length }, () => forger.batch(forger.transaction([key])))
    if (dice.chance(0.4) || focus.isPaced) for (const { id } of batches) this.scheduler.abandoned.add(id)
    return batches
  }

  /** Two camps get two orders. Rotations give a majority for each step of a cycle. */
  #supply(forger: Forger, batches: readonly Batch[], receivers: readonly number[]): void {
    const { dice } = this
    const cut = 1 + dice.upTo(Math.max(0, batches.length - 2))
    const other = dice.chance(0.7) ? [...batches.slice(cut), ...batches.slice(0, cut)] : dice.shuffled(batches)
    for (const [i, host] of dice.shuffled(receivers).entries())
      for (const batch of i % 2 === 0 ? other : batches) forger.supply(batch, [host])
  }

  *#decideSome(forger: Forger, batches: readonly Batch[]): Script {
    const { dice } = this
    const { isPaced } = this.focus
    for (const [i, batch] of dice.shuffled(batches).entries()) {
      if (isPaced ? i > 0 : batches.length > 1 && dice.chance(0.5)) continue
      const mutate = (view: ArrivalView) => (dice.chance(0.7) ? this.#mutate(view) : view)
      const certificate =
        batches.length === 1 || dice.chance(0.15)
          ? forger.fastCertificate(batch.id, forger.manifest.fastQuorum, mutate)
          : yield* this.#order(forger, batch, batches)
      if (certificate) forger.send({ type: 'certificate', certificate }, forger.honest)
    }
    for (const { id } of batches) this.#mutations.samples.addBatchId(id)
  }

  /** Runs ballot 0 for a value that lists or omits another batch, if some quorum gives one. */
  *#order(forger: Forger, batch: Batch, batches: readonly Batch[]): Script<Certificate | undefined> {
    const { dice } = this
    const other = dice.pick(batches.filter((one) => one !== batch))
    const order = new Rigger(forger, batches).firstOrder({ batch, other, isBehind: dice.chance(0.2) }, false)
    if (!order) return undefined
    const root = forger.hostOf(batch.initiator)
    forger.send({ type: 'order', order }, forger.honest, root)
    if (forger.manifest.hasLockRound) {
      yield* until(() => forger.lock(order), 5 * DELTA_MS)
      const lock = forger.lock(order)
      if (lock) forger.send({ type: 'lock', batchId: batch.id, lock }, forger.honest, root)
    }
    yield* until(() => forger.slowCertificate(order), 5 * DELTA_MS)
    return forger.slowCertificate(order)
  }

  #mutate(view: ArrivalView): ArrivalView {
    const mutations = this.#mutations
    const plain = toJson(viewCodec, view)
    mutations.samples.add(rootOf(viewCodec), plain)
    for (const mutation of mutations.chooseField(viewCodec, plain)) {
      const mutated = mutations.apply(viewCodec, view, mutation)
      if (mutated) return mutated
    }
    return view
  }
}
