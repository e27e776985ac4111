/** Runs a timer's handler although some of its keys may be unknown, and finds those keys. */
import type { Json } from '../../base/canonical-json.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'
import { type Call, type CallState, newCall, runHandler, setPendingTimers, writePendingRows } from './call.js'
import { readerKey, TIMER_PREFIX } from './keys.js'

/** The most keys that a timer can have, besides its own. */
export const MAX_TIMER_KEYS = 63

/**
 * The state of a run without any effect. A key outside `readable` appears to have no value. Reading
 * it from `state` would fail the call, and a key search would show the sender what the handler does
 * with data that it cannot see.
 */
export class Trial implements CallState {
  /** In the order of their use, without the timer's own. There may be one more than is allowed. */
  readonly keys: string[] = []
  /** Whether the handler has read a key that was not readable, and so may have taken a wrong turn. */
  hasGuessed = false
  protected readonly call: Call = newCall(this)
  protected readonly written = new Map<string, string>()

  constructor(
    private readonly timerName: string,
    protected readonly state: CallState,
    protected readonly readable: readonly string[],
  ) {}

  /** Unreadable keys look empty, which can cause any error, so an error is returned and not thrown. */
  run(handler: () => unknown): Receipt | { error: unknown } {
    try {
      return runHandler(this.call, handler)
    } catch (error) {
      return { error }
    }
  }

  get(key: string): Json | undefined {
    this.use(key)
    const text = this.written.get(key)
    if (text !== undefined) return (JSON.parse(text) as Json) ?? undefined
    if (this.readable.includes(key)) return this.state.get(key)
    this.hasGuessed = true
    return undefined
  }

  set(key: string, value: Json): void {
    this.use(key)
    this.written.set(key, JSON.stringify(value))
  }

  grant(...[reader]: Parameters<CallState['grant']>): void {
    this.use(readerKey(String(reader)))
  }

  revoke(...[reader]: Parameters<CallState['revoke']>): void {
    this.use(readerKey(String(reader)))
  }

  /** A handler's timers are set after it has ended, and `deleteTimer` declares their keys. */
  setTimer(): void {}

  deleteTimer(name: string): void {
    if (name !== this.timerName) this.use(TIMER_PREFIX + name)
  }

  protected use(key: string): void {
    if (this.keys.length <= MAX_TIMER_KEYS && !this.keys.includes(key)) this.keys.push(key)
    if (this.keys.length > MAX_TIMER_KEYS) throw new RangeError('the trial has used too many keys')
  }
}

/**
 * A trial that can take effect, so that a due timer's handler runs only once. A second run would
 * see what the first has changed in the module's objects, such as a default row, and change it again.
 */
export class Firing extends Trial {
  /** Whether the handler has used a key that the timer does not declare. */
  lacksKey = false
  readonly #oldValues = new Map<string, Json | undefined>()
  /** Changes of grants and timers, which could not be undone. */
  readonly #deferred: (() => void)[] = []

  /**
   * A row is written at once, so that the node refuses an invalid one as it does in an operation. A
   * deletion waits, because reading and restoring large rows could use up the timer's steps.
   */
  override set(key: string, value: Json): void {
    this.use(key)
    if (this.lacksKey || value === null) super.set(key, value)
    else {
      if (!this.#oldValues.has(key)) this.#oldValues.set(key, this.state.get(key))
      this.state.set(key, value)
      this.written.delete(key)
    }
  }

  override grant(...given: Parameters<CallState['grant']>): void {
    super.grant(...given)
    this.#deferred.push(() => this.state.grant(...given))
  }

  override revoke(...given: Parameters<CallState['revoke']>): void {
    super.revoke(...given)
    this.#deferred.push(() => this.state.revoke(...given))
  }

  override deleteTimer(name: string): void {
    super.deleteTimer(name)
    this.#deferred.push(() => this.state.deleteTimer(name))
  }

  commit(): void {
    for (const deleted of this.written.keys()) this.state.set(deleted, null)
    for (const change of this.#deferred) change()
    this.call.state = this.state
    writePendingRows(this.call)
    setPendingTimers(this.call)
  }

  undo(): void {
    for (const [key, value] of this.#oldValues) this.state.set(key, value ?? null)
  }

  protected override use(key: string): void {
    this.lacksKey ||= !this.readable.includes(key)
    super.use(key)
  }
}
