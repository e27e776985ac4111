/**
 * Handles the requests of the play page: opens a run, plays or rewinds it, applies user actions,
 * and returns the state to display. It runs in a web worker, but uses no browser API.
 */
import { MusigError } from '../../base/errors.js'
import { ATTACK_NAMES, type AttackName } from '../../protocol/attacks/attack-catalog.js'
import type { Scenario } from '../scenario.js'
import { Session } from './interactive-session.js'
import { LESSONS, type Lesson, type LessonStep } from './lessons.js'
import { readSettings } from './settings-fields.js'
import { checkPlayable, formatFragment, parseFragment } from './shareable-simulation-url.js'
import { makeSubmitAction, type TimedAction, type UserAction } from './user-actions.js'
import { buildFrame, buildViewModel, type Frame, type UserSelection, type ViewModel } from './view-model.js'

/** A request from the page to the worker. */
export type Request =
  | { type: 'open'; address: string }
  /** Starts a new run with the values in the form of settings, by the names of its fields. */
  | { type: 'set'; typed: Readonly<Record<string, string>> }
  /** Plays up to `toMs`, skipping any period in which no message is in flight. */
  | { type: 'play'; toMs: number; isBrief: boolean }
  | { type: 'step' }
  /** Seeks to a position in the timeline of message arrivals played so far. */
  | { type: 'go'; position: number }
  | { type: 'do'; deed: UserAction }
  /** Changes the selection. Omitted fields keep their values. */
  | { type: 'look'; selection: UserSelection }

/** A lesson with its current step. */
export interface LessonViewModel
  extends Pick<Lesson, 'name' | 'title' | 'arrangement'>,
    Pick<LessonStep, 'says' | 'pointsTo'> {
  readonly step: number
  readonly steps: number
}

/** The worker's response to a request: the state that the page displays. */
export interface PlayerResponse {
  readonly frame: Frame
  /**
   * The full state. It is omitted from a brief response, unless that response ends the playback.
   */
  readonly viewModel?: ViewModel | undefined
  readonly scenario: Scenario
  /** The name of the cluster, if this is a recording of one. */
  readonly recorded?: string
  readonly lesson: LessonViewModel | undefined
  /** All lessons, with the URL fragments of their runs. */
  readonly lessons: readonly { readonly name: string; readonly title: string; readonly address: string }[]
  readonly selection: UserSelection
  /** The attack strategies that the user can assign to a signer. */
  readonly strategies: readonly AttackName[]
  /** The URL fragment that replays this run. */
  readonly address: string
  /**
   * The number of message arrivals on the timeline. `position` is the current position among them.
   */
  readonly arrivalCount: number
  readonly position: number
  /** Whether the signers have stopped sending messages. */
  readonly isQuiet: boolean
  /** The idle time that this request skipped, in virtual milliseconds. */
  readonly skippedMs: number
}

/** The first step of a lesson starts within this many virtual milliseconds. */
const MAX_LESSON_START_MS = 100

export class Player {
  #session = new Session(parseFragment('').scenario)
  #lesson: Lesson | undefined
  /** The time at which each step of the lesson was reached. */
  #stepTimes: number[] = []
  #selection: UserSelection = {}
  /** The arrival times of all messages played so far, in ascending order. */
  #arrivalTimes: number[] = []
  /** The latest time that the run has reached, before any rewinding. */
  #endMs = 0
  #isQuiet = false
  #skippedMs = 0

  constructor(private readonly lessons = LESSONS) {}

  /**
   * Handles a request. Throws `BAD_INPUT` and leaves the run unchanged if the request is invalid.
   */
  handle(request: Request): PlayerResponse {
    this.#skippedMs = 0
    switch (request.type) {
      case 'open':
        // Without a URL fragment, open the first lesson.
        this.#open(request.address || `lesson=${this.lessons[0]?.name}`)
        break
      case 'set':
        this.#applySettings(request.typed)
        break
      case 'play':
        this.#play(request.toMs)
        break
      case 'step':
        this.#isQuiet = !this.#session.step()
        break
      case 'go':
        this.#seek(request.position)
        break
      case 'do':
        this.#applyAction(request.deed)
        break
      case 'look':
        this.#selection = { ...this.#selection, ...request.selection }
        break
    }
    this.#recordArrivals()
    const hasLessonAdvanced = this.#advanceLesson()
    return this.#buildResponse(request.type === 'play' && request.isBrief && !hasLessonAdvanced && !this.#isQuiet)
  }

