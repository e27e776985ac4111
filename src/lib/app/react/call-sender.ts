/** Sends one call of a page, and repeats it with the same id until it has an outcome. */

import { MusigError } from '../../base/errors.js'
import type { PendingSubmit, PendingSubmits } from '../client/pending-submits.js'
import { pauseAfter, toError } from '../client/retries.js'
import type { Failure } from '../machine/failures.js'

/** A user no longer expects an older click to take effect. The application remembers an id for far longer. */
export const REPEAT_FOR_MS = 600_000

/** What the calls of a page need from its client and its tab. */
export interface PageCalls {
  stored: PendingSubmits
  send(operation: string, pending: PendingSubmit, options?: object): Promise<unknown>
  isClosed(): boolean
}

/**
 * The state of the calls of `useSubmit`. While it is `sending`, `error` says why a call is being sent
 * again. It is `done` once it has an outcome, even a failure, and `error` if the hook has given up. After
 * calls that have overlapped, it shows the first that has failed, or else the last.
 */
export type SubmitStatus<Outcome> =
  | { status: 'idle'; outcome?: undefined; error?: undefined }
  | { status: 'sending'; outcome?: undefined; error?: Error }
  | { status: 'done'; outcome: Outcome; error?: undefined }
  | { status: 'error'; outcome?: undefined; error: Error }

export type CallEnd<Outcome> = Extract<SubmitStatus<Outcome>, { status: 'done' | 'error' }>

interface Sending {
  operation: string
  pending: PendingSubmit
  options?: object | undefined
  /** Whether an attempt with this id and input may have been sent before a reload. */
  mayHaveRun: boolean
  onRepeat(error: Error): void
}

/** Never rejects. `isUnsettled` means that an attempt may have taken effect unseen, or may still do so. */
export async function sendUntilAnswered<Outcome>(
  page: PageCalls,
  { operation, pending, options, mayHaveRun, onRepeat }: Sending,
): Promise<{ end: CallEnd<Outcome>; isUnsettled: boolean }> {
  const isRecent = () => Math.abs(Date.now() - pending.startedAtMs) < REPEAT_FOR_MS
  let error: Error | undefined
  for (let failures = 1; isRecent() && !page.isClosed(); failures++) {
    try {
      const outcome = (await page.send(operation, pending, options)) as Outcome
      return { end: { status: 'done', outcome }, isUnsettled: mayHaveRun && !usesUpId(outcome) }
    } catch (thrown) {
      error = toError(thrown)
      // A definite error says nothing about an earlier attempt. If it ended the call, the user would
      // click again, with a new id, and both could take effect.
      mayHaveRun ||= error instanceof MusigError && !error.definite
      if (!mayHaveRun) return { end: { status: 'error', error }, isUnsettled: false }
      onRepeat(error)
      await pauseAfter(failures)
    }
  }
  const reason = page.isClosed()
    ? 'the client was closed'
    : `there was no answer within ${REPEAT_FOR_MS / 60_000} minutes`
  if (!mayHaveRun) return { end: notSent(reason), isUnsettled: false }
  const message = `${reason}; the operation may have taken effect, or may still do so within an hour`
  return { end: { status: 'error', error: new MusigError('TIMED_OUT', message, { cause: error }) }, isUnsettled: true }
}

export function notSent(reason: string): CallEnd<never> {
  return { status: 'error', error: new MusigError('UNREACHABLE', `the operation was not sent, because ${reason}`) }
}

export function hasFailed({ status, outcome }: CallEnd<unknown>): boolean {
  return status === 'error' || (outcome as Partial<Failure>).ok === false
}

/** The application remembers only a success, and `ID_REUSED` shows that an earlier call had one. */
export function usesUpId(outcome: unknown): boolean {
  const { ok, code } = outcome as Partial<Failure>
  return ok !== false || code === 'ID_REUSED'
}
