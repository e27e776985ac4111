/** Timers that find their own keys (building/timers.md). */
import type { SandboxState, Timer } from '../../protocol/machines/keyed-state-machine.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'
import { type Call, runningCall } from './call.js'
import { appendParts, collectionOf, isIndexName, type KeyPart } from './keys.js'
import { checkNewName } from './names.js'
import type { Synchronous } from './operations.js'
import { ID_TIMER_KIND } from './payloads.js'
import { kindOf } from './timer-migrations.js'
import { Firing, MAX_TIMER_KEYS, Trial } from './trial.js'

/** What a timer's handler knows. */
export interface TimerContext {
  /** The time for which the timer was set. It fires then, or a little later. */
  atMs: number
}

/** Sets and cancels the timers of one kind. `id` tells them apart, and is passed to the handler. */
export interface TimerKind<Id extends KeyPart[]> {
  /** Sets the timer, or moves it if it is pending. */
  set(atMs: number, ...id: Id): void
  cancel(...id: Id): void
  /**
   * Converts the arguments of each pending timer at the upgrade to this `dataVersion`. Null cancels the timer.
   * Without `convert`, the arguments stay. An upgrade that converts rows needs one or the other if an argument is
   * a number, unless that names a row of a table that is not converted.
   */
  migrate<Old extends KeyPart[] = Id>(dataVersion: number, convert?: (...old: Old) => Id | null): this
}

type Convert = (...old: KeyPart[]) => KeyPart[] | null

type Handler = (context: TimerContext, ...id: KeyPart[]) => unknown

/** A timer that has not fired yet has only `id` and `attempts`. */
type TimerValue = {
  id: KeyPart[]
  /** A stored bundle of release 0.8.0 needs this field, if the application returns to one. */
  attempts: 0
  /** The firings that lacked a key because another transaction had changed a value, or the clock had moved. */
  lostRaces?: number
  /** The time for which the timer was set, before any pause. */
  dueMs?: number
  /** What the clock shows in the next firing, instead of its own time. */
  clockMs?: number
  /** How many keys the last firing used before the first one that it lacked. */
  progress?: number
}

declare function sha256(text: string): { toHex(): string }

/** A timer pauses only after this many lost races, so that a few timers that compete are punctual. */
const RACES_WITHOUT_PAUSE = 8
const FIRST_PAUSE_MS = 500
const MAX_PAUSE_MS = 300_000

const globals = globalThis as { console?: object | undefined }
const SILENT_CONSOLE = new Proxy({}, { get: () => () => {} })

const handlers = new Map<string, Handler>()
/** What each kind has passed to `migrate`, by version. */
export const timerMigrations = new Map<string, Map<number, Convert | undefined>>()

let heldClockMs: number | undefined

// This happens before the application's modules can copy `Date.now`, or such a copy would escape `holdClock`.
// A page that imports the tables has no `sha256`, and keeps its own function.
if (typeof sha256 === 'function') {
  const { now } = Date
  Date.now = () => heldClockMs ?? now()
}

/**
 * Defines a kind of timer, at the top level of a module. The library also runs the handler without
 * effect to find its keys, so it must change nothing but tables, groups and timers.
 *
 * @example
 * const expiry = timer('expiry', (_context, id: string) => offers.delete('public', id))
 */
export function timer<Id extends KeyPart[], Result>(
  kind: string,
  handler: (context: TimerContext, ...id: Id) => Result & Synchronous<Result>,
): TimerKind<Id> {
  checkNewName('timer', kind, handlers.has(kind))
  handlers.set(kind, (context, ...id) => handler(context, ...(id as Id)))
  const migrations = new Map<number, Convert | undefined>()
  timerMigrations.set(kind, migrations)
  return {
    set(atMs, ...id) {
      const call = runningCall()
      const name = appendParts(kind, id, 0)
      // The timer is declared at once, but its keys depend on all that the call still writes.
      call.state.deleteTimer(name)
      call.pendingTimers ??= new Map()
      call.pendingTimers.set(name, () => {
        const deps = expectedKeys(call, name, () => handler({ atMs }, ...id))
        call.state.setTimer(name, { atMs, deps, value: { id, attempts: 0 } satisfies TimerValue })
      })
    },
    cancel(...id) {
      const call = runningCall()
      const name = appendParts(kind, id, 0)
      call.pendingTimers?.delete(name)
      call.state.deleteTimer(name)
    },
    migrate(dataVersion, convert) {
      if (migrations.has(dataVersion))
        throw new TypeError(
          `the timer “${kind}” has two migrations to version ${dataVersion}; give the one that is not installed yet a new dataVersion`,
        )
      migrations.set(dataVersion, convert as Convert | undefined)
      return this
    },
  }
}

