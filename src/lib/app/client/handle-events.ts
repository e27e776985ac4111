/** Calls a back end's handler for each event until it succeeds (building/events.md, *Answering with an operation*). */

import { MusigError, reasonOf } from '../../base/errors.js'
import { safeReason } from '../../base/sanitize-output.js'
import { platform } from '../../client/platform/node.js'
import { timeoutOf } from '../../client/timeouts.js'
import { positionOf } from '../machine/event-cursor.js'
import type { EventCount } from '../machine/event-rows.js'
import type { Failure } from '../machine/failures.js'
import { type Scope, storedKey } from '../machine/keys.js'
import { type DeliveredEvent, type EventOptions, followEvents } from './follow-events.js'
import { VersionMismatch } from './form-check.js'
import { readIfPresent } from './read-if-present.js'
import { pauseAfter } from './retries.js'
import type { RowReader } from './row-reader.js'

export async function handleEvents<Event>(
  rows: RowReader,
  log: string,
  scope: Scope,
  handler: (delivered: DeliveredEvent<Event>) => unknown,
  options: EventOptions = {},
): Promise<void> {
  const { after, signal, recovered, warning = ({ message }) => platform.warn(message) } = options
  const timeoutMs = timeoutOf(options)
  const { client } = rows
  const countKey = storedKey(log, [scope])
  let handled = after ?? 0
  let position = positionOf(handled).number
  let failures = 0
  /** Whether the handler has begun the next event, so that only the end of that event is a recovery. */
  let hasBegun = false
  if (signal?.aborted || client.isClosed) return
  const ended = new AbortController()

  /** Another process, or a person, may have handled the next events. Returns whether there were any. */
  async function skipDeleted(): Promise<boolean> {
    if (after !== undefined) return false
    const { deleted = 0 } = (await readIfPresent<EventCount>(client, countKey, { fresh: true, timeoutMs })) ?? {}
    if (deleted <= position) return false
    advanceTo(deleted)
    return true
  }

  function advanceTo(last: string | number): void {
    handled = last
    position = positionOf(last).number
    hasBegun = false
    reportRecovery()
  }

  function reportRecovery(): void {
    if (failures > 0) recovered?.()
    failures = 0
  }

  /** Throws what is worth another attempt, and returns the error of a log that lacks the position or has another form. */
  async function follow(): Promise<MusigError | undefined> {
    await skipDeleted()
    const from = { ...options, after: handled, signal: ended.signal }
    const events = followEvents<Event>(rows, log, scope, from, () => hasBegun || reportRecovery())
    let isHandling = false
    try {
      for await (const delivered of events) {
        isHandling = hasBegun = true
        throwIfFailure(await handler(delivered))
        isHandling = false
        advanceTo(delivered.cursor)
      }
    } catch (error) {
      if (!isHandling && error instanceof VersionMismatch) return error
      if (isHandling || !(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
      if (!(await skipDeleted())) return error
    }
    return undefined
  }

  async function warnAndPause(cause: unknown): Promise<void> {
    if (ended.signal.aborted) return
    const what = position > 0 ? `the event ${position + 1}` : 'the first event'
    const message = `${what} of the log “${log}” in ${scope} will be tried again: ${safeReason(reasonOf(cause))}`
    warning(new MusigError(cause instanceof MusigError ? cause.code : 'REJECTED', message, { cause }))
    await pauseAfter(++failures, ended.signal)
  }

  const end = () => ended.abort()
  const removeListener = client.onClose(end)
  signal?.addEventListener('abort', end)
  try {
    while (!ended.signal.aborted) {
      const problem = await follow().catch(warnAndPause)
      if (problem) throw problem
    }
  } finally {
    removeListener()
    signal?.removeEventListener('abort', end)
  }
}

/** A failed operation has had no effect, and the operation for the next event would delete this one too. */
function throwIfFailure(result: unknown): void {
  const { ok, code, message } = Object(result) as Partial<Failure>
  if (ok === false) throw new MusigError('REJECTED', `its operation has failed with ${code}: ${message}`)
}
