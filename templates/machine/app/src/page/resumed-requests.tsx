import { useResumedSubmits } from 'musig-paxos/app/react'
import type { Client } from './client.js'
import { Feedback } from './ui.js'

const NAMES: Record<string, string> = { book: 'booking', cancel: 'cancellation', setContact: 'change of contact' }

/** Tells the customer what has become of the requests that were on their way when the page was reloaded. */
export function ResumedRequests({ app }: { app: Client }) {
  const calls = useResumedSubmits(app)
  if (calls.length === 0) return null
  return (
    <section className="card" aria-label="Before the reload">
      {calls.map((call) => (
        <div key={call.id}>
          <h3>Your {NAMES[call.operation] ?? 'request'} from before the reload</h3>
          <Feedback of={call} success="It has succeeded." />
        </div>
      ))}
    </section>
  )
}
