/**
 * Loads a module into the sandbox (reference/sandbox.md), and offers stand-ins for its exports. They pass
 * through the same guard as the exports of any other keyed module.
 */
import { shorten } from '../../../base/bytes.js'
import type { Json } from '../../../base/canonical-json.js'
import { invariant } from '../../../base/errors.js'
import { findExcessiveNesting, parseExactly } from '../../../base/json-depth.js'
import type {
  Grants,
  KeyedState,
  StateWithTimers,
  Timer,
  TimerSettings,
} from '../../../protocol/machines/keyed-state-machine.js'
import type { SandboxBudgets } from '../../../protocol/machines/sandbox-budgets.js'
import type { Position } from '../../../protocol/machines/state-machine.js'
import { engineOf, QUICKJS3_RULES, QUICKJS4_RULES } from '../../../protocol/machines/state-machine-versions.js'
import { CanonicalText, MAX_VALUE_DEPTH } from '../../../protocol/machines/stored-values.js'
import { firingOf } from '../../../protocol/machines/timers.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { MachineCode } from '../machine-code.js'
import { convert } from './conversions.js'
import { readDeclaration } from './declaration.js'
import { ApplicationError, Engine } from './engine.js'
import type { Value } from './engine-heap.js'
import { ParsedJson } from './json-writer.js'
import { ENTRY, FIELDS, REQUEST, WHOLE_RECEIPT } from './prelude.js'
import { HELD_TEXT, JSON_REQUEST, MAX_PARSED_BY_HOST } from './prelude-json.js'
import { GRANT_REQUEST, MIGRATE_TIMER_ENTRY } from './prelude-quickjs4.js'
import { TIMER_ENTRY, TIMER_REQUEST } from './prelude-timers.js'
import { trap } from './quickjs-build.js'

/**
 * The additional cost of a hash, a line in the log, the use of a timer or a grant, and a request
 * that fails.
 */
const SLOW_REQUEST_STEPS = 20_000
const SLOW_REQUESTS = new Set<Value>([
  REQUEST.log,
  REQUEST.sha256,
  ...Object.values(TIMER_REQUEST),
  ...Object.values(GRANT_REQUEST),
])
const MAX_LOGGED_CHARACTERS = 4000
/** The exports that are not functions. */
const DATA_EXPORTS = ['dataVersion']
const NO_CLOCK =
  'the clock gives the time of the transaction, so it works only in apply, and only in a cluster with a time bound; pass the time as data'

interface SandboxOptions {
  print(text: string): void
  /** Called if the host fails, as when its own stack is too small. It must end the thread. */
  abort(error: unknown): never
}

/** What the running call may ask for. */
interface CallInput {
  transaction?: Transaction
  position?: Position
  state?: KeyedState & Partial<StateWithTimers & Grants>
  /** The methods of a migration, which has no state. */
  grants?: Grants | undefined
  migrated?: [string, Json][]
  /** The text for which `HELD_TEXT` stands. */
  held?: string | undefined
  isHeldCanonical?: boolean
}

export class Sandbox {
  readonly kind = 'sandbox'
  readonly exports: Record<string, unknown> = {}
  /** How often calls have asked for something that changes with the declared keys. */
  looksAtKeys = 0
  readonly #engine: Engine
  #input: CallInput = {}

