/** The hook that sends an operation (react.md, *Writing*). */
import { useState, useSyncExternalStore } from 'react'
import type { InputOf, OperationName, OutcomeOf } from '../app/app-types.js'
import type { App } from '../app/define-app.js'
import type { AppSubmitOptions } from '../app-client/app-client.js'
import type { PageClient } from '../app-client/connect-page.js'
import { PendingSubmits } from './pending-submits.js'
import { type SubmitStatus, Submitter } from './submitter.js'

/**
 * Returns `submit`, and the state of its latest call. A call takes effect at most once, although it is
 * sent again after a lost response or a reload. `submit` never rejects. It resolves with undefined if it
 * gets no outcome, or does nothing because the previous call is still on its way. To seal values as a
 * part of the call, pass an asynchronous function that returns the input.
 *
 * @example
 * const { submit, status, outcome } = useSubmit(app, 'book')
 */
export function useSubmit<A extends App, Name extends OperationName<A>>(
  app: PageClient<A>,
  operation: Name,
): SubmitStatus<OutcomeOf<A, Name>> & {
  submit(
    input: InputOf<A, Name> | (() => Promise<InputOf<A, Name>>),
    options?: Pick<AppSubmitOptions<A>, 'uses' | 'timeoutMs'>,
  ): Promise<OutcomeOf<A, Name> | undefined>
} {
  const create = () => ({
    app,
    operation,
    submitter: new Submitter<OutcomeOf<A, Name>, AppSubmitOptions<A>>(
      new PendingSubmits(app.publicKey, operation),
      ({ id, input }, options) => app.submit(operation, input as InputOf<A, Name>, { ...options, id }),
    ),
  })
  // React may discard a memo, and the component would then forget that a call is on its way.
  const [current, setCurrent] = useState(create)
  if (current.app !== app || current.operation !== operation) setCurrent(create())
  const { subscribe, get, submit } = current.submitter
  return { ...useSyncExternalStore(subscribe, get, get), submit }
}
