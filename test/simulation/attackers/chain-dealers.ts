/**
 * Colluders that deal a chain of private batches to groups of honest signers. Their promises reveal each
 * batch as the predecessor of the one before it, so a write behind the chain waits for one recovery each.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { present } from '../../../src/lib/base/errors.js'
import { blankPromise } from '../../../src/lib/protocol/attacks/ballot-manipulation-attack.js'
import { timestampAt } from '../../../src/lib/protocol/model/batch-time.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { timeoutDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { type Observer, type Script, spawn } from '../core/cluster.js'
import type { Forger } from './forger.js'
import { ATTACKED_KEY } from './stayer.js'

export interface DealingPlan {
  /** How many honest signers get each batch. */
  copies: number
  /** How many undecided batches each colluder keeps. */
  stock: number
  /** How many batches of each group are decoys, whose recoveries take the room for early ones (TIMEOUT-13). */
  decoys: number
  /** Whether each colluder has a batch certified above its first ones, so that their numbers stop counting. */
  hidesNumbers: boolean
  /** Whether the colluders replace the batches that are decided. */
  renews: boolean
}

export class ChainDealers implements Observer {
  readonly #groups: number[][] = []
  readonly #batchesOf = new Map<number, Batch[]>()
  readonly #nextLinks = new Map<Id, Batch>()
  #lastLink: Batch | undefined
  #links = 0
  #dealt = 0

  constructor(
    private readonly forger: Forger,
    private readonly plan: DealingPlan,
  ) {
    const honest = forger.dice.shuffled(forger.honest)
    while (honest.length >= plan.copies) this.#groups.push(honest.splice(0, plan.copies))
  }

  /** Deals the chain, and shows its first batch, which has the attacked key, to all honest signers. */
  *begin(): Script {
    const { forger, plan } = this
    const first = this.#link(forger.dice.pick(forger.liars), [ATTACKED_KEY])
    if (plan.hidesNumbers) {
      this.#refill(2 * forger.manifest.window - 1)
      yield* this.#certifyOneEach()
    }
    this.#refill(plan.stock)
    forger.supply(first, forger.honest)
    yield 300
  }

  *renew(): Script {
    for (; ; yield 500) this.#refill(this.plan.stock)
  }

  #refill(stock: number): void {
    const { forger, plan } = this
    const undecided = new Map(forger.liars.map((liar) => [liar, this.#undecidedOf(liar)]))
    // They take turns, so that the chain has all links that fit a window before the first that does not.
    for (let place = 0; place < stock; place++)
      for (const [liar, count] of undecided) {
        if (place < count) continue
        const group = present(this.#groups[this.#dealt % this.#groups.length], 'a group')
        const isDecoy = this.#dealt++ < plan.decoys * this.#groups.length
        const batch = isDecoy ? this.#batch(liar, [`decoy:${this.#dealt}`]) : this.#link(liar, [])
        forger.supply(batch, group)
        if (isDecoy) spawn(forger.cluster, this.#requestBallot(batch, group))
      }
  }

  *#certifyOneEach(): Script {
    const { forger } = this
    const batches = forger.liars.map((liar) => this.#batch(liar, []))
    for (const batch of batches) forger.supply(batch, forger.honest)
    yield 2 * forger.manifest.timing.sequenceWaitMs
    for (const { id } of batches) {
      const certificate = forger.fastCertificate(id)
      if (certificate) forger.send({ type: 'certificate', certificate }, forger.honest)
    }
  }

  *#requestBallot({ id: batchId }: Batch, group: readonly number[]): Script {
    const { forger } = this
    yield 2 * forger.manifest.timing.sequenceWaitMs
    for (const liar of forger.liars) {
      const { crypto, blsSecretKey } = forger.keysOf(liar)
      const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(forger.manifest, batchId, 1))
      forger.send({ type: 'timeout', batchId, ballot: 1, signature }, group, liar)
    }
  }

  #undecidedOf(liar: number): number {
    const { cluster, honest } = this.forger
    const journal = present(cluster.journalOf(present(honest[0], 'an honest signer')), 'a journal')
    return (this.#batchesOf.get(liar) ?? []).filter(({ id }) => !journal.isDecided(id)).length
  }

  /** Each link conflicts only with its neighbours, so that no honest vote reveals the rest of the chain. */
  #link(liar: number, keys: readonly string[]): Batch {
    const link = this.#batch(liar, [...keys, `link:${this.#links}`, `link:${++this.#links}`])
    if (this.#lastLink) this.#nextLinks.set(this.#lastLink.id, link)
    this.#lastLink = link
    return link
  }

  #batch(liar: number, keys: string[]): Batch {
    const { forger } = this
    const { cluster, manifest } = forger
    const { self, crypto, linkSecretKey } = forger.keysOf(liar)
    const earlier = getOrAdd(this.#batchesOf, liar, () => [])
    const header = { epoch: manifest.epoch, initiator: self, sequence: earlier.length }
    const body = { ...header, ...timestampAt(manifest, cluster.unixMs), transactions: [forger.transaction(keys)] }
    const batch = makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, body)
    earlier.push(batch)
    return batch
  }

  onSent(from: number, to: number, sent: Message): void {
    const message = sent.type === 'forwarded' ? sent.message : sent
    if (message.type !== 'prepare' || !this.forger.liars.includes(to)) return
    const coordinator = sent.type === 'forwarded' ? this.forger.hostOf(sent.coordinator) : from
    const { batchId, ballot } = message
    const next = this.#nextLinks.get(batchId)
    if (next) spawn(this.forger.cluster, this.#promise(to, coordinator, { batchId, ballot }, next))
  }

  *#promise(liar: number, coordinator: number, about: { batchId: Id; ballot: number }, next: Batch): Script {
    const { forger } = this
    yield 1
    const view = { heights: new Map(), pending: [next.id] }
    const promise = blankPromise(forger.keysOf(liar), about.batchId, about.ballot, view)
    forger.send({ type: 'promise', ...about, promise }, [coordinator], liar)
  }
}
