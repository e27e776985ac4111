/**
 * The receipt of an operation of `musig-paxos/app` that was submitted with an id. Signers certify a
 * receipt but no time, so the library writes the time into the receipt, where a proof covers it.
 */

type Receipt = { ok: true; result: unknown } | { ok: false; reason: string }

/** For a repeat, `result` and `timeMs` are those of the first execution. */
export type TimedResult = { result: unknown; timeMs: number; isRepeat?: true }

/** Separates the name of the operation from the id, in the field `op` of the payload. */
export const ID_MARK = '#'

const TIME_OF_REASON = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z) /

/** The time comes first, because the message may end in a text that the sender has chosen. */
export function timedReason(reason: string, timeMs: number): string {
  return `${new Date(timeMs).toISOString()} ${reason}`
}

export function withoutTime(receipt: Receipt): Receipt {
  if (receipt.ok) return { ok: true, result: (receipt.result as TimedResult).result }
  return { ok: false, reason: receipt.reason.replace(TIME_OF_REASON, '') }
}

/**
 * Takes any JSON values, and returns a time only if they have the library's form. Another state machine
 * can give them that form too, as by returning its sender's input, and a proof does not show which one ran.
 */
export function recordedTimeOf(payload: unknown, receipt: unknown): number | undefined {
  const { op } = Object(payload)
  if (typeof op !== 'string' || !op.includes(ID_MARK)) return undefined
  const { reason, result } = Object(receipt)
  const timeMs = typeof reason === 'string' ? Date.parse(TIME_OF_REASON.exec(reason)?.[1] ?? '') : timeOfResult(result)
  return typeof timeMs === 'number' && new Date(timeMs).getTime() === timeMs ? timeMs : undefined
}

function timeOfResult(timed: unknown): unknown {
  const { result, timeMs, isRepeat: _isRepeat, ...others } = Object(timed)
  return result !== undefined && Object.keys(others).length === 0 ? timeMs : undefined
}
