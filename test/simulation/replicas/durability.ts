/** Checks that one honest node forgets nothing that it has sent, stored or executed. */
import assert from 'node:assert/strict'
import type { Id } from '../../../src/lib/base/bytes.js'
import type { Replica } from '../../../src/lib/node/replica/replica.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { type Sender, WriteAheadChecker } from '../../../src/lib/simulator/persist-before-send-checker.js'

export class Durability {
  /** Undefined after a lost store, because other signers then return the node's statements. */
  #statements: WriteAheadChecker | undefined
  #unwritten: DurableRecord[] = []
  #acknowledged = { records: 0, batches: 0 }
  /** The number of executed batches that a rollback has kept (RESTART-8). */
  #standing = Number.POSITIVE_INFINITY

  constructor(
    private readonly name: string,
    clusterId: Id,
  ) {
    this.#statements = new WriteAheadChecker(clusterId)
  }

  onStep(event: Event, effects: readonly Effect[]): void {
    // The last records of the previous driver may have reached the disk without an acknowledgement.
    if (event.type === 'start') this.onAppended(this.#unwritten.length)
    for (const effect of effects) {
      if (effect.type !== 'persist') continue
      this.#unwritten.push(effect.record)
      if (effect.record.type === 'forget') this.#standing = effect.record.stands
    }
  }

  onAppended(count: number): DurableRecord[] {
    const records = this.#unwritten.splice(0, count)
    for (const record of records) this.#statements?.onDurable(record)
    return records
  }

  isVoteUnwritten(batchId: Id): boolean {
    return this.#unwritten.some((record) => record.type === 'vote' && record.batchId === batchId)
  }

  onSent(message: Message, sender: Sender): void {
    const [early] = this.#statements?.findUndurableStatements(message, sender, Number.POSITIVE_INFINITY) ?? []
    if (early) assert.fail(`${this.name} sent its ${early} in a ${message.type} before that was durable`)
  }

  onEnded({ store, executor, awaitsRepair }: Replica): void {
    const batches = awaitsRepair ? this.#acknowledged.batches : Math.min(this.#standing, executor.executedBatches)
    this.#acknowledged = { records: store.durable, batches }
    this.#standing = Number.POSITIVE_INFINITY
  }

  onStoreLost(): void {
    this.#statements = undefined
    this.#acknowledged = { records: 0, batches: 0 }
  }

  onOpened({ store, journal, awaitsRepair }: Replica): void {
    const { records, batches } = this.#acknowledged
    assert.ok(store.durable >= records, `${this.name} has ${store.durable} of its ${records} durable records`)
    assert.ok(
      awaitsRepair || journal.logs.count >= batches,
      `${this.name} has ${journal.logs.count} of its ${batches} executed batches`,
    )
  }
}
