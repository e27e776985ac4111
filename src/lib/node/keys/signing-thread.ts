/** One thread of the signing pool, as the main thread sees it. */
import type { Worker } from 'node:worker_threads'
import type { SigningRequest, SigningResponse, WorkerInput, WorkerOutput } from './signing-worker.js'

/** Receives the response to a request, or undefined if the thread has ended without one. */
type Callback = (response: SigningResponse | undefined) => void

export class SigningThread {
  readonly #tasks = new Map<number, Callback>()
  #lastTask = 0
  #isReady = false

  constructor(
    private readonly worker: Worker,
    onEnded: (reason: string) => void,
  ) {
    let failure: string | undefined
    worker.on('message', (output: WorkerOutput) => {
      if (output === 'ready') this.#isReady = true
      else this.#finish(output.task, output.response)
    })
    worker.on('error', (error) => {
      failure = error.message
    })
    worker.on('exit', (code) => {
      this.#isReady = false
      onEnded(failure ?? `exit code ${code}`)
      for (const task of [...this.#tasks.keys()]) this.#finish(task, undefined)
    })
    // The thread must not keep the process alive.
    worker.unref()
  }

  /** Whether the thread has loaded its code, and has not ended. */
  get isReady(): boolean {
    return this.#isReady
  }

  get taskCount(): number {
    return this.#tasks.size
  }

  /** The thread must be ready. */
  request(request: SigningRequest, then: Callback): void {
    this.#tasks.set(++this.#lastTask, then)
    this.worker.postMessage({ task: this.#lastTask, request } satisfies WorkerInput)
  }

  #finish(task: number, response: SigningResponse | undefined): void {
    const then = this.#tasks.get(task)
    this.#tasks.delete(task)
    then?.(response)
  }
}
