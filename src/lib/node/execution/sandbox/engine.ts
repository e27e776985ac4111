/**
 * One metered instance of QuickJS with a loaded module (protocol/sandbox.md, *Calls*). Every call
 * starts from the same memory, so its result and its cost follow from its input alone.
 */
import { BudgetExceeded, type SandboxBudgets, type SandboxEngine } from '../../../protocol/machines/sandbox-budgets.js'
import { UNFINISHED_WORK } from '../../../protocol/machines/untrusted-calls.js'
import { Atoms } from './atoms.js'
import { MAX_BUDGETS } from './declaration.js'
import { EngineHeap, type Value } from './engine-heap.js'
import { STEPS } from './host-costs.js'
import { JsonReader } from './json-reader.js'
import { JsonWriter, ParsedJson } from './json-writer.js'
import { MemoryImage } from './memory-image.js'
import { HEAP_START, RUNTIME, TAG, VALUE_BYTES } from './memory-layout.js'
import { ENTRY, PRELUDES } from './prelude.js'
import { RESERVE_ENTRY } from './prelude-quickjs3.js'
import { buildOf, instantiate, isTrap, type QuickJs, trap } from './quickjs-build.js'
import { sortItems } from './sort-items.js'

const KIB = 1024
const MIB = 1024 * KIB
/**
 * What `quickjs3` adds to the steps of the top level for each character, to pay for compiling it.
 */
const COMPILE_STEPS = 10_000
/** The position of the argument of a request that `readJson` reads. */
const JSON_ARGUMENT = 3
/** What the engine may use beyond the budgets to describe where a call has ended. */
const FOR_TRACE: SandboxBudgets = { steps: 50_000_000, memoryMiB: 1, stackKiB: 64 }
/**
 * Calls are light if the last `calls` have each taken at most `steps`. A call's steps are known only
 * when it ends, so under a larger `budget` the first slow call would hold up the others for too long.
 */
const LIGHT = { budget: 50_000_000, calls: 100, steps: 5_000_000 }
const MAX_TRACE_LINES = 20
/** In `quickjs1`, keeps a collection that is nearly due in the image from running in every call. */
const COLLECTION_HEADROOM = 256 * KIB
/** What later engines add to the memory budget, so that their larger preludes take none of it. */
const PRELUDE_BYTES = 512 * KIB
const EVAL = { script: 0, module: 1 }
const UNHANDLED_AT_TOP_LEVEL = 'its top level left a rejected promise without a handler; add await to see the error'
const LOAD_ADVICE = {
  steps: 'do less at its top level, or reduce the size of the bundle',
  memoryMiB: 'raise memoryMiB, or reduce the size of the bundle',
  stackKiB: 'nest its code and its calls less deeply',
}

/** An exception that the application did not catch. */
export class ApplicationError extends Error {
  constructor(name: string, message: string, frames: string) {
    // The host's frames are replaced below, and collecting them costs half as much as a whole call.
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    super(message)
    Error.stackTraceLimit = stackTraceLimit
    this.name = name
    setFrames(this, frames)
  }
}

export interface EngineHost {
  /** Serves a request of the prelude. The message of a returned error is thrown in the engine. */
  serve(request: Value, first: Value, second: Value): Value | ParsedJson | Error
  now(): number
  /** Called for a failure that other nodes might not have. No result may follow from it. */
  abort(error: unknown): never
}

export class Engine {
  readonly #quickJs: QuickJs
  readonly #image: MemoryImage
  readonly #heap: EngineHeap
  readonly #atoms: Atoms
  readonly #jsonWriter: JsonWriter
  /** The address from which the heap counts towards the memory budget. */
  readonly #budgetStart: number
  #isLoaded = false
  #lightCalls = LIGHT.calls
  /** Undefined while the engine starts, and while it describes where a call has ended. */
  #host: EngineHost | undefined
  #limits: SandboxBudgets
  #heapEnd = HEAP_START
  #imageEnd = HEAP_START
  #usageAtFailure: SandboxBudgets | undefined
  /** The addresses of the prelude's function, of its first argument, and of its argument list. */
  #entry = { function: 0, selector: 0, list: 0 }
  /** The address of the arguments of the latest request. */
  #request = 0