  #open(address: string): void {
    let run = parseFragment(address)
    let lesson = this.lessons.find(({ name }) => name === run.lesson)
    const own = parseFragment(lesson?.run ?? address)
    // A lesson's text describes only its own run. If a link has other settings, as one from an
    // earlier release may, open the lesson's run, unless the link holds a user's further actions.
    const [given, expected] = [run, own].map(({ scenario }) => formatFragment({ scenario, acts: [] }))
    if (given !== expected || run.acts.length === 0) {
      if (run.acts.length > own.acts.length) lesson = undefined
      else run = own
    }
    this.#begin(run.scenario, run.acts)
    this.#lesson = lesson
    const isAtStart = lesson?.steps[0]?.when
    if (isAtStart) this.#session.advance(MAX_LESSON_START_MS, () => isAtStart(this.#session))
    this.#stepTimes = [this.#session.now]
  }

  #applySettings(typed: Readonly<Record<string, string>>): void {
    const settings = readSettings(typed)
    const scenario: Scenario = {
      ...this.#session.scenario,
      ...(settings.txs ? { windowMs: 50, contention: 0.5 } : {}),
      ...settings,
      topology: typed['topology'] === 'star' ? 'star' : 'tree',
      order: typed['order'] === 'fair' ? 'fair' : 'default',
    }
    checkPlayable(scenario)
    this.#begin(scenario, [])
    this.#lesson = undefined
  }

  #begin(scenario: Scenario, acts: readonly TimedAction[]): void {
    this.#session = new Session(scenario, acts)
    this.#arrivalTimes = []
    this.#endMs = 0
    this.#stepTimes = [0]
    this.#isQuiet = false
    this.#selection = {}
  }

  #play(toMs: number): void {
    const session = this.#session
    const since = session.now
    const next = this.#lesson?.steps[this.#step + 1]
    const isThere = next && (() => next.when?.(session) ?? false)
    if (session.nextAt === undefined) {
      this.#isQuiet = !session.skip(isThere)
      this.#skippedMs = session.now - since
    } else session.advance(Math.max(since, toMs), isThere)
  }

  /** The index of the lesson's current step. */
  get #step(): number {
    return this.#stepTimes.findLastIndex((atMs) => atMs <= this.#session.now)
  }

  /** Records the next step of the lesson if its condition holds, and returns whether it does. */
  #advanceLesson(): boolean {
    const next = this.#lesson?.steps[this.#stepTimes.length]
    if (!next?.when?.(this.#session)) return false
    this.#stepTimes.push(this.#session.now)
    return true
  }

  /** Seeks to a timeline position. Seeking backwards replays the run from the start. */
  #seek(position: number): void {
    const arrivedAt = position < this.#arrivalTimes.length ? this.#arrivalTimes[position - 1] : this.#endMs
    const atMs = (position <= 0 ? this.#stepTimes[0] : arrivedAt) ?? 0
    if (atMs < this.#session.now) this.#session = new Session(this.#session.scenario, this.#session.acts)
    this.#session.advance(atMs)
    this.#isQuiet = false
  }

  #applyAction(deed: UserAction): void {
    const { n } = this.#session.scenario
    if ('signer' in deed && !(deed.signer >= 0 && deed.signer < n))
      throw new MusigError('BAD_INPUT', `there is no signer ${deed.signer}; the signers are numbered 0 to ${n - 1}`)
    this.#session.do(deed.type === 'submit' ? makeSubmitAction(deed.signer, deed.keys, deed.text) : deed)
    this.#arrivalTimes = this.#arrivalTimes.filter((atMs) => atMs <= this.#session.now)
    this.#endMs = this.#session.now
    this.#stepTimes = this.#stepTimes.filter((atMs) => atMs <= this.#session.now)
    this.#isQuiet = false
  }

  #recordArrivals(): void {
    const last = this.#arrivalTimes.at(-1) ?? this.#stepTimes[0] ?? 0
    this.#endMs = Math.max(this.#endMs, this.#session.now)
    for (const atMs of this.#session.watcher.takeArrivals(this.#session.now))
      if (atMs > last) this.#arrivalTimes.push(atMs)
  }

  #buildResponse(isBrief: boolean): PlayerResponse {
    const session = this.#session
    const { scenario, acts } = session
    return {
      frame: buildFrame(session),
      viewModel: isBrief ? undefined : buildViewModel(session, this.#selection),
      scenario,
      lesson: lessonViewModel(this.#lesson, this.#step),
      lessons: this.lessons.map(({ name, title, run }) => ({ name, title, address: `lesson=${name}&${run}` })),
      selection: this.#selection,
      strategies: ATTACK_NAMES,
      address: formatFragment({ scenario, acts, lesson: this.#lesson?.name }),
      arrivalCount: this.#arrivalTimes.length,
      position: this.#arrivalTimes.findLastIndex((atMs) => atMs <= session.now) + 1,
      isQuiet: this.#isQuiet,
      skippedMs: this.#skippedMs,
    }
  }
}

function lessonViewModel(lesson: Lesson | undefined, step: number): LessonViewModel | undefined {
  const current = lesson?.steps[step]
  if (!lesson || !current) return undefined
  const { name, title, steps, arrangement = 'circle' } = lesson
  return { name, title, arrangement, step, steps: steps.length, says: current.says, pointsTo: current.pointsTo }
}
