/**
 * Follows one page of an application's rows. `list-machine.ts` makes all decisions. This file gives it
 * connections, hints, a clock and a timer, and calls the user's callbacks.
 */
import { getOrAdd } from '../../base/collections.js'
import { type MusigError, unreachable } from '../../base/errors.js'
import { API_LIMITS } from '../../protocol/contract/api-constants.js'
import type { Endpoint } from '../connections/endpoints.js'
import { clientClosedError, ignoreFailure } from '../connections/retry-policy.js'
import type { Timer } from '../platform/platform.js'
import { timeoutOf } from '../timeouts.js'
import { LatestCalls } from './latest-calls.js'
import type { ListEffect, ListEvent, SignerView } from './list-events.js'
import { ListMachine, type ListSettings } from './list-machine.js'
import { multiplexerOf, rankOf, report, Watch, type WatchContext, type WatchOptions } from './watch.js'
import { WatchedQuery } from './watched-query.js'

/** The lists of one client make the same random choices, so that they can share their connections. */
const choicesByClient = new WeakMap<WatchContext['multiplexers'], { offset: number; spread: number }>()

export interface LiveListOptions extends Omit<WatchOptions, 'from'>, Pick<ListSettings, 'path' | 'answer'> {
  /** Makes a linearizable query of the path. */
  read(timeoutMs: number): Promise<unknown>
  onValue(value: unknown): unknown
}

export class LiveList {
  /** Resolves when the first page has been delivered. */
  readonly started: Promise<void>
  #starting: { at: number; resolve(): void; reject(error: unknown): void } | undefined
  readonly #machine: ListMachine
  readonly #choices: { offset: number; spread: number }
  /** The signers that are asked to push, each with the function that leaves it. */
  readonly #connections = new Map<Endpoint, () => void>()
  readonly #calls = new LatestCalls()
  #hints: Watch | undefined
  #senders: Set<Endpoint> | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(
    private readonly context: WatchContext,
    private readonly options: LiveListOptions,
  ) {
    const patienceMs = Math.min(timeoutOf(options), API_LIMITS.waitMs) / 2
    const now = performance.now()
    this.started = new Promise((resolve, reject) => {
      this.#starting = { at: now, resolve, reject }
    })
    const choose = () => ({ offset: Math.random(), spread: Math.random() })
    this.#choices = getOrAdd(choicesByClient, context.multiplexers, choose)
    const startHintsAt = now + patienceMs
    this.#machine = new ListMachine({ ...options, startHintsAt, spread: this.#choices.spread })
    this.#perform({ type: 'wake', at: startHintsAt })
    void Promise.resolve(context.verifier?.signers.find()).then(this.#wake, this.#wake)
  }

  close(error: unknown = clientClosedError(false)): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#starting?.reject(error)
    for (const leave of this.#connections.values()) leave()
    this.#hints?.close()
  }

  readonly #wake = (): void => this.#step({ type: 'woken', view: this.#view() })

  #step(event: ListEvent): void {
    if (!this.#isClosed) for (const effect of this.#machine.step(event, performance.now())) this.#perform(effect)
  }

  /** All clients know the signers in the same order, so each begins at a random one. */
  #view(): SignerView {
    const { verifier, nodes } = this.context
    const signers = verifier?.signers.list() ?? nodes.order()
    const start = verifier ? Math.floor(this.#choices.offset * signers.length) : 0
    const candidates = [...signers.slice(start), ...signers.slice(0, start)].map((signer) => ({
      signer,
      rank: rankOf(this.context, signer),
      isQueued: signer.oneShotAgent !== false && signer.oneShotAgent.isQueued === true,
    }))
    const byzantineBound = verifier?.manifest.syncByzantineBound ?? 0
    return { candidates, majority: verifier?.replies().needed ?? 1, byzantineBound }
  }

  #perform(effect: ListEffect): void {
    const { nodes, verifier } = this.context
    switch (effect.type) {
      case 'connect':
        return this.#connect(effect.signer)
      case 'leave':
        this.#connections.get(effect.signer)?.()
        return void this.#connections.delete(effect.signer)
      case 'blame':
        return void nodes.culprits.report(effect.signer, 'it is no change of a watched page')
      case 'start hints':
        return this.#startHints(effect.warning)
      case 'stop hints':
        return this.#hints?.close()
      case 'confirmed':
        // Later reads of this client must include the page (READ-33, CLIENT-13).
        nodes.session.recordWatched(effect.senders, this.#senders)
        verifier?.heights.recordAnswerWithoutHeights()
        this.#senders = effect.senders
        return
      case 'deliver':
        this.#notify(() => this.#calls.run('', () => this.#isClosed || this.options.onValue(effect.value)))
        this.#starting?.resolve()
        this.#starting = undefined
        return
      case 'report':
        return this.#notify(() => report(this.options, effect.problem))
      case 'find signers':
        return void verifier?.signers.find().catch(ignoreFailure)
      case 'wake':
        clearTimeout(this.#timer)
        // A timer can fire a millisecond early.
        this.#timer = setTimeout(this.#wake, Math.max(0, effect.at - performance.now()) + 1)
        return
      default:
        unreachable(effect)
    }
  }

  #connect(signer: Endpoint): void {
    const leave = multiplexerOf(this.context, 'page', signer).add({
      parameter: 'page',
      keys: [this.options.path],
      opened: () => this.#step({ type: 'opened', signer }),
      interrupt: () => this.#step({ type: 'interrupted', signer }),
      fail: (error) => this.#step({ type: 'failed', signer, error, view: this.#view() }),
      receive: (update) => {
        if (!update || update.proof) return this.#step({ type: 'heard', signer })
        this.#step({ type: 'received', signer, update, view: this.#view() })
      },
    })
    this.#connections.set(signer, leave)
  }

  #startHints(warning: MusigError | undefined): void {
    const { path, read } = this.options
    const timeoutMs = timeoutOf(this.options)
    const elapsedMs = () => (this.#starting ? performance.now() - this.#starting.at : 0)
    const readInTime = () => read(Math.max(1, Math.round(timeoutMs - elapsedMs())))
    const query = new WatchedQuery(readInTime, (value) => this.#step({ type: 'read', value }), {
      timeoutMs,
      warning: (problem) => this.#step({ type: 'hints warned', problem }),
      recovered: () => this.#step({ type: 'hints recovered' }),
    })
    if (!this.#starting) query.resume(warning)
    const takeover = { elapsedMs: elapsedMs(), isResumed: !this.#starting }
    this.#hints = new Watch(this.context, [path], query, query.hintOptions, takeover)
    this.#hints.started.catch((error: unknown) => this.#starting && this.close(error))
  }

  /** An exception in the user's callback must not interrupt the list. */
  #notify(callback: () => void): void {
    queueMicrotask(() => this.#isClosed || callback())
  }
}
