/**
 * The running operation or timer. It is a variable of this module, so that tables need no context
 * argument. The sandbox runs one call at a time, and undoes changes to variables after each.
 */
import type { Json } from '../../base/canonical-json.js'
import type { SandboxState } from '../../protocol/machines/keyed-state-machine.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'
import { CODE_FORM, reasonFor } from './failures.js'

export type CallState = Omit<SandboxState, 'getTimer' | 'delete'>

export interface Call {
  state: CallState
  /** The keys that `read` and `write` have used, with repetitions. */
  readonly usedKeys: string[]
  /** What remains to be done if the handler succeeds, by the name of the timer that it sets. */
  pendingTimers: Map<string, () => void> | undefined
  /** The rows of event logs that are written when the handler has succeeded, by their keys. */
  pendingRows?: Map<string, unknown>
  /** The public key that has signed an operation. */
  sender?: string
  /** The payload of an operation. */
  payload?: Uint8Array
  /** Changes the holds of sealed values when the handler has succeeded. */
  sealing?: { finish(): void }
  /** The reason of the first `fail`. */
  reason: string | undefined
}

/** One instance serves all failures, because the stack of a new error costs 30,000 steps. */
const FAILED = new Error('the operation has failed')

let running: Call | undefined

export function newCall(state: CallState): Call {
  return { state, usedKeys: [], pendingTimers: undefined, reason: undefined }
}

export function runningCall(): Call {
  if (running === undefined)
    throw new TypeError('tables, groups, timers and fail can be used only in an operation or a timer')
  return running
}

/**
 * Ends the operation or timer, which then changes nothing, even if your code catches the error.
 * `code` has up to 40 capitals, digits and underscores. `field` names the wrong part of the input.
 *
 * @example
 * const item = items.get('public', id) ?? fail('NO_ITEM', `there is no item ${id}`)
 */
export function fail(code: Uppercase<string>, message: string, field?: string): never {
  if (!CODE_FORM.test(code)) throw new TypeError(`the code of a failure must look like NO_ITEM, not “${code}”`)
  runningCall().reason ??= reasonFor(code, message, field)
  throw FAILED
}

export function read<Value>(key: string): Value | undefined {
  const call = running ?? runningCall()
  call.usedKeys.push(key)
  return call.state.get(key) as Value | undefined
}

/** Null deletes the key. The node refuses a value that is not JSON. */
export function write(key: string, value: unknown): void {
  const call = running ?? runningCall()
  call.usedKeys.push(key)
  call.state.set(key, value as Json)
}

/** Runs a handler. An error that does not come from `fail` is a bug, and goes to the node. */
export function runHandler(call: Call, handler: () => unknown): Receipt {
  const outer = running
  running = call
  try {
    const result = handler() ?? null
    if (result instanceof Promise) throw new TypeError('an operation or a timer must not be async')
    call.sealing?.finish()
    if (call.reason === undefined) return { ok: true, result }
  } catch (error) {
    if (call.reason === undefined) throw error
  } finally {
    running = outer
  }
  return { ok: false, reason: call.reason }
}

/** Runs a handler for real, and then writes its events and sets its timers. */
export function execute(state: CallState, handler: () => unknown): Receipt {
  const call = newCall(state)
  const receipt = runHandler(call, handler)
  if (call.pendingRows && receipt.ok) writePendingRows(call)
  if (!call.pendingTimers || !receipt.ok) return receipt
  // The result may be an object of the module, such as a default row, which a timer's trial changes.
  const { result } = receipt
  const copy = typeof result === 'object' && result !== null ? JSON.parse(JSON.stringify(result)) : result
  const finish = () => {
    setPendingTimers(call)
    return copy
  }
  // An outdated caller has a state with checks. It can still fail here, because only the trial shows a timer's tables.
  return call.state === state ? { ok: true, result: finish() } : runHandler(call, finish)
}

export function writePendingRows({ pendingRows, state }: Call): void {
  if (pendingRows) for (const [key, row] of pendingRows) state.set(key, row as Json)
}

export function setPendingTimers({ pendingTimers }: Call): void {
  if (pendingTimers) for (const setTimer of pendingTimers.values()) setTimer()
}
