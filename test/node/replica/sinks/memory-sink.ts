/**
 * A minimal in-memory implementation of the sink port. Its `MemoryPlace` is the storage that
 * outlives it.
 */
import { MusigError } from '../../../../src/lib/base/errors.js'
import {
  type HeldRecord,
  type Sink,
  type SinkPosition,
  type SinkRecord,
  UNESCAPED_KEY_NAMES,
} from '../../../../src/lib/node/replica/sinks/sink-interface.js'

export class MemoryPlace {
  readonly records: SinkRecord[] = []
  writer: MemorySink | undefined
}

export class MemorySink implements Sink {
  readonly names = UNESCAPED_KEY_NAMES
  readonly #place: MemoryPlace

  constructor(place: MemoryPlace) {
    this.#place = place
  }

  async open(): Promise<SinkPosition> {
    if (this.#place.writer && this.#place.writer !== this) throw new MusigError('BUSY', 'another sink is writing to it')
    this.#place.writer = this
    return { count: this.#place.records.length, logDigest: this.#place.records.at(-1)?.logDigest ?? null }
  }

  async write(records: readonly SinkRecord[]): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    if (this.#place.writer !== this) throw new Error('it is not open')
    this.#place.records.push(...records)
  }

  async *held(): AsyncIterable<readonly HeldRecord[]> {
    yield this.#place.records
  }

  async close(): Promise<void> {
    if (this.#place.writer === this) this.#place.writer = undefined
  }
}
