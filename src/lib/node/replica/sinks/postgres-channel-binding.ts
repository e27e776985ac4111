/**
 * Enforces `channel_binding=require`. The driver only prefers channel binding, so a server that
 * relays the connection could ask for the plain password instead, or for no login at all.
 */
import type { Client } from 'pg'

const BOUND_MECHANISM = 'SCRAM-SHA-256-PLUS'

/** Connects a client that has `enableChannelBinding`, and throws unless its login was bound. */
export async function connectWithChannelBinding(client: Client): Promise<void> {
  const { connection } = client
  const refusal = new Error(
    `the server does not offer ${BOUND_MECHANISM}, which channel_binding=require needs; use scram-sha-256 in its pg_hba.conf`,
  )
  let isBound = false
  // These listeners run before those of the driver, which then cannot send the password.
  const refuse = () => connection.stream.destroy(refusal)
  connection.on('authenticationCleartextPassword', refuse)
  connection.on('authenticationMD5Password', refuse)
  connection.on('authenticationSASL', ({ mechanisms }: { mechanisms: string[] }) => {
    if (!mechanisms.includes(BOUND_MECHANISM)) refuse()
  })
  // The driver checks the server's proof in this message, and fails to connect if that is wrong.
  connection.on('authenticationSASLFinal', () => {
    isBound = true
  })
  await client.connect()
  if (!isBound) throw refusal
}
