import { useRow } from 'musig-paxos/app/react'
import type { Client } from './client.js'
import { formatCents } from './format.js'
import { Card } from './ui.js'

export function Account({ app }: { app: Client }) {
  const member = useRow(app, 'member', [app.account])

  return (
    <Card title="Your account" data={member}>
      <dl>
        <dt>Late fees</dt>
        <dd>{member.status === 'loading' ? '…' : formatCents(member.row?.feesOwed ?? 0)}</dd>
        <dt>Account</dt>
        <dd>
          <code id="account">{app.account}</code>
        </dd>
        <dt>Lost a device?</dt>
        <dd>
          <a href="/login?sign-out=everywhere">Sign out all others</a>
        </dd>
      </dl>
    </Card>
  )
}
