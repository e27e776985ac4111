/** Sends the calls of one component one after another, and ignores the second half of a double click. */

import { invariant, present } from '../../base/errors.js'
import { identityOf } from '../client/input-identity.js'
import type { PendingSubmit } from '../client/pending-submits.js'
import { toError } from '../client/retries.js'
import {
  type CallEnd,
  hasFailed,
  notSent,
  type PageCalls,
  type SubmitStatus,
  sendUntilAnswered,
  usesUpId,
} from './call-sender.js'
import type { ResumedSubmits } from './resumed-submits.js'

interface Call<Outcome> {
  pending: PendingSubmit
  /** Set once the input is known. */
  identity?: string
  /** Whether it repeats a call from before a reload. */
  mayHaveRun: boolean
  /** Why it will not be sent. */
  early?: CallEnd<Outcome> | 'double click'
  prepared?: Promise<void>
  ended?: Promise<unknown>
}

let lastPosition = 0

export class Submitter<Outcome> {
  readonly #listeners = new Set<() => void>()
  #status: SubmitStatus<Outcome> = { status: 'idle' }
  /** The calls that have not ended, in the order of their clicks. Only the first is being sent. */
  readonly #queue: Call<Outcome>[] = []
  /** The end that the status will show when the queue is empty. */
  #shownEnd: CallEnd<Outcome> | undefined
  /**
   * The ids of the ended calls that may yet take effect, by the identity of their inputs. A click with such an
   * input keeps that id, and any other click keeps the latest one. Otherwise both calls could take effect.
   */
  readonly #unsettledIds = new Map<string, string>()

  constructor(
    private readonly page: PageCalls,
    private readonly resumed: ResumedSubmits,
    private readonly operation: string,
  ) {}

  readonly get = (): SubmitStatus<Outcome> => this.#status

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    this.resumed.start()
    return () => this.#listeners.delete(listener)
  }

  readonly submit = (given: unknown, options?: object): Promise<Outcome | undefined> => {
    this.resumed.start()
    // Only the previous call counts, because “on, off, on” must end with “on”.
    const previous = this.#queue.at(-1)
    if (typeof given !== 'function' && previous?.identity === identityOf(given)) return Promise.resolve(undefined)
    const call = this.#newCall()
    if (typeof given === 'function') call.prepared = this.#prepare(call, given as () => unknown, previous)
    else this.#setInput(call, copyOf(given))
    const turn = Promise.all([call.prepared, previous?.ended, this.resumed.endOf(this.operation)])
    const ended = turn.then(() => this.#complete(call, options))
    call.ended = ended
    if (!previous) this.#publish({ status: 'sending' })
    return ended
  }

  #newCall(): Call<Outcome> {
    const id = this.#ifUnused([...this.#unsettledIds.values()].at(-1)) ?? crypto.randomUUID()
    lastPosition = Math.max(Date.now(), lastPosition + 1)
    const pending = { id, input: undefined, startedAtMs: Date.now(), position: lastPosition }
    const call = { pending, mayHaveRun: false }
    this.#queue.push(call)
    return call
  }

  #ifUnused(id: string | undefined): string | undefined {
    return this.#queue.some(({ pending }) => pending.id === id) ? undefined : id
  }

  /** The function runs at once, while the form has the user's values. A repeat reuses its result. */
  async #prepare(call: Call<Outcome>, getInput: () => unknown, previous: Call<Outcome> | undefined): Promise<void> {
    this.#store({ ...call.pending, lacksInput: true })
    try {
      const input = copyOf(await getInput())
      await previous?.prepared
      this.page.stored.delete(this.operation, call.pending.id)
      if (previous?.identity !== identityOf(input)) return this.#setInput(call, input)
      call.identity = previous.identity
      call.early = 'double click'
    } catch (thrown) {
      call.early = { status: 'error', error: toError(thrown) }
      this.page.stored.delete(this.operation, call.pending.id)
    }
  }

  #setInput(call: Call<Outcome>, input: unknown): void {
    call.identity = identityOf(input)
    const resumedId = this.resumed.takeIdFor(this.operation, call.identity)
    call.mayHaveRun = resumedId !== undefined
    const id = resumedId ?? this.#ifUnused(this.#unsettledIds.get(call.identity)) ?? call.pending.id
    call.pending = { ...call.pending, id, input, startedAtMs: Date.now() }
    this.#store(call.pending)
  }

  /** A sign-out closes the client and clears the storage, which must then stay empty. */
  #store(pending: PendingSubmit): void {
    if (!this.page.isClosed()) this.page.stored.add(this.operation, pending)
  }

  async #complete(call: Call<Outcome>, options: object | undefined): Promise<Outcome | undefined> {
    invariant(this.#queue[0] === call, 'the calls of a component are sent in the order of their clicks')
    const end = call.early === 'double click' ? undefined : (call.early ?? (await this.#send(call, options)))
    this.page.stored.delete(this.operation, call.pending.id)
    this.#queue.shift()
    // A later success must not hide a failure from a page that shows only the status.
    if (end && !(this.#shownEnd && hasFailed(this.#shownEnd))) this.#shownEnd = end
    const shown = this.#shownEnd
    invariant(shown !== undefined, 'a double click follows a call that has ended')
    if (this.#queue.length === 0) this.#shownEnd = undefined
    this.#publish(this.#queue.length === 0 ? shown : { status: 'sending' })
    return end?.outcome
  }

  async #send(
    { pending, identity, mayHaveRun }: Call<Outcome>,
    options: object | undefined,
  ): Promise<CallEnd<Outcome>> {
    // The end of the resumed call with this id has deleted the entry.
    if (mayHaveRun) this.#store(pending)
    const onRepeat = (error: Error) => this.#publish({ status: 'sending', error })
    const sending = { operation: this.operation, pending, options, mayHaveRun, onRepeat }
    const { end, isUnsettled } = await sendUntilAnswered<Outcome>(this.page, sending)
    if (isUnsettled) this.#unsettledIds.set(present(identity, 'the identity of a sent input'), pending.id)
    else if (end.status === 'done' && usesUpId(end.outcome))
      for (const [input, id] of this.#unsettledIds) if (id === pending.id) this.#unsettledIds.delete(input)
    // This call could still take effect after those that wait behind it, and undo them.
    if (isUnsettled && end.status === 'error')
      for (const waiting of this.#queue.slice(1)) waiting.early ??= notSent('an earlier one has had no answer')
    return end
  }

  #publish(status: SubmitStatus<Outcome>): void {
    this.#status = status
    for (const listener of this.#listeners) listener()
  }
}

/** If a form changed the input between two attempts, the repeat of a successful call would fail with `ID_REUSED`. */
function copyOf(input: unknown): unknown {
  try {
    return structuredClone(input)
  } catch {
    // The client decides whether it can send such an input, as for a proxy, and otherwise explains why not.
    return input
  }
}
