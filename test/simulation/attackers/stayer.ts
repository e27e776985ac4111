/**
 * An attacker that stays. It deals each honest signer a private stock of batches, and spends one on
 * each ballot of another batch: as a predecessor in its promise, or as a late blocker.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { blankPromise } from '../../../src/lib/protocol/attacks/ballot-manipulation-attack.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { type Observer, type Script, spawn } from '../core/cluster.js'
import type { Forger } from './forger.js'
import { Rigger } from './rigger.js'

export const ATTACKED_KEY = 'attacked'

export class Stayer implements Observer {
  /** The batches that the attackers have not spent, each with a signer that was given it. */
  readonly #stock: { batch: Batch; keeper: number }[] = []
  readonly #attackedBallots = new Set<string>()
  readonly #spentAsBlockers = new Set<Id>()
  /** A repeated sequence number would be evidence, and make the attacker a suspect at once. */
  #sequence = 0

  constructor(
    private readonly forger: Forger,
    private readonly isCostly: boolean,
  ) {}

  /** Renews the stocks for as long as the epoch lasts. */
  *run(): Script {
    const { cluster, dice, honest, manifest } = this.forger
    const first = dice.pick([4, 12, 12, 30, 30, 90])
    const pauseMs = this.isCostly ? 3000 : dice.pick([2000, 8000, 30_000])
    for (let count = first; cluster.manifest.epoch === manifest.epoch; count = 1 + dice.upTo(1)) {
      for (let i = 0; i < count; i++) this.#deal(dice.pick(honest))
      yield pauseMs
    }
  }

  nextSequence(): number {
    return this.#sequence++
  }

  /** Each batch conflicts with the next, so that one can be the predecessor of another. */
  #deal(keeper: number): void {
    const { forger } = this
    const sequence = this.nextSequence()
    const keys = [`link:${sequence}`, `link:${sequence + 1}`, ...(forger.dice.chance(0.3) ? [ATTACKED_KEY] : [])]
    const length = this.isCostly ? forger.dice.pick([2, 16, 32]) : 1
    const transactions = Array.from({ length }, () => forger.transaction(keys))
    const batch = forger.batch(transactions, { sequence })
    // A batch executes nothing unless most signers get it within the time bound.
    forger.supply(batch, this.isCostly && forger.dice.chance(0.5) ? forger.honest : [keeper])
    this.#stock.push({ batch, keeper })
    // Recoveries that cannot finish take the room for early ones (TIMEOUT-13).
    if (forger.dice.chance(0.3)) this.#requestBallot(batch.id, keeper)
  }

  #requestBallot(batchId: Id, host: number): void {
    const { forger } = this
    for (const liar of forger.liars) {
      const { crypto, blsSecretKey } = forger.keysOf(liar)
      const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(forger.manifest, batchId, 1))
      forger.send({ type: 'timeout', batchId, ballot: 1, signature }, [host], liar)
    }
  }

  onSent(from: number, _to: number, sent: Message): void {
    const { cluster, honest, manifest } = this.forger
    const message = sent.type === 'forwarded' ? sent.message : sent
    if (message.type !== 'prepare' || !honest.includes(from) || cluster.manifest.epoch !== manifest.epoch) return
    const name = `${message.batchId} ${message.ballot}`
    if (this.#attackedBallots.has(name) || this.#spentAsBlockers.has(message.batchId)) return
    this.#attackedBallots.add(name)
    spawn(cluster, this.#attack(from, message))
  }

  *#attack(coordinator: number, { batchId, ballot }: MessageOf<'prepare'>): Script {
    const { forger } = this
    const { cluster, dice, manifest } = forger
    const target = cluster.journalOf(coordinator)?.get(batchId)?.batch
    const spent = target && this.#takeRivalOf(target)
    if (!spent) return
    // The coordinator waits for the justification of this invented blocker.
    if (dice.chance(0.5)) forger.send({ type: 'blockers', batchId, ballot, ids: ['ab'.repeat(32)] }, [coordinator])
    if (dice.chance(0.5)) return yield* this.#makeBlocker(spent, target)
    yield dice.pick([0, 0.9, 1.9]) * manifest.timing.hopTimeoutMs
    for (const liar of forger.liars) {
      const promise = blankPromise(forger.keysOf(liar), batchId, ballot, { heights: new Map(), pending: [spent.id] })
      forger.send({ type: 'promise', batchId, ballot, promise }, [coordinator], liar)
    }
  }

  #takeRivalOf(target: Batch): Batch | undefined {
    const place = this.#stock.findIndex(({ batch, keeper }) => {
      const journal = this.forger.cluster.journalOf(keeper)
      const conflicts = journal?.fences.includes(target.id) || batch.keys.some((key) => target.keys.includes(key))
      return conflicts && batch.id !== target.id && journal?.undecided.has(batch.id)
    })
    return place < 0 ? undefined : this.#stock.splice(place, 1)[0]?.batch
  }

  /** Has one signer endorse a value that omits the target, after that signer's promise. */
  *#makeBlocker(batch: Batch, target: Batch): Script {
    const { forger } = this
    this.#spentAsBlockers.add(batch.id)
    forger.supply(batch, forger.honest)
    yield forger.dice.pick([60, 500])
    const order = new Rigger(forger, []).firstOrder({ batch, other: target, isBehind: false }, false)
    if (order) forger.send({ type: 'order', order }, [forger.dice.pick(forger.honest)], forger.hostOf(batch.initiator))
  }
}
