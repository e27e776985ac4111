/**
 * Holds the state of the play page: the worker's latest response, and the playback clock. Messages
 * are animated by this clock, so that they move smoothly while the worker is computing.
 */

import type { PlayerResponse, Request } from '../simulation-player.js'
import type { UserAction } from '../user-actions.js'
import type { UserSelection, ViewModel } from '../view-model.js'
import type { Reply } from './simulation-web-worker.js'

/** The playback speeds, in virtual milliseconds per real second. */
export const SPEEDS = [2, 5, 10, 20, 50, 100, 200, 500] as const
const DEFAULT_SPEED = 2
/**
 * During playback, the page requests the full state at this interval, and otherwise only the
 * messages in flight.
 */
const VIEW_MODEL_INTERVAL_MS = 100
/** How far the animation may run ahead of the worker, in real milliseconds. */
const AHEAD_MS = 150
/** How long each step is displayed if the user prefers reduced motion, in milliseconds. */
const STILL_MS = 900

/** The worker's latest response, together with the latest full state. */
export interface DisplayState extends PlayerResponse {
  readonly viewModel: ViewModel
}

export class Playback {
  shown: DisplayState | undefined
  error: string | undefined
  /** Whether the error is about the settings of a new run, and so belongs beside their form. */
  isErrorInSettings = false
  isPlaying = false
  speed = DEFAULT_SPEED
  /** The virtual time that the animation currently shows. */
  clockMs = 0
  readonly #worker: Worker
  readonly #changed: () => void
  readonly #waiting: ((reply: Reply) => void)[] = []
  readonly #reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')
  /** The timeline position that the user selected, until the worker has reached it. */
  #seekTarget: number | undefined
  #turn = 0
  #lastAt = 0
  #viewModelAt = 0

  constructor(worker: Worker, changed: () => void) {
    this.#worker = worker
    this.#changed = changed
    worker.onmessage = ({ data }: MessageEvent<Reply>) => this.#waiting.shift()?.(data)
    worker.onerror = ({ message }) => {
      this.isErrorInSettings = false
      this.error = `The simulation worker stopped with an error: ${message}`
      changed()
    }
  }

  /**
   * Whether the user prefers reduced motion, in which case the page shows steps without animation.
   */
  get prefersReducedMotion(): boolean {
    return this.#reducedMotion.matches
  }

  /**
   * Sends a request to the worker and displays the response. Returns false and sets `error` if the
   * request fails.
   */
  async request(request: Request): Promise<boolean> {
    const reply = await new Promise<Reply>((resolve) => {
      this.#waiting.push(resolve)
      this.#worker.postMessage(request)
    })
    if ('error' in reply) {
      this.error = reply.error
      this.isErrorInSettings = request.type === 'set'
      this.isPlaying = false
      this.#changed()
      return false
    }
    const { response } = reply
    const viewModel = response.viewModel ?? this.shown?.viewModel
    const isNewStep = response.lesson?.says[0] !== this.shown?.lesson?.says[0]
    if (!viewModel) return false
    this.error = undefined
    this.shown = { ...response, viewModel }
    // Pause when the run is idle or the lesson reaches a new step.
    if (response.isQuiet || isNewStep) this.isPlaying = false
    // During playback the animation runs ahead. Otherwise it shows exactly the state of the run.
    if (!this.isPlaying || request.type !== 'play' || response.skippedMs > 0) this.clockMs = response.frame.nowMs
    // At a lesson's step, let the messages leave their senders, so that they do not cover each
    // other.
    const firstArrival = response.frame.flights.reduce((first, { arrivesAt }) => Math.min(first, arrivesAt), Infinity)
    if (isNewStep && firstArrival < Infinity) this.clockMs += 0.6 * (firstArrival - this.clockMs)
    if (response.viewModel) this.#changed()
    return true
  }

  async open(address: string): Promise<void> {
    this.isPlaying = false
    if (!(await this.request({ type: 'open', address })) && !this.shown)
      await this.request({ type: 'open', address: '' })
  }

  do(action: UserAction): Promise<boolean> {
    return this.request({ type: 'do', deed: action })
  }

  get selection(): UserSelection {
    return this.shown?.selection ?? {}
  }

  select(selection: UserSelection): void {
    void this.request({ type: 'look', selection })
  }

  toggle(): void {
    if (this.isPlaying) this.pause()
    else this.play()
  }

  pause(): void {
    this.isPlaying = false
    void this.request({ type: 'look', selection: {} })
  }

  play(): void {
    if (this.isPlaying) return
    this.isPlaying = true
    this.#lastAt = performance.now()
    this.#changed()
    void this.#playLoop()
  }

  /** Moves one message forward or back. */
  step(by: 1 | -1): void {
    if (by === -1) return void this.go(Math.max(0, this.position - 1))
    this.isPlaying = false
    void this.request({ type: 'step' })
  }

  /**
   * Seeks to a timeline position. If several seeks are requested while the worker is busy, the last
   * one wins.
   */
  async go(position: number): Promise<void> {
    this.isPlaying = false
    const isAlreadySeeking = this.#seekTarget !== undefined
    this.#seekTarget = position
    if (isAlreadySeeking) return
    this.#changed()
    for (let last = -1; last !== this.#seekTarget; ) {
      last = this.#seekTarget
      await this.request({ type: 'go', position: last })
    }
    this.#seekTarget = undefined
    this.#changed()
  }

  /** The timeline position that is displayed, or the target of a seek in progress. */
  get position(): number {
    return this.#seekTarget ?? this.shown?.position ?? 0
  }

  /** Whether a seek is in progress. */
  get isSeeking(): boolean {
    return this.#seekTarget !== undefined
  }

  faster(by: number): void {
    this.speed = Math.min(SPEEDS.length - 1, Math.max(0, this.speed + by))
    this.#changed()
  }

  get msPerSecond(): number {
    return SPEEDS[this.speed] ?? SPEEDS[DEFAULT_SPEED]
  }

  /** Advances the playback clock. Called for each animation frame. */
  tick(at: number): void {
    if (!this.isPlaying || this.prefersReducedMotion) return
    const passed = Math.min(AHEAD_MS, at - this.#lastAt)
    this.#lastAt = at
    const limit = (this.shown?.frame.nowMs ?? 0) + (AHEAD_MS * this.msPerSecond) / 1000
    this.clockMs = Math.min(limit, this.clockMs + (Math.max(0, passed) * this.msPerSecond) / 1000)
  }

  async #playLoop(): Promise<void> {
    // Number each loop, so that pausing and immediately resuming does not leave two loops running.
    const turn = ++this.#turn
    while (this.isPlaying && turn === this.#turn) {
      if (this.prefersReducedMotion) {
        await this.request({ type: 'step' })
        await new Promise((resolve) => setTimeout(resolve, STILL_MS))
        continue
      }
      const at = performance.now()
      const isBrief = at - this.#viewModelAt < VIEW_MODEL_INTERVAL_MS
      if (!isBrief) this.#viewModelAt = at
      await this.request({ type: 'play', toMs: this.clockMs, isBrief })
      await new Promise((resolve) => requestAnimationFrame(resolve))
    }
  }
}
