/** The hooks that send operations (building/pages.md, *Writing*). */
import { useState } from 'react'
import { type AppSubmitOptions, versionsOf } from '../client/app-client.js'
import type { PageClient } from '../client/connect-page.js'
import { PendingSubmits } from '../client/pending-submits.js'
import type { InputOf, OperationName, OutcomeOf } from '../machine/app-types.js'
import type { App } from '../machine/define-app.js'
import type { PageCalls, SubmitStatus } from './call-sender.js'
import { useStore } from './external-state.js'
import { type ResumedSubmit, ResumedSubmits } from './resumed-submits.js'
import { Submitter } from './submitter.js'

/**
 * Returns `submit`, and the state of this component's calls. They are sent in order, and each takes effect
 * at most once, although it is sent again after a lost response or a reload. `submit` never rejects. It
 * resolves with undefined if it gets no outcome, or does nothing because the previous call has the same
 * input and is still on its way. To seal values as a part of the call, pass an asynchronous function
 * that returns the input.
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
  function create() {
    const { page, resumed } = callsOf(app)
    return { app, operation, submitter: new Submitter<OutcomeOf<A, Name>>(page, resumed, operation) }
  }
  // React may discard a memo, and the component would then forget that a call is on its way.
  const [current, setCurrent] = useState(create)
  if (current.app !== app || current.operation !== operation) setCurrent(create())
  const { subscribe, get, submit } = current.submitter
  return { ...useStore(subscribe, get, get), submit }
}

/**
 * Returns the calls that were on their way when the page was reloaded, with their states. They are sent
 * again in any case, but no `useSubmit` shows them, because another component may have made them.
 *
 * @example
 * const failed = useResumedSubmits(app).filter(({ outcome, error }) => error || outcome?.ok === false)
 */
export function useResumedSubmits<A extends App>(app: PageClient<A>): readonly ResumedSubmit[] {
  const { subscribe, get } = callsOf(app).resumed
  return useStore(subscribe, get, get)
}

const callsByClient = new WeakMap<object, { page: PageCalls; resumed: ResumedSubmits }>()

function callsOf<A extends App>(app: PageClient<A>): { page: PageCalls; resumed: ResumedSubmits } {
  const known = callsByClient.get(app)
  if (known) return known
  const page: PageCalls = {
    stored: new PendingSubmits(app.publicKey, versionsOf(app)),
    send: (operation, { id, input, versions }, options) =>
      app.submit(operation as OperationName<A>, input as InputOf<A, OperationName<A>>, {
        ...options,
        id,
        ...(versions && { versions }),
      }),
    // A test of a component may pass a stand-in that has no client.
    isClosed: () => app.client?.isClosed === true,
  }
  const calls = { page, resumed: new ResumedSubmits(page) }
  callsByClient.set(app, calls)
  return calls
}
