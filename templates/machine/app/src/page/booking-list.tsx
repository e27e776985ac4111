import { useList, useSubmit } from 'musig-paxos/app/react'
import type { Client } from './client.js'
import { formatPeriod } from './format.js'
import { PagingButtons, usePaging } from './paging.js'
import { ProofButton } from './proof-button.js'
import { Button, Card, Feedback } from './ui.js'

export function BookingList({ app }: { app: Client }) {
  const paging = usePaging()
  const bookings = useList(app, 'booking.latest', [app.account], paging.range)
  const cancel = useSubmit(app, 'cancel')

  return (
    <Card title="Your bookings" data={bookings}>
      <ul>
        {bookings.rows.map(({ ref, title, status, fromMs, toMs }) => (
          <li key={ref}>
            <div>
              <h3>{title}</h3>
              <p className="detail">
                {formatPeriod({ fromMs, toMs })} <span className={`badge ${status}`}>{status}</span>
              </p>
            </div>
            <div className="actions">
              {status === 'booked' && Date.now() < fromMs && (
                <Button disabled={cancel.status === 'sending'} onClick={() => cancel.submit({ ref })}>
                  Cancel
                </Button>
              )}
              <ProofButton fileName={`booking-${ref}.json`} prove={() => app.prove('booking', [app.account, ref])} />
            </div>
          </li>
        ))}
      </ul>
      {bookings.status === 'live' && bookings.rows.length === 0 && <p className="detail">You have no bookings yet.</p>}
      <PagingButtons list={bookings} paging={paging} />
      {bookings.rows.length > 0 && (
        <p className="detail">
          Independent servers confirm each booking. Its proof is a file with their signatures, which can be checked
          without asking us.
        </p>
      )}
      <Feedback of={cancel} success="Your booking is cancelled." />
    </Card>
  )
}
