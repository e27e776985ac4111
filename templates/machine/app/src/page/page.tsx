/** A customer's page. It talks to the signers directly, and verifies what they say. */
import { useConnection, useRow } from 'musig-paxos/app/react'
import type { Bookings } from '../machine/machine.js'
import { Account } from './account.js'
import { BookingList } from './booking-list.js'
import { BorrowerList } from './borrower-list.js'
import { Catalogue } from './catalogue.js'
import type { Client } from './client.js'
import { ContactForm } from './contact-form.js'
import { Header, useNames } from './header.js'
import { useBanner, WithBanner } from './problems.js'
import { ResumedRequests } from './resumed-requests.js'
import { useSession } from './session.js'
import { Welcome } from './welcome.js'

export function Page() {
  // After an upgrade, this page gets no rows in a form that is newer than this version.
  const { status, app, error } = useConnection<Bookings>({ dataVersion: 1 })
  const { hasSession, signOut } = useSession()
  const isSignedOut = status === 'signed-out' || (status === 'loading' && !hasSession)
  const names = useNames(status)
  return (
    <>
      <Header names={names} onSignOut={isSignedOut ? undefined : signOut} />
      <WithBanner>
        <main>
          {status === 'loading' && hasSession && <Connecting error={error} />}
          {isSignedOut && <Welcome isDeleted={names.isDeleted === true} />}
          {status === 'signed-in' && <Sections app={app} />}
        </main>
      </WithBanner>
    </>
  )
}

function Connecting({ error }: { error: Error | undefined }) {
  useBanner(error)
  return <p role="status">Connecting…</p>
}

function Sections({ app }: { app: Client }) {
  const member = useRow(app, 'member', [app.account])
  return (
    <>
      <ResumedRequests app={app} />
      <Catalogue app={app} member={member} />
      <BookingList app={app} />
      {member.row?.isStaff && <BorrowerList app={app} />}
      <ContactForm app={app} member={member} />
      <Account app={app} member={member} />
    </>
  )
}