  constructor(
    private readonly name: SandboxEngine,
    private readonly budgets: SandboxBudgets,
    private readonly host: EngineHost,
  ) {
    this.#limits = { ...MAX_BUDGETS, memoryMiB: budgets.memoryMiB }
    this.#budgetStart = HEAP_START + (this.#isCorrected ? PRELUDE_BYTES : 0)
    const heapBytes = this.#budgetStart - HEAP_START + (budgets.memoryMiB + FOR_TRACE.memoryMiB) * MIB
    const { quickJs, memory } = instantiate(buildOf(name), heapBytes, {
      growHeap: (end) => this.#growHeap(end),
      now: () => (this.#host && (this.#isLoaded || !this.#isCorrected) ? this.#host.now() : 0),
      clear: (address, length) => this.#heap.write(address, new Uint8Array(length)),
      callHost: (count, values) => this.#serve(count, values),
      sort: (count, items, state) => sortItems(this.#quickJs, this.#heap, this.charge, { count, items, state }),
    })
    this.#quickJs = quickJs
    this.#image = new MemoryImage(memory)
    this.#heap = new EngineHeap(quickJs, memory, this.#image, this.#isCorrected)
    this.#atoms = new Atoms(this.#heap)
    this.#jsonWriter = new JsonWriter(quickJs, this.#heap, this.#atoms, this.charge)
  }

  get #isCorrected(): boolean {
    return this.name !== 'quickjs1'
  }

  /** Runs the top level of a module, and saves the image. Throws like `call`. */
  load(source: string): void {
    const [quickJs, heap] = [this.#quickJs, this.#heap]
    if (buildOf(this.name) === 'quickjs3') this.#limits.steps += COMPILE_STEPS * source.length
    this.#resetMeters()
    try {
      this.#start()
      this.#host = this.host
      const result = this.#evaluate(source, 'application.js', EVAL.module)
      const exception = quickJs.resolveException(heap.context, result)
      this.#enter(exception ? ENTRY.throw : ENTRY.load, exception || result)
      quickJs.executePendingJobs(heap.runtime, -1, heap.newBytes(new Uint8Array(4)))
      if (buildOf(this.name) === 'quickjs3') {
        this.#enter(RESERVE_ENTRY)
        this.#atoms.keepAll()
      }
    } catch (error) {
      const failure = this.#explain(error)
      if (failure instanceof BudgetExceeded && buildOf(this.name) === 'quickjs3')
        failure.message += ` while it loaded ${Buffer.byteLength(source)} bytes of code; ${LOAD_ADVICE[failure.budget]}`
      throw failure
    }
    if (this.#isCorrected) {
      if (heap.word(heap.runtime + RUNTIME.unhandledRejections) > 0)
        throw new ApplicationError('Error', UNHANDLED_AT_TOP_LEVEL, '')
      this.#scheduleCollection()
      for (const field of [RUNTIME.hasWaited, RUNTIME.rejectedPromise]) heap.setWord(heap.runtime + field, 0)
    } else heap.addToWord(heap.runtime + RUNTIME.collectionThreshold, COLLECTION_HEADROOM)
    this.#isLoaded = true
    this.#image.save()
    this.#imageEnd = this.#heapEnd
  }

  /** Throws `BudgetExceeded` or `ApplicationError`. */
  call(entry: number, argument?: Value): Value {
    this.#image.restore()
    this.#heapEnd = this.#imageEnd
    this.#host = this.host
    this.#limits = this.budgets
    this.#resetMeters()
    try {
      const input = argument === undefined ? undefined : this.#heap.newValue(this.#charged(argument))
      const result = this.#enter(entry, input)
      if (this.#isCorrected) this.#requireFinished()
      return result
    } catch (error) {
      throw this.#explain(error)
    } finally {
      const steps = this.#usageAtFailure?.steps ?? this.budgets.steps - this.#quickJs.get_stepsLeft()
      this.#lightCalls = steps > LIGHT.steps ? 0 : this.#lightCalls + 1
    }
  }

  /** Whether its recent calls took few steps. That guides the pool of workers, and decides no result. */
  get isLight(): boolean {
    return this.budgets.steps <= LIGHT.budget && this.#lightCalls >= LIGHT.calls
  }

  /** Charges the running call for work of the host. */
  readonly charge = (steps: number): void => {
    const left = this.#quickJs.get_stepsLeft() - steps
    this.#quickJs.set_stepsLeft(Math.max(left, -1))
    if (left < 0) trap('no steps are left')
  }

  /**
   * Returns the last argument of the current request as JSON, or undefined unless it is plain data.
   */
  readJson(isCanonical: boolean): string | undefined {
    return new JsonReader(this.#heap, this.#atoms, this.charge, isCanonical).read(
      this.#request + JSON_ARGUMENT * VALUE_BYTES,
    )
  }

  /** The smallest budgets that allow what the latest call did. */
  usage(): SandboxBudgets {
    return (
      this.#usageAtFailure ?? {
        steps: this.#limits.steps - this.#quickJs.get_stepsLeft(),
        memoryMiB: Math.max(1, Math.ceil((this.#heapEnd - this.#budgetStart) / MIB)),
        stackKiB: Math.ceil(this.#quickJs.get_peak() / KIB),
      }
    )
  }

  #start(): void {
    const [quickJs, heap] = [this.#quickJs, this.#heap]
    quickJs.initialize()
    heap.runtime = quickJs.newRuntime()
    // This removes the engine's own limit, whose error the application could catch.
    quickJs.setMaxStackSize(heap.runtime, 0)
    if (this.#isCorrected) this.#scheduleCollection()
    heap.context = quickJs.newContext(heap.runtime, 0)
    const [selector, list] = [heap.newValue(0), heap.newBytes(new Uint8Array(8))]
    const prelude = this.#evaluate(PRELUDES[this.name], 'sandbox.js', EVAL.script)
    heap.setWord(list, quickJs.newFunction(heap.context, 0, 0, 0, 1))
    this.#entry = { function: quickJs.call(heap.context, prelude, selector, 1, list), selector, list }
    heap.setWord(list, selector)
  }

  /** Cycles are collected when half of the remaining memory is used (SANDBOX-16). */
  #scheduleCollection(): void {
    const heap = this.#heap
    const limit = this.#budgetStart - HEAP_START + this.budgets.memoryMiB * MIB
    const allocated = heap.word(heap.runtime + RUNTIME.allocatedBytes)
    heap.setWord(heap.runtime + RUNTIME.heapLimit, limit)
    heap.setWord(heap.runtime + RUNTIME.collectionThreshold, (allocated + limit) >>> 1)
  }

  /** Fails a call that has left a job, waiting code or an unhandled rejection (SANDBOX-15). */
  #requireFinished(): void {
    const heap = this.#heap
    const jobs = heap.runtime + RUNTIME.jobs
    if (heap.word(jobs) !== jobs || heap.word(heap.runtime + RUNTIME.hasWaited))
      throw new ApplicationError('TypeError', UNFINISHED_WORK, '')
    const promise = heap.word(heap.runtime + RUNTIME.rejectedPromise)
    if (promise)
      this.#enter(ENTRY.throw, this.#quickJs.promiseResult(heap.context, heap.newTagged(TAG.object, promise)))
  }

  #evaluate(source: string, name: string, type: number): number {
    const heap = this.#heap
    const text = Buffer.from(`${source}\0`)
    const address = heap.newBytes(text)
    return this.#quickJs.eval(heap.context, address, text.length - 1, heap.newBytes(Buffer.from(`${name}\0`)), 0, type)
  }

  #enter(entry: number, argument?: number): Value {
    const heap = this.#heap
    const { selector, list } = this.#entry
    heap.setWord(selector, entry)
    if (argument) heap.setWord(list + 4, argument)
    const result = this.#quickJs.call(heap.context, this.#entry.function, selector, argument ? 2 : 1, list)
    if (heap.tagOf(result) === TAG.exception) trap('the application threw a value that cannot be converted to text')
    return this.#charged(heap.read(result))
  }

  #resetMeters(): void {
    this.#usageAtFailure = undefined
    this.#quickJs.set_stackPointer(HEAP_START)
    this.#quickJs.set_frames(HEAP_START)
    this.#applyLimits()
  }

  #applyLimits(): void {
    this.#quickJs.set_stepsLeft(this.#limits.steps)
    this.#quickJs.set_peak(0)
    this.#quickJs.set_maxHeight(this.#limits.stackKiB * KIB)
  }

  #growHeap(end: number): void {
    this.#heapEnd = Math.max(this.#heapEnd, end)
    if (end > this.#budgetStart + this.#limits.memoryMiB * MIB) trap('no memory is left')
  }

  #serve(count: number, values: number): number {
    const heap = this.#heap
    const host = this.#host ?? trap('no call is running')
    const argument = (index: number) =>
      index < count ? this.#charged(heap.read(values + index * VALUE_BYTES)) : undefined
    this.charge(STEPS.request)
    this.#request = values
    const result = host.serve(argument(0), argument(1), argument(2))
    if (result instanceof Error) return this.#quickJs.throw(heap.context, heap.newValue(result.message))
    if (result instanceof ParsedJson) return this.#jsonWriter.newValue(result.value)
    // The build takes a null pointer for undefined.
    return result === undefined ? 0 : heap.newValue(this.#charged(result))
  }

  #charged(value: Value): Value {
    if (value && typeof value !== 'number') this.charge(STEPS.character * value.length)
    return value
  }

