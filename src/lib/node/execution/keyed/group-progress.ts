/**
 * The shared memory in which a worker publishes its progress through a group of calls. The pool can
 * read the results so far, and take back the calls that have not begun, while the worker is blocked
 * in a slow call or after it has died.
 */
import { parseExactly } from '../../../base/json-depth.js'

const CELL = { begun: 0, writtenBytes: 1, isLight: 2 }
const HEADER_BYTES = 12
/** Added to the number of begun calls to forbid further ones. No group is that large. */
const CLOSED = 2 ** 30

export class GroupProgress {
  readonly #cells: Int32Array
  readonly #results: Buffer
  #readBytes = 0

  constructor(memory: Buffer) {
    this.#cells = new Int32Array(memory.buffer, memory.byteOffset, HEADER_BYTES / 4)
    this.#results = memory.subarray(HEADER_BYTES)
  }

  /** The pool calls this before it sends a group. */
  reset(): void {
    this.#readBytes = 0
    Atomics.store(this.#cells, CELL.writtenBytes, 0)
    Atomics.store(this.#cells, CELL.begun, 0)
  }

  /** The worker claims its next call. Returns false if the pool has taken that call back. */
  begin(index: number): boolean {
    return Atomics.compareExchange(this.#cells, CELL.begun, index, index + 1) === index
  }

  /** The number of calls that the worker has begun. */
  get begun(): number {
    return Atomics.load(this.#cells, CELL.begun) % CLOSED
  }

  /** Whether the worker's calls take few steps. If they are slow then, the machine is busy or cold. */
  get isLight(): boolean {
    return Atomics.load(this.#cells, CELL.isLight) === 1
  }

  set isLight(isLight: boolean) {
    Atomics.store(this.#cells, CELL.isLight, Number(isLight))
  }

  /** The pool forbids further calls. Returns the number of calls that the worker has begun. */
  close(): number {
    return Atomics.or(this.#cells, CELL.begun, CLOSED) % CLOSED
  }

  /** The worker publishes a result as JSON. Returns false if there may be no room for it. */
  publish(json: string): boolean {
    const offset = Atomics.load(this.#cells, CELL.writtenBytes)
    // A UTF-16 unit takes at most three bytes in UTF-8.
    if (offset + 3 * json.length + 1 > this.#results.length) return false
    Atomics.store(this.#cells, CELL.writtenBytes, offset + this.#results.write(`${json},`, offset))
    return true
  }

  /** The pool takes the results that were published since its last call. */
  takeResults(): unknown[] {
    const [start, end] = [this.#readBytes, Atomics.load(this.#cells, CELL.writtenBytes)]
    this.#readBytes = end
    return start === end ? [] : parseExactly(`[${this.#results.toString('utf8', start, end - 1)}]`)
  }
}
