/** Starts and ends a node's `Preparation`, so that it follows the request in the store and the running version. */

import type { PreparationStatus } from '../../../protocol/contract/machine-status.js'
import { parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { CancelTimer } from '../../../system/clock.js'
import { checkEvery } from '../../../system/periodic-check.js'
import { Preparation, type PreparationHost } from './preparation.js'
import { type PreparationRequest, readPreparationRequest } from './preparation-request.js'

const POLL_MS = 1000

export class Preparer {
  #current: { request: PreparationRequest; preparation: Preparation } | undefined
  #stopPolling: CancelTimer | undefined
  #isSwitching = false
  /** Resolves when all earlier preparations have released the value store. */
  #released = Promise.resolve()

  constructor(
    private readonly store: string,
    private readonly describeHost: () => PreparationHost,
  ) {}

  start(): void {
    this.#stopPolling ??= checkEvery(POLL_MS, () => this.#followRequest())
    this.#followRequest()
  }

  /** Reads the request first. A command that has just written it would otherwise think that the node cannot prepare. */
  report(): PreparationStatus | undefined {
    this.#followRequest()
    return this.#current?.preparation.status
  }

  /** Lends the preparation to a change of the version. What was prepared from the old version is useless afterwards. */
  async duringSwitch<T>(change: (preparation: Preparation | undefined) => Promise<T>): Promise<T> {
    this.#isSwitching = true
    try {
      const result = await change(this.#current?.preparation)
      this.#endPreparation()
      return result
    } finally {
      this.#isSwitching = false
    }
  }

  close(): Promise<void> {
    this.#stopPolling?.()
    this.#stopPolling = undefined
    this.#endPreparation()
    return this.#released
  }

  #followRequest(): void {
    if (!this.#stopPolling || this.#isSwitching) return
    const request = readPreparationRequest(this.store)
    if (request && this.#isServing(request)) return
    this.#endPreparation()
    const host = this.describeHost()
    if (request && request.file !== parseMachineName(host.name).machine)
      this.#current = { request, preparation: new Preparation(request.file, host) }
  }

  /** Installing the same file again keeps the work that is done, and repeats a preparation that was given up. */
  #isServing({ file, atMs }: PreparationRequest): boolean {
    if (this.#current?.request.file !== file) return false
    return this.#current.request.atMs === atMs || this.#current.preparation.status.state !== 'unable'
  }

  #endPreparation(): void {
    const closed = this.#current?.preparation.close()
    if (closed) this.#released = this.#released.then(() => closed)
    this.#current = undefined
  }
}
