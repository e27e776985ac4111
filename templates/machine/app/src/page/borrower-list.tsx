import { useList, useSealed } from 'musig-paxos/app/react'
import { useState } from 'react'
import { type Booking, Contact, shopOf } from '../machine/tables.js'
import type { Client } from './client.js'
import { formatPeriod } from './format.js'
import { PagingButtons, usePaging } from './paging.js'
import { Problem } from './problems.js'
import { Button, Card } from './ui.js'

/** Shows a shop's staff the contacts of those who have booked its items. */
export function BorrowerList({ app }: { app: Client }) {
  const paging = usePaging()
  const bookings = useList(app, 'booking.borrowers', [`staff/${shopOf(app.account)}`], paging.range)

  return (
    <Card title="Borrowers" data={bookings}>
      <ul>
        {bookings.rows.map((booking) => (
          <Borrower
            key={`${booking.member} ${booking.ref}`}
            app={app}
            booking={booking}
            isCutOff={Boolean(bookings.error)}
          />
        ))}
      </ul>
      {bookings.status === 'live' && bookings.rows.length === 0 && paging.isFirst && (
        <p className="detail">No open booking has a contact.</p>
      )}
      <PagingButtons list={bookings} paging={paging} />
    </Card>
  )
}

type BorrowerProps = { app: Client; booking: Omit<Booking, 'item' | 'lateFee' | 'status'>; isCutOff: boolean }

function Borrower({ app, booking, isCutOff }: BorrowerProps) {
  // The photos of a whole list could take minutes to load.
  const [showsPhoto, setShowsPhoto] = useState(false)
  const contact = useSealed(app, booking.contact, Contact.parse)
  const photo = useSealed(app, showsPhoto ? booking.photo : undefined)

  return (
    <li className="contact">
      <div>
        <h3>{booking.title}</h3>
        <p className="detail">{formatPeriod(booking)}</p>
        <p>{contact.value ? `${contact.value.name}, ${contact.value.address}` : '…'}</p>
        {/* During an outage, the banner says the same. */}
        <Problem error={isCutOff ? undefined : (contact.error ?? photo.error)} />
      </div>
      {photo.url && <img src={photo.url} alt="Portrait" />}
      {booking.photo && !photo.url && (
        <Button disabled={showsPhoto} onClick={() => setShowsPhoto(true)}>
          Show photo
        </Button>
      )}
    </li>
  )
}
