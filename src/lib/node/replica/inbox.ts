/**
 * Keeps a driver's inputs in the order of their arrival while other threads prepare some of them
 * (spec/adr/0032-signing-thread.md). An input that needs no preparation, and finds the inbox empty,
 * is handled at once.
 */

/** Beyond these limits, the oldest inputs are handled without waiting for their preparation. */
const MAX_INPUTS = 4096
const MAX_BYTES = 16 * 1024 * 1024

interface Input {
  handle: () => void
  bytes: number
  isReady: boolean
}

export class Inbox {
  readonly #inputs: Input[] = []
  #bytes = 0

  get isEmpty(): boolean {
    return this.#inputs.length === 0
  }

  /** `prepare` returns whether it has begun work, and then calls `done` later. */
  add(handle: () => void, bytes = 0, prepare?: (done: () => void) => boolean): void {
    const input = { handle, bytes, isReady: false }
    input.isReady = !prepare?.(() => {
      input.isReady = true
      this.#handleReady()
    })
    if (input.isReady && this.#inputs.length === 0) return handle()
    this.#inputs.push(input)
    this.#bytes += bytes
    this.#handleReady()
  }

  #handleReady(): void {
    for (let first = this.#inputs[0]; first; first = this.#inputs[0]) {
      if (!first.isReady && this.#inputs.length <= MAX_INPUTS && this.#bytes <= MAX_BYTES) return
      this.#inputs.shift()
      this.#bytes -= first.bytes
      first.handle()
    }
  }
}
