/**
 * Completes the calls that a reload has interrupted. Nothing says which component has made such a call:
 * in a list, each row submits the same operation. So these calls belong to the page, and to no component.
 */

import { platform } from '../../client/platform/node.js'
import { identityOf } from '../client/input-identity.js'
import type { PendingSubmit } from '../client/pending-submits.js'
import type { Outcome } from '../machine/failures.js'
import { hasFailed, notSent, type PageCalls, type SubmitStatus, sendUntilAnswered } from './call-sender.js'

/** A call from before a reload, and its state. `input` is undefined if the reload came before it was ready. */
export type ResumedSubmit = SubmitStatus<Outcome<unknown>> & { id: string; operation: string; input: unknown }

export class ResumedSubmits {
  readonly #listeners = new Set<() => void>()
  #calls: readonly ResumedSubmit[] = []
  #hasStarted = false
  /** For each operation, the end of its last call. */
  readonly #ends = new Map<string, Promise<void>>()
  /** For each operation, its last call, while the user cannot know whether that one takes effect. */
  readonly #unsettled = new Map<string, PendingSubmit>()

  constructor(private readonly page: PageCalls) {}

  readonly get = (): readonly ResumedSubmit[] => this.#calls

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    this.start()
    return () => this.#listeners.delete(listener)
  }

  /** Must be called before the page stores a call of its own, which would otherwise be resumed too. */
  start(): void {
    if (this.#hasStarted) return
    this.#hasStarted = true
    const interrupted = this.page.stored.list()
    if (interrupted.length === 0) return
    for (const { operation, ...stored } of interrupted) {
      // A stored call that names no version may be of any, so it must not write a migrated table.
      const pending: PendingSubmit = { versions: [1, 1], ...stored }
      if (!pending.lacksInput) this.#unsettled.set(operation, pending)
      const end = this.endOf(operation).then(() => this.#complete(operation, pending))
      this.#ends.set(operation, end)
    }
    this.#publish(interrupted.map(({ id, operation, input }) => ({ id, operation, input, status: 'sending' })))
  }

  /** A new call waits for this. An older value could otherwise overwrite the one that the user has just set. */
  endOf(operation: string): Promise<void> {
    return this.#ends.get(operation) ?? Promise.resolve()
  }

  /**
   * Returns the id of the interrupted call that a new call repeats, if any. With that id, a user who
   * reloads and clicks again causes one effect, and sees its outcome.
   */
  takeIdFor(operation: string, identity: string): string | undefined {
    const last = this.#unsettled.get(operation)
    this.#unsettled.delete(operation)
    return last && identityOf(last.input) === identity ? last.id : undefined
  }

  async #complete(operation: string, pending: PendingSubmit): Promise<void> {
    const { id, input } = pending
    const show = (status: SubmitStatus<Outcome<unknown>>) =>
      this.#publish(this.#calls.map((call) => (call.id === id ? { ...status, id, operation, input } : call)))
    const onRepeat = (error: Error) => show({ status: 'sending', error })
    const { end, isUnsettled } = pending.lacksInput
      ? { end: notSent('the page was reloaded before its input was ready'), isUnsettled: false }
      : await sendUntilAnswered<Outcome<unknown>>(this.page, { operation, pending, mayHaveRun: true, onRepeat })
    this.page.stored.delete(operation, id)
    if (!isUnsettled && this.#unsettled.get(operation) === pending) this.#unsettled.delete(operation)
    if (hasFailed(end) && this.#listeners.size === 0)
      platform.warn(`a call of “${operation}” from before the reload has failed; show it with useResumedSubmits`)
    show(end)
  }

  #publish(calls: readonly ResumedSubmit[]): void {
    this.#calls = calls
    for (const listener of this.#listeners) listener()
  }
}
