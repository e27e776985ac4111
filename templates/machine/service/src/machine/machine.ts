/**
 * Companies send each other invoices through one register. This code runs in a sandbox at every signer,
 * without Node's modules and globals.
 */
import { anyKey, defineApp, fail, isSealed, sealedBy, setIssuer } from 'musig-paxos/app'
import * as z from 'zod'
import { DECIDED } from './decided.js'
import { arrivals, companies, type Invoice, id, inboxOf, invoices } from './tables.js'

// Otherwise zod compiles nested schemas again in every call.
z.config({ jitless: true })

const Sending = z.object({ from: id, id, to: id, cents: z.int().min(0), lines: z.custom<Invoice['lines']>(isSealed) })

const send = anyKey(Sending, ({ sender }, invoice) => {
  const { from, id, to } = invoice
  requireCompany(sender, from)
  if (to === from || keyOf(to) === null) fail('NO_COMPANY', `there is no other company ${to}`, 'to')
  if (invoices.get('private', from, id)) fail('EXISTS', `you have already sent the invoice ${id}`, 'id')
  invoices.put({ ...invoice, lines: sealedBy(`@${from}`, invoice.lines), status: 'sent' })
  arrivals.append(invoice)
})

/** `number` is that of the invoice's event. */
const Answer = z.object({ number: z.int().min(1), from: id, id, isAccepted: z.boolean() })

const answer = anyKey(Answer, ({ sender }, { number, from, id, isAccepted }) => {
  const invoice = invoices.get('private', from, id) ?? fail('NO_INVOICE', `${from} has sent no invoice ${id}`, 'id')
  requireCompany(sender, invoice.to)
  if (invoice.status !== 'sent') fail('ANSWERED', `the invoice is already ${invoice.status}`)
  // The log is the back end's position, so each event takes effect once, wherever the back end crashes.
  arrivals.consume(inboxOf(invoice), number)
  invoices.put({ ...invoice, status: isAccepted ? 'accepted' : 'refused' })
})

/** Any key may send this, because it only carries out what a quorum of the operators has approved. */
const enact = anyKey(z.object({ name: id }), (_, { name }) => {
  const publicKey = DECIDED.get(name)
  if (publicKey === undefined) return fail('UNDECIDED', `the operators have decided nothing about ${name}`, 'name')
  if (publicKey === null) companies.delete('private', name)
  else companies.put({ name, publicKey })
  setIssuer(name, publicKey)
})

/** A key that the operators have removed or replaced stops working with the upgrade, even if nobody sends `enact`. */
function keyOf(name: string): string | null {
  const publicKey = companies.get('private', name)?.publicKey ?? null
  return DECIDED.has(name) && DECIDED.get(name) !== publicKey ? null : publicKey
}

/** Any key can send an operation, so each one must check its sender. */
function requireCompany(sender: string, name: string): void {
  if (keyOf(name) !== sender) fail('FORBIDDEN', `only ${name} may do this`)
}

const app = defineApp({
  // Raise this number when you change an index, a table's key or the form of its rows. Raise it
  // in src/server/main.ts too.
  dataVersion: 1,
  tables: [companies, invoices, arrivals],
  operations: { send, answer, enact },
})

export type Invoices = typeof app
export const { apply, onTimer, keysOf, query, migrate, migrateTimer, dataVersion } = app
