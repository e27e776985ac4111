/** Executes an operation once for each id (building/pages.md, *Submitting again*). */
import { type TimedResult, timedReason } from '../../base/timed-receipt.js'
import { fail, read, runningCall, write } from './call.js'
import type { Operation } from './operations.js'
import { ID_FORM, ID_RULE, idKey } from './payloads.js'

interface Request {
  id: string
  sender: string
  timeMs: number
  input: Record<string, unknown>
  payload: Uint8Array
  /** The last Unix second in which the transaction can be executed. */
  expiry: number | null
}

/** `digest` is that of the payload. `json` replaces a result that cannot be stored as it is. */
type Remembered = { digest: string; timeMs: number; result?: unknown; json?: string }

declare function sha256(data: Uint8Array): { toHex(): string }

const REMEMBERED_MS = 7 * 86_400_000

/** Returns a `TimedResult`, or adds the time to the reason of the failure. */
export function runOnce(operation: Operation, request: Request): unknown {
  try {
    return recallOrRun(operation, request)
  } finally {
    const call = runningCall()
    if (call.reason !== undefined) call.reason = timedReason(call.reason, request.timeMs)
  }
}

function recallOrRun(operation: Operation, { id, sender, timeMs, input, payload, expiry }: Request): TimedResult {
  if (!ID_FORM.test(id)) fail('INVALID_INPUT', ID_RULE)
  // Without an owner, anyone who learns an id could use it up, or read its result.
  const key = idKey(operation.accountOf?.(sender) ?? sender, id)
  const digest = sha256(payload).toHex()
  const first = read<Remembered>(key)
  if (first) {
    if (first.digest !== digest)
      fail('ID_REUSED', `the id ${id} has already been executed with another input; use a new id for a new request`)
    return { result: first.json ? JSON.parse(first.json) : first.result, timeMs: first.timeMs, isRepeat: true }
  }
  const result = operation.run(sender, timeMs, input) ?? null
  if (result instanceof Promise) throw new TypeError('an operation must not be async')
  // This can fail too, and its reason needs the time.
  runningCall().sealing?.finish()
  remember(key, { digest, result, timeMs })
  // Counted from the execution, the week could end before a withheld attempt expires, and that would be executed
  // too. Such an attempt can be a repeat in the week's last hour, or come from a device whose clock is ahead.
  const expiredAtMs = expiry === null ? timeMs : 1000 * (expiry + 1)
  runningCall().state.setTimer(key, { atMs: expiredAtMs + REMEMBERED_MS, deps: [key] })
  return { result, timeMs }
}

function remember(key: string, value: Remembered): void {
  try {
    write(key, value)
  } catch {
    // A receipt may contain what a stored value may not, such as a `Date` or half an emoji.
    write(key, { digest: value.digest, timeMs: value.timeMs, json: JSON.stringify(value.result) })
  }
}