  /** Throws if the top level of the module throws or exceeds a budget. */
  constructor(
    { content, file, version }: Pick<MachineCode, 'content' | 'file' | 'version'>,
    private readonly options: SandboxOptions,
  ) {
    const declared = readDeclaration(content, file)
    invariant(declared, 'the module asks for the sandbox')
    this.#engine = new Engine(engineOf(version), declared.budgets, {
      serve: (request, first, second) => {
        const result = this.#serve(request, first, second)
        const isSlow = result instanceof Error || SLOW_REQUESTS.has(request)
        if (isSlow) this.#engine.charge(SLOW_REQUEST_STEPS)
        return result
      },
      now: () => this.#input.position?.timeMs ?? trap(NO_CLOCK),
      abort: options.abort,
    })
    this.#engine.load(declared.source)
    const standIns = this.#standIns()
    if (version >= QUICKJS3_RULES) standIns.onTimer = this.#onTimer.bind(this)
    if (version >= QUICKJS4_RULES)
      standIns.migrateTimer = (timer: Timer) => this.#parse(this.#call(MIGRATE_TIMER_ENTRY, {}, JSON.stringify(timer)))
    for (const name of [...Object.keys(standIns), ...DATA_EXPORTS]) {
      const description = this.#call(ENTRY.describe, {}, name)
      this.exports[name] = typeof description === 'number' ? (standIns[name] ?? null) : parse(description)
    }
  }

  get isLight(): boolean {
    return this.#engine.isLight
  }

  /** The smallest budgets that allow what the latest call did. */
  usage(): SandboxBudgets {
    return this.#engine.usage()
  }

  #standIns(): Record<string, unknown> {
    return {
      apply: (transaction: Transaction, state: KeyedState, position: Position) =>
        this.#receiptIn(
          this.#call(position.timeMs === undefined ? ENTRY.apply : ENTRY.applyWithTime, {
            transaction,
            state,
            position,
          }),
        ),
      check: (transaction: Transaction) => this.#call(ENTRY.check, { transaction }),
      keysOf: (path: string) => this.#parse(this.#call(ENTRY.keysOf, {}, path)),
      query: (path: string, values: ReadonlyMap<string, Json>) =>
        this.#parse(this.#call(ENTRY.query, {}, JSON.stringify([path, [...values]]))),
      migrate: (key: string, value: Json, grants?: Grants) =>
        this.#migrate(ENTRY.migrate, JSON.stringify([key, value]), grants),
      migrateSnapshot: (snapshot: Uint8Array, grants?: Grants) =>
        this.#migrate(ENTRY.migrateSnapshot, snapshot, grants),
    }
  }

  #onTimer(timer: Timer, state: KeyedState, position: Position): unknown {
    // The prelude takes the keys of `position.heights` from a transaction.
    const transaction = firingOf(timer, Uint8Array.of(0), null)
    return this.#receiptIn(this.#call(TIMER_ENTRY.onTimer, { transaction, state, position }, JSON.stringify(timer)))
  }

  #call(entry: number, input: CallInput, argument?: Value): Value {
    this.#input = input
    return this.#engine.call(entry, argument)
  }

  #migrate(entry: number, argument: Value, grants: Grants | undefined): [string, Json][] {
    const migrated: [string, Json][] = []
    this.#call(entry, { migrated, grants }, argument)
    return migrated
  }

  #parse(text: Value): unknown {
    return parse(text === HELD_TEXT ? (this.#input.held ?? text) : text)
  }

  /** The host has written a held text itself, so the state need not parse and check it. */
  #storable(text: Value): Json {
    const { held, isHeldCanonical } = this.#input
    return (text === HELD_TEXT && held && isHeldCanonical ? new CanonicalText(held) : parse(text)) as Json
  }

  #receiptIn(outcome: Value): unknown {
    if (outcome === HELD_TEXT) return this.#parse(outcome)
    const isWhole = typeof outcome === 'string' && outcome.startsWith(WHOLE_RECEIPT)
    return isWhole ? parse(outcome.slice(WHOLE_RECEIPT.length)) : { ok: true, result: parse(outcome) }
  }

  /** Returns undefined for a text that the engine must parse, if only to report its error. */
  #parseForEngine(text: Value): ParsedJson | undefined {
    if (typeof text !== 'string' || text.length > MAX_PARSED_BY_HOST) return undefined
    if (findExcessiveNesting(text, MAX_VALUE_DEPTH) !== undefined) return undefined
    try {
      return new ParsedJson(parseExactly(text))
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error
      return void this.#engine.charge(SLOW_REQUEST_STEPS)
    }
  }

  #serve(request: Value, first: Value, second: Value): Value | ParsedJson | Error {
    const { transaction, position, state, migrated, grants = state } = this.#input
    switch (request) {
      case REQUEST.field: {
        const name = FIELDS[Number(first)]
        // Code must ask for `deps`, which gives the number of keys, before it can read a key or its
        // height. Those requests therefore need no count of their own.
        if (name === 'deps' || name === 'txId') this.looksAtKeys++
        return fieldOf(this.#input, name)
      }
      case REQUEST.key:
        return transaction?.deps[Number(first)]
      case REQUEST.height:
        return position?.heights.get(transaction?.deps[Number(first)] ?? '')
      case REQUEST.get:
        return catchRefusal(() => {
          const value = state?.get(first as string)
          return typeof value === 'number' ? value : JSON.stringify(value)
        })
      case JSON_REQUEST.get:
        return catchRefusal(() => {
          const value = state?.get(first as string)
          return value === undefined ? undefined : new ParsedJson(value)
        })
      case JSON_REQUEST.parse:
        return this.#parseForEngine(first)
      case JSON_REQUEST.hold:
        this.#input.isHeldCanonical = first === 1
        this.#input.held = this.#engine.readJson(first === 1)
        return this.#input.held === undefined ? null : undefined
      case REQUEST.set: {
        const value = this.#storable(second)
        return catchRefusal(() => void state?.set(first as string, value))
      }
      case TIMER_REQUEST.getTimer:
        return catchRefusal(() => JSON.stringify(state?.getTimer?.(first as string)))
      case TIMER_REQUEST.setTimer: {
        const settings = this.#parse(second) as TimerSettings
        return catchRefusal(() => void state?.setTimer?.(first as string, settings))
      }
      case TIMER_REQUEST.deleteTimer:
        return catchRefusal(() => void state?.deleteTimer?.(first as string))
      case GRANT_REQUEST.grant:
      case GRANT_REQUEST.revoke: {
        const change = request === GRANT_REQUEST.grant ? grants?.grant : grants?.revoke
        const [path, options] = [this.#parse(second)].flat()
        return catchRefusal(() => void change?.(first as string, path as string, options as object))
      }
      case REQUEST.emit:
        return void migrated?.push([String(first), this.#storable(second)])
      case REQUEST.log:
        return void this.options.print(`${shorten(String(first), MAX_LOGGED_CHARACTERS)}\n`)
      case REQUEST.fail: {
        const [name = 'Error', message = '', frames = ''] = [parse(first)]
          .flat()
          .filter((part) => typeof part === 'string')
        throw new ApplicationError(name, message, frames)
      }
      default:
        return convert(request, first, Number(second))
    }
  }
}

function fieldOf({ transaction, position }: CallInput, name: (typeof FIELDS)[number] | undefined): Value {
  if (name === 'deps') return transaction?.deps.length
  if (name === 'batchId' || name === 'index' || name === 'txId' || name === 'timeMs') return position?.[name]
  return name && transaction?.[name]
}

/** Returns the error if the state refuses an access. A `RangeError` is a failure of the host. */
function catchRefusal<Result>(access: () => Result): Result | Error {
  try {
    return access()
  } catch (error) {
    if (error instanceof Error && !(error instanceof RangeError)) return error
    throw error
  }
}

function parse(text: Value): unknown {
  if (typeof text === 'number') return text
  try {
    return typeof text === 'string' ? parseExactly(text) : undefined
  } catch (error) {
    if (error instanceof SyntaxError) trap('the engine returned invalid JSON')
    throw error
  }
}
