/** A customer's page. It talks to the signers directly, and verifies what they say. */
import { useConnection } from 'musig-paxos/app/react'
import type { Bookings } from '../machine/machine.js'
import { Account } from './account.js'
import { BookingList } from './booking-list.js'
import { Catalogue } from './catalogue.js'
import { Header } from './header.js'
import { Welcome } from './welcome.js'

export function Page() {
  const { status, app, error } = useConnection<Bookings>()
  return (
    <>
      <Header isSignedIn={status === 'signed-in'} />
      <main>
        {status === 'loading' && <p role="status">{error ? `Cannot connect yet: ${error.message}` : 'Connecting…'}</p>}
        {status === 'signed-out' && <Welcome />}
        {status === 'signed-in' && (
          <>
            <Catalogue app={app} />
            <BookingList app={app} />
            <Account app={app} />
          </>
        )}
      </main>
    </>
  )
}
