/**
 * Produces batches whose root dies and stays down until other signers have finished them. One
 * crashing signer is the root, and a second may die while it recovers the batch. This file
 * sequences the crashes, and the tests check the invariants.
 */
import * as assert from 'uvu/assert'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { type CrashBench, type Crashing, metOf, poll } from './crash-fixture.js'
import { type Met, nameOf, type Point } from './crash-point.js'

/** The maximum number of waves that are sent to drive the root to its crash point. */
const WAVES = 200
/**
 * The extra delay between two signers and the rest, in runs with conflicts. Batches that start on
 * both sides at once then arrive first on their own side, and neither order has a quorum.
 */
const FAR_MS = 120

/** A batch whose root has died. */
export interface Orphan {
  met: Met
  /** The transaction in the batch that was submitted to its root. */
  txId: string
  /** The pending responses to transactions that were submitted to other signers meanwhile. */
  answers: Promise<unknown>[]
}

export class OrphanRun {
  readonly bench: CrashBench
  readonly root: number
  #root: Crashing

  private constructor(bench: CrashBench, root: number, crashing: Crashing) {
    this.bench = bench
    this.root = root
    this.#root = crashing
  }

  static async begin(bench: CrashBench, root: number): Promise<OrphanRun> {
    await bench.musig('kill', String(root))
    return new OrphanRun(bench, root, await bench.start(root))
  }

  get others(): number[] {
    return this.bench.all.filter((signer) => signer !== this.root)
  }

  /**
   * Kills the root at a crash point. With `rivals`, other signers have conflicting batches in
   * flight. Fails if the root does not reach the point.
   */
  async orphan(point: Point, rivals: boolean): Promise<Orphan> {
    const { bench, root } = this
    const far = rivals ? this.others.slice(-2) : []
    await this.#setApart(far)
    await bench.tell(this.#root, { type: 'die', point })
    const answers: Promise<unknown>[] = []
    for (let wave = 0; wave < WAVES && !this.#root.isOver(); wave++) {
      const sent: [Transaction, number][] = [
        [bench.transfer(), root],
        ...far.map((rival): [Transaction, number] => [bench.transfer('b', 'a'), rival]),
      ]
      answers.push(...sent.map(([transaction, to]) => bench.submit(transaction, to)))
      await Promise.race([Promise.all(answers), this.#root.ended])
      await bench.settled(bench.all, this.#root)
    }
    const hasDied = await bench.hasDied(this.#root)
    if (rivals) await bench.musig('heal')
    assert.ok(hasDied, `the root did not reach ${nameOf(point)}`)
    const met = metOf(this.#root) as Met
    return { met, txId: met.txIds[0] ?? '', answers }
  }

  /** Delays the links between these signers and all others. */
  async #setApart(far: readonly number[]): Promise<void> {
    for (const one of far)
      for (const other of this.bench.all)
        if (!far.includes(other)) await this.bench.musig('link', String(other), String(one), '--delay', String(FAR_MS))
  }

  /**
   * Waits until the other signers have executed the orphan and everything else. The wait also ends
   * when `second` exits.
   */
  async recovered({ txId }: Orphan, second?: Crashing): Promise<void> {
    // The signers also look settled while the batch is still on its way to them.
    await poll(`the other signers execute ${txId}`, async () => {
      if (second?.isOver()) return true
      const results = await Promise.all(this.others.map((from) => this.bench.showOnce(txId, from)))
      return results.every((result) => result?.status === 'executed')
    })
    await this.bench.settled(this.others, second)
  }

  /** Restarts the root and waits until all signers agree. */
  async heal(answers: readonly Promise<unknown>[]): Promise<void> {
    this.#root = await this.bench.start(this.root)
    await Promise.all(answers)
    await this.bench.settled()
  }
}
