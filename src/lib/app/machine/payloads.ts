/**
 * The payload that calls an operation, and what its receipt means (reference/application-library.md,
 * *Stored keys*).
 */
import { ID_MARK, withoutTime } from '../../base/timed-receipt.js'
import { type Outcome, outcomeOf } from './failures.js'

/** With the longest owner, a longer id would not fit into the key of its timer. */
export const ID_FORM = /^[\w-]{1,40}$/
export const ID_RULE = 'an id has 1 to 40 letters, digits, “_” or “-”'
/** The timers of an application cannot have a dot in their kind. */
export const ID_TIMER_KIND = 'app.id'

/** Returns the key that remembers an id. It is also the name of the timer that forgets it. */
export function idKey(owner: string, id: string): string {
  return `${ID_TIMER_KIND}:${owner}:${id}`
}

/**
 * Throws a `TypeError` if the input has a field `op`, which the operation would never get. The id is
 * a part of `op`, because an older bundle would ignore a further field, and execute every repeat.
 */
export function payloadOf(operation: string, input: unknown, id?: string): object {
  const payload: { op?: unknown } = { ...(input as object) }
  if (payload.op !== undefined && payload.op !== operation)
    throw new TypeError(
      `the input of “${operation}” has a field “op”, which is reserved for the operation’s name; rename that field`,
    )
  if (id === undefined) return { ...payload, op: operation }
  if (typeof id !== 'string' || !ID_FORM.test(id)) throw new TypeError(`${ID_RULE}, unlike ${JSON.stringify(id)}`)
  return { ...payload, op: operation + ID_MARK + id }
}

/** Returns the outcome of a payload that had this id, or none. */
export function outcomeFor<Result>(receipt: Parameters<typeof outcomeOf>[0], id: string | undefined): Outcome<Result> {
  if (id === undefined) return outcomeOf(receipt)
  const outcome = outcomeOf<Result>(withoutTime(receipt))
  if (outcome.ok || outcome.code !== 'UNKNOWN_OPERATION') return outcome
  return { ...outcome, message: `${outcome.message}; if it is, the application is too old for ids, so build it again` }
}