/** A handler that stops at an unknown row is likely to go on with the rows of the present call. */
function expectedKeys({ state, usedKeys }: Call, name: string, handler: () => unknown): string[] {
  const trial = new Trial(name, state, usedKeys)
  const realConsole = globals.console
  // A real error occurs again when the timer fires, and the handler's lines are printed then.
  globals.console = SILENT_CONSOLE
  trial.run(handler)
  globals.console = realConsole
  return firstKeys(trial.hasGuessed ? [...trial.keys, ...usedKeys.filter(isRowKey)] : trial.keys)
}

function isRowKey(key: string): boolean {
  const collection = collectionOf(key)
  return collection !== undefined && !isIndexName(collection)
}

function firstKeys(keys: readonly string[]): string[] {
  return [...new Set(keys)].slice(0, MAX_TIMER_KEYS)
}

/**
 * A timer's keys are fixed when it is set, but rows and devices change. A handler that lacked a key
 * would fail and lose its timer, so the timer is then set again with more keys.
 */
export function onTimer(due: Timer, state: SandboxState): Receipt {
  const { name, atMs, deps, value } = due
  const kind = kindOf(name)
  if (kind === ID_TIMER_KIND) {
    state.delete(name)
    return { ok: true, result: null }
  }
  const handler = handlers.get(kind)
  if (!handler) throw new TypeError(`the application defines no timer “${kind}”; keep it while such timers are pending`)
  const { id, dueMs = atMs, clockMs } = value as TimerValue
  if (clockMs !== undefined) holdClock(clockMs)
  const firing = new Firing(name, state, deps)
  const outcome = firing.run(() => handler({ atMs: dueMs }, ...id))
  if (firing.keys.length > MAX_TIMER_KEYS)
    throw new RangeError(`the timer “${name}” uses more than ${MAX_TIMER_KEYS} keys`)
  if (firing.lacksKey) {
    firing.undo()
    setAgain(due, firing, state)
  } else if ('error' in outcome) throw outcome.error
  else if (outcome.ok) firing.commit()
  else return outcome
  // Any other result would keep the users in this batch from getting proofs of their receipts.
  return { ok: true, result: null }
}

/** Gives a timer the keys that its firing has used. */
function setAgain({ name, atMs, deps, value }: Timer, { keys }: Firing, state: SandboxState): void {
  const last = value as TimerValue
  const progress = keys.findIndex((key) => !deps.includes(key))
  // A handler that gets further than before is following one row to the next, and has lost nothing.
  const hasLostRace = progress <= (last.progress ?? -1)
  const lostRaces = (last.lostRaces ?? 0) + Number(hasLostRace)
  const pauseMs = hasLostRace ? pauseAfter(lostRaces, name) : 0
  const next: TimerValue = { id: last.id, attempts: 0, lostRaces, dueMs: last.dueMs ?? atMs, progress }
  // A handler with the clock in a key would lose for ever, unless two firings see the same time.
  if (lostRaces >= RACES_WITHOUT_PAUSE && pauseMs === 0) next.clockMs = Date.now()
  state.setTimer(name, {
    atMs: pauseMs === 0 ? atMs : Date.now() + pauseMs,
    deps: firstKeys([...keys, ...deps]),
    value: next,
  })
}

/** Lasts until the end of the call, when the sandbox undoes it. */
function holdClock(timeMs: number): void {
  heldClockMs = timeMs
  globalThis.Date = new Proxy(Date, {
    apply: (RealDate) => String(new RealDate(timeMs)),
    construct: (RealDate, parts, Class) => Reflect.construct(RealDate, parts.length === 0 ? [timeMs] : parts, Class),
  })
}

/**
 * Only one of the timers that compete for a row wins each round, so without pauses, n of them would
 * fire n²/2 times. A digest of their names spreads them over a time that doubles.
 */
function pauseAfter(lostRaces: number, name: string): number {
  const excess = lostRaces - RACES_WITHOUT_PAUSE
  // A timer's keys are out of date after a pause, so it gets a second firing at once.
  if (excess < 0 || excess % 2 === 1) return 0
  const longestMs = Math.min(MAX_PAUSE_MS, FIRST_PAUSE_MS * 2 ** (excess / 2))
  const digest = sha256(`${lostRaces} ${name}`).toHex()
  return 1 + (Number.parseInt(digest.slice(0, 8), 16) % longestMs)
}
