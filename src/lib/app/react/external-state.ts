/** State that changes outside React, and whose source runs only while a component shows it. */
import * as React from 'react'
import { MusigError } from '../../base/errors.js'

/** Starts to publish states, and must end its work when the signal aborts. */
type Source<State> = (publish: (state: State) => void, signal: AbortSignal) => void

export class ExternalState<State> {
  readonly #listeners = new Set<() => void>()
  #state: State
  #running: AbortController | undefined

  constructor(
    readonly initial: State,
    private readonly source: Source<State>,
  ) {
    this.#state = initial
  }

  readonly get = (): State => this.#state

  /**
   * StrictMode and hot reloading unsubscribe and at once subscribe again. The source starts and stops
   * a moment later, because it would otherwise open a new connection each time.
   */
  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    queueMicrotask(() => this.#startOrStop())
    return () => {
      this.#listeners.delete(listener)
      queueMicrotask(() => this.#startOrStop())
    }
  }

  #startOrStop(): void {
    if (this.#listeners.size === 0) {
      this.#running?.abort()
      this.#running = undefined
      this.#state = this.initial
    } else if (!this.#running) {
      this.#running = new AbortController()
      const { signal } = this.#running
      this.source((state) => signal.aborted || this.#publish(state), signal)
    }
  }

  #publish(state: State): void {
    this.#state = state
    for (const listener of this.#listeners) listener()
  }
}

export function useExternalState<State>({ subscribe, get, initial }: ExternalState<State>): State {
  return useStore(subscribe, get, () => initial)
}

/** Any React may be installed beside musig. With a named import, an older one would fail without saying why. */
export function useStore<State>(
  subscribe: (listener: () => void) => () => void,
  get: () => State,
  getOnServer: () => State,
): State {
  const { useSyncExternalStore, version } = React
  if (!useSyncExternalStore)
    throw new MusigError('UNSUPPORTED', `the hooks of musig need React 18 or later, not ${version}; update React`)
  return useSyncExternalStore(subscribe, get, getOnServer)
}