  #explain(error: unknown): Error {
    if (error instanceof ApplicationError) return error
    if (!isTrap(error)) this.host.abort(error)
    const [used, limits] = [this.usage(), this.#limits]
    this.#usageAtFailure = used
    const budget = (['steps', 'memoryMiB', 'stackKiB'] as const).find((name) => used[name] > limits[name])
    const frames = this.#trace()
    return budget
      ? setFrames(new BudgetExceeded(budget, limits), frames)
      : new ApplicationError('Error', error.message, frames)
  }

  /** A trap leaves the engine's frames in place, but may leave its heap unusable. */
  #trace(): string {
    const { memoryMiB, stackKiB } = this.#limits
    this.#host = undefined
    this.#limits = { ...FOR_TRACE, memoryMiB: memoryMiB + FOR_TRACE.memoryMiB, stackKiB: stackKiB + FOR_TRACE.stackKiB }
    this.#applyLimits()
    try {
      return String(this.#enter(ENTRY.trace))
    } catch {
      return ''
    }
  }
}

/** Gives an error the application's frames in place of the host's. */
function setFrames(error: Error, frames: string): Error {
  const lines = frames.split('\n', MAX_TRACE_LINES).filter((line) => line !== '' && !line.includes('sandbox.js'))
  error.stack = [`${error.name}: ${error.message}`, ...lines.map((line) => line.slice(0, 200))].join('\n')
  return error
}
