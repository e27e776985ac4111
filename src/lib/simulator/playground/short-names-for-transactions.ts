/**
 * Assigns short display names to transactions (T1, T2, … in order of submission) and to batches.
 */
import type { Id } from '../../base/bytes.js'
import type { Run } from '../set-up-simulation.js'

export class DisplayNames {
  readonly #run: Run
  readonly #numbers = new Map<Id, number>()
  readonly #batches = new Map<Id, string>()
  readonly #uses = new Map<string, number>()

  constructor(run: Run) {
    this.#run = run
  }

  transaction(txId: Id): string {
    const { transactions } = this.#run.world.clients
    if (this.#numbers.size < transactions.size)
      for (const id of transactions.keys()) if (!this.#numbers.has(id)) this.#numbers.set(id, this.#numbers.size + 1)
    const number = this.#numbers.get(txId)
    return number === undefined ? `T${txId.slice(0, 4)}` : `T${number}`
  }

  /** Names a batch after its transactions, with an attempt number if they were submitted again. */
  batch(batchId: Id): string {
    const known = this.#batches.get(batchId)
    if (known !== undefined) return known
    const { transactions = [] } = this.#run.world.recorder.batches.get(batchId) ?? {}
    if (transactions.length === 0) return `batch ${batchId.slice(0, 4)}`
    const name = transactions.map((txId) => this.transaction(txId)).join('+')
    const times = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, times)
    const own = times === 1 ? name : `${name} (try ${times})`
    this.#batches.set(batchId, own)
    return own
  }

  /** Replaces the eight-character ids in a text with display names. */
  replaceIds(text: string): string {
    const { recorder, clients } = this.#run.world
    const names = new Map([
      ...[...recorder.batches.keys()].map((id) => [id.slice(0, 8), this.batch(id)] as const),
      ...[...clients.transactions.keys()].map((id) => [id.slice(0, 8), this.transaction(id)] as const),
    ])
    return text.replace(/\b[0-9a-f]{8}\b/g, (id) => names.get(id) ?? id)
  }
}
