import { useSubmit } from 'musig-paxos/app/react'
import type { Client, LiveMember } from './client.js'
import { formatCents } from './format.js'
import { Button, Card, Feedback } from './ui.js'

export function Account({ app, member }: { app: Client; member: LiveMember }) {
  const deletion = useSubmit(app, 'deleteAccount')

  // The deletion signs this device out, and the start page then confirms it.
  function deleteAccount() {
    if (confirm('Delete your account, your contact and your photo? This cannot be undone.')) void deletion.submit({})
  }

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
      <Button disabled={deletion.status === 'sending'} onClick={deleteAccount}>
        Delete my account
      </Button>
      <Feedback of={deletion} success="Your account is deleted." />
    </Card>
  )
}
