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
  /** How many of the colluders deal batches. The others only promise, so they never become suspects. */
  dealers: number
  /** How many undecided batches each dealer keeps. */
  stock: number
  /**
   * The sequence numbers of a dealer. Beyond its window, `descending` ones count down from another high
   * number for each group. With `repeated` ones, each group gets the same numbers, which leaves evidence.
   */
  numbers: 'ascending' | 'descending' | 'repeated'
  /** How many batches of each group are decoys, whose recoveries take the room for early ones (TIMEOUT-13). */
  decoys: number
  /** Whether each dealer has a batch certified above its first ones, in order to hide their numbers. */
  hidesNumbers: boolean
  /** Whether the colluders replace the batches that are decided. */
  renews: boolean
}

export class ChainDealers implements Observer {
  readonly #dealers: number[]
  readonly #groups: number[][] = []
  readonly #batchesOf = new Map<number, Batch[]>()
  /** For each dealer, how many batches each group has got from it. */
  readonly #dealtBy = new Map<number, Map<number[], number>>()
  readonly #nextLinks = new Map<Id, Batch>()
  #lastLink: Batch | undefined
  #lastGroup: number[] | undefined
  #links = 0
  #dealt = 0

  constructor(
    private readonly forger: Forger,
    private readonly plan: DealingPlan,
  ) {
    this.#dealers = forger.dice.shuffled(forger.liars).slice(0, plan.dealers)
    const honest = forger.dice.shuffled(forger.honest)
    while (honest.length >= plan.copies) this.#groups.push(honest.splice(0, plan.copies))
  }

  /** Deals the chain, and shows its first batch, which has the attacked key, to all honest signers. */
  *begin(): Script {
    const { forger, plan } = this
    const first = this.#link(present(this.#dealers[0], 'a dealer'), [ATTACKED_KEY])
    if (plan.hidesNumbers) {
      yield* this.#refill(2 * forger.manifest.window - 1)
      yield* this.#certifyOneEach()
    }
    yield* this.#refill(plan.stock)
    // The holders of the second link must have admitted it when the first one arrives.
    yield forger.manifest.timing.sequenceWaitMs
    forger.supply(first, forger.honest)
    yield 300
  }

  *renew(): Script {
    for (; ; yield 500) yield* this.#refill(this.plan.stock)
  }

  *#refill(stock: number): Script {
    const { forger, plan } = this
    const undecided = new Map(this.#dealers.map((liar) => [liar, this.#undecidedOf(liar)]))
    // They take turns, so that the chain has all links that fit a window before the first that does not.
    for (let place = Math.min(...undecided.values()); place < stock; place++) {
      for (const [liar, count] of undecided) {
        if (place < count) continue
        const { group, sequence } = this.#nextPlace(liar)
        const isDecoy = this.#dealt++ < plan.decoys * this.#groups.length
        const batch = isDecoy ? this.#batch(liar, [`decoy:${this.#dealt}`], sequence) : this.#link(liar, [], sequence)
        forger.supply(batch, group)
        if (isDecoy) spawn(forger.cluster, this.#requestBallot(batch, group))
      }
      // Batches that arrive together would end their waits for lower numbers in any order (PROPOSE-7).
      yield 1
    }
  }

  /** Returns the group and the number of a dealer's next batch. A group with two links in a row would cut the chain. */
  #nextPlace(liar: number): { group: number[]; sequence: number } {
    const { numbers } = this.plan
    const ascending = this.#batchesOf.get(liar)?.length ?? 0
    // A dealer's batches can then all go to one group, so that no other signer suspects it (STALL-5).
    if (numbers === 'ascending')
      return { group: present(this.#groups[this.#dealt % this.#groups.length], 'a group'), sequence: ascending }
    const counts = getOrAdd(this.#dealtBy, liar, () => new Map(this.#groups.map((group) => [group, 0])))
    const [group, count] = [...counts]
      .filter(([one]) => one !== this.#lastGroup)
      .reduce((least, next) => (next[1] < least[1] ? next : least))
    counts.set(group, count + 1)
    this.#lastGroup = group
    const fitsWindow = ascending < 2 * this.forger.manifest.window
    const descending = fitsWindow ? ascending : 2 ** 20 * (1 + this.#groups.indexOf(group)) - count
    // The first link has the number 0, and needs room everywhere.
    const repeated = count + Number(liar === this.#dealers[0])
    return { group, sequence: { descending, repeated }[numbers] }
  }

  *#certifyOneEach(): Script {
    const { forger } = this
    const batches = this.#dealers.map((liar) => this.#batch(liar, []))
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
  #link(liar: number, keys: readonly string[], sequence?: number): Batch {
    const link = this.#batch(liar, [...keys, `link:${this.#links}`, `link:${++this.#links}`], sequence)
    if (this.#lastLink) this.#nextLinks.set(this.#lastLink.id, link)
    this.#lastLink = link
    return link
  }

  #batch(liar: number, keys: string[], sequence?: number): Batch {
    const { forger } = this
    const { cluster, manifest } = forger
    const { self, crypto, linkSecretKey } = forger.keysOf(liar)
    const earlier = getOrAdd(this.#batchesOf, liar, () => [])
    const header = { epoch: manifest.epoch, initiator: self, sequence: sequence ?? earlier.length }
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
