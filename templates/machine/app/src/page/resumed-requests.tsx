import { type ResumedSubmit, useResumedSubmits } from 'musig-paxos/app/react'
import type { Client } from './client.js'
import { Feedback, passingNewsOf, useIsOld } from './ui.js'

const NAMES: Record<string, string> = { book: 'booking', cancel: 'cancellation', setContact: 'change of contact' }

/** Tells the customer what has become of the requests that were on their way when the page was reloaded. */
export function ResumedRequests({ app }: { app: Client }) {
  return (
    <section className="card resumed" aria-label="Before the reload">
      {useResumedSubmits(app).map((call) => (
        <ResumedRequest key={call.id} call={call} />
      ))}
    </section>
  )
}

function ResumedRequest({ call }: { call: ResumedSubmit }) {
  if (useIsOld(passingNewsOf(call))) return null
  return (
    <div>
      <h3>Your {NAMES[call.operation] ?? 'request'} from before the reload</h3>
      <Feedback of={call} success="It has succeeded." />
    </div>
  )
}
