/**
 * The state of the page: the run as the worker told it last, and the clock that plays it. Dots move
 * by this clock, so that they do so evenly while the worker works.
 */
import type { Deed } from '../acts.js'
import type { Look, Picture } from '../picture.js'
import type { Answer, Request } from '../player.js'
import type { Reply } from './worker.js'

/** Speeds, in virtual milliseconds a second. */
const SPEEDS = [2, 5, 10, 20, 50, 100, 200, 500] as const
const USUAL_SPEED = 3
/** While it plays, everything but the dots is asked for this often. */
const PICTURE_MS = 100
/** How far dots may move on while the worker is still at it, in real time. */
const AHEAD_MS = 150
/** How long a step is shown where nothing is to move. */
const STILL_MS = 900

/** What is shown. */
export interface Shown extends Answer {
  readonly picture: Picture
}

export class Playback {
  shown: Shown | undefined
  error: string | undefined
  isPlaying = false
  speed = USUAL_SPEED
  /** The moment that the dots are at. */
  clockMs = 0
  readonly #worker: Worker
  readonly #changed: () => void
  readonly #waiting: ((reply: Reply) => void)[] = []
  readonly #stillness = matchMedia('(prefers-reduced-motion: reduce)')
  /** The moment to go to, while the worker is on its way. */
  #wanted: number | undefined
  #turn = 0
  #lastAt = 0
  #pictureAt = 0

  constructor(worker: Worker, changed: () => void) {
    this.#worker = worker
    this.#changed = changed
    worker.onmessage = ({ data }: MessageEvent<Reply>) => this.#waiting.shift()?.(data)
    worker.onerror = ({ message }) => {
      this.error = `The worker of this page has ended: ${message}`
      changed()
    }
  }

  /** Whether nothing is to move by itself. */
  get isStill(): boolean {
    return this.#stillness.matches
  }

  /** Asks the worker, and shows the answer. False: it refused, and `error` says why. */
  async ask(request: Request): Promise<boolean> {
    const reply = await new Promise<Reply>((resolve) => {
      this.#waiting.push(resolve)
      this.#worker.postMessage(request)
    })
    if ('error' in reply) {
      this.error = reply.error
      this.isPlaying = false
      this.#changed()
      return false
    }
    const { answer } = reply
    const picture = answer.picture ?? this.shown?.picture
    const before = this.shown?.lesson?.step
    if (!picture) return false
    this.error = undefined
    this.shown = { ...answer, picture }
    this.clockMs = request.type === 'play' && answer.skippedMs === 0 ? this.clockMs : answer.frame.nowMs
    // A lesson stops at each of its steps.
    if (answer.isQuiet || answer.lesson?.step !== before) this.isPlaying = false
    if (answer.picture) this.#changed()
    return true
  }

  async open(address: string): Promise<void> {
    this.isPlaying = false
    if (!(await this.ask({ type: 'open', address })) && !this.shown) await this.ask({ type: 'open', address: '' })
  }

  do(deed: Deed): Promise<boolean> {
    return this.ask({ type: 'do', deed })
  }

  get look(): Look {
    return this.shown?.look ?? {}
  }

  select(look: Look): void {
    void this.ask({ type: 'look', look })
  }

  toggle(): void {
    if (this.isPlaying) this.pause()
    else this.play()
  }

  pause(): void {
    this.isPlaying = false
    void this.ask({ type: 'look', look: {} })
  }

  play(): void {
    if (this.isPlaying) return
    this.isPlaying = true
    this.#lastAt = performance.now()
    this.#changed()
    void this.#goOn()
  }

  /** Goes one message further, or back. */
  step(by: 1 | -1): void {
    if (by === -1) return void this.go(Math.max(0, this.place - 1))
    this.isPlaying = false
    void this.ask({ type: 'step' })
  }

  /** Goes to a moment. Of several that are wanted while the worker is busy, the last counts. */
  async go(place: number): Promise<void> {
    this.isPlaying = false
    const isUnderWay = this.#wanted !== undefined
    this.#wanted = place
    if (isUnderWay) return
    this.#changed()
    for (let last = -1; last !== this.#wanted; ) {
      last = this.#wanted
      await this.ask({ type: 'go', place: last })
    }
    this.#wanted = undefined
    this.#changed()
  }

  /** The moment that is shown, or on the way: its place among all. */
  get place(): number {
    return this.#wanted ?? this.shown?.place ?? 0
  }

  /** Whether the run is run again, up to a moment that was over. */
  get isGoing(): boolean {
    return this.#wanted !== undefined
  }

  faster(by: 1 | -1): void {
    this.speed = Math.min(SPEEDS.length - 1, Math.max(0, this.speed + by))
    this.#changed()
  }

  get msPerSecond(): number {
    return SPEEDS[this.speed] ?? SPEEDS[USUAL_SPEED]
  }

  /** Moves the clock; called with each picture that the browser draws. */
  tick(at: number): void {
    if (!this.isPlaying || this.isStill) return
    const passed = Math.min(AHEAD_MS, at - this.#lastAt)
    this.#lastAt = at
    const limit = (this.shown?.frame.nowMs ?? 0) + (AHEAD_MS * this.msPerSecond) / 1000
    this.clockMs = Math.min(limit, this.clockMs + (Math.max(0, passed) * this.msPerSecond) / 1000)
  }

  async #goOn(): Promise<void> {
    // Who pauses and plays again at once must not have it going twice.
    const turn = ++this.#turn
    while (this.isPlaying && turn === this.#turn) {
      if (this.isStill) {
        await this.ask({ type: 'step' })
        await new Promise((resolve) => setTimeout(resolve, STILL_MS))
        continue
      }
      const at = performance.now()
      const isBrief = at - this.#pictureAt < PICTURE_MS
      if (!isBrief) this.#pictureAt = at
      await this.ask({ type: 'play', toMs: this.clockMs, isBrief })
      await new Promise((resolve) => requestAnimationFrame(resolve))
    }
  }
}
