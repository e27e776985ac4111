/** The data. Every operator reads every row, so the lines of an invoice are sealed. Money is in cents. */
import { eventLog, type Sealed, table } from 'musig-paxos/app'
import * as z from 'zod'

export const id = z.string().regex(/^[a-z0-9-]{1,24}$/)

const Company = z.strictObject({ name: id, publicKey: z.string().regex(/^[0-9a-f]{64}$/) })
export type Company = z.infer<typeof Company>

/** Only the two companies of an invoice see its lines, and no operation does. */
export const Lines = z
  .array(z.object({ text: z.string().min(1).max(200), cents: z.int().min(0).max(1_000_000_000) }))
  .min(1)
  .max(1_000)
export type Lines = z.infer<typeof Lines>
export const totalOf = (lines: Lines): number => lines.reduce((sum, { cents }) => sum + cents, 0)

export type Invoice = {
  from: string
  id: string
  to: string
  cents: number
  lines: Sealed<Lines>
  status: 'sent' | 'accepted' | 'refused'
}

/** The schema checks the rows in initial-values.yaml. */
export const companies = table('company', (company: Company) => ['private', company.name]).schema(Company)

export const invoices = table('invoice', (invoice: Invoice) => ['private', invoice.from, invoice.id])
  .sealed('lines', ({ to }) => [`@${to}`])
  .index('received', ['from', 'id', 'to', 'cents', 'status'], ({ from, id, to }) => [['private', to, from, id]])

/** With one log for all senders, a company that withholds its lines would hold up the invoices of the others. */
export const inboxOf = ({ to, from }: { to: string; from: string }) => `inbox/${to}/${from}` as const

/** The invoices that their recipient's back end has yet to answer. */
export const arrivals = eventLog('arrival', (invoice: Omit<Invoice, 'status'>) => inboxOf(invoice))
