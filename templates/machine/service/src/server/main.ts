/**
 * One company's back end. It takes invoices from the company's own systems, keeps their sealed lines, and
 * answers the invoices of the others. The README lists the environment variables.
 */
import { readFileSync } from 'node:fs'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { bearerAuth } from 'hono/bearer-auth'
import { HTTPException } from 'hono/http-exception'
import { Client, clusterFileOf, openClientKey } from 'musig-paxos'
import { AppClient } from 'musig-paxos/app/client'
import { folderStore, Issuer, ignoreUnusable } from 'musig-paxos/app/login'
import * as z from 'zod'
import type { Invoices } from '../machine/machine.js'
import { id, inboxOf, Lines, totalOf } from '../machine/tables.js'
import { purgeUnusedUploads } from './purge-uploads.js'

function refuseSettings(advice: string): never {
  console.error(advice)
  process.exit(2)
}

const setting = (name: string): string => process.env[name] || refuseSettings(`Set the environment variable ${name}.`)
const listSetting = (name: string): string[] => process.env[name]?.match(/[^\s,]+/g) ?? []

function parsePartner(entry: string): [name: string, url: string] {
  const [, name, origin] = /^([^=]+)=(https?:\/\/[^/]+)\/?$/.exec(entry.trim()) ?? []
  if (!name) refuseSettings(`PARTNERS needs entries such as south=https://south.example, not “${entry}”.`)
  return [name, `${origin}/musig`]
}

const company = setting('COMPANY')
const address = { port: Number(setting('PORT')), hostname: process.env['HOST'] ?? '127.0.0.1' }
const partners = Object.fromEntries(setting('PARTNERS').split(',').map(parsePartner))
const apiSecret = readFileSync(setting('API_SECRET_FILE'), 'utf8').trim()
if (apiSecret.length < 32) refuseSettings('Put at least 32 random letters and digits into the file API_SECRET_FILE.')
const clusterFile = clusterFileOf(process.env['MUSIG_CLUSTER'] ?? '{{name}}')
const { secretKey } = await openClientKey(company)

const app = new AppClient<Invoices>(new Client({ clusterFile }), { dataVersion: 1 })
const issuer = new Issuer({
  cluster: clusterFile,
  name: company,
  secretKey,
  token: readFileSync(setting('TOKEN_FILE'), 'utf8'),
  sealed: {
    store: folderStore(setting('SEALED_STORE')),
    partners,
    replaces: listSetting('SEALED_REPLACES'),
  },
})
// After a restore from an export, uploads wait for their operations to be repeated, and must not be purged.
if (listSetting('SEALED_REPLACES').length === 0) purgeUnusedUploads(issuer)

const server = new Hono()
// The other companies fetch sealed values here, and sign their requests.
server.post('/musig/sealed', (c) => issuer.respond(c.req.raw, undefined))
server.use('/api/*', bearerAuth({ token: apiSecret }))

const NewInvoice = z.object({ id, to: id, lines: Lines })

server.post('/api/invoices', async (c) => {
  const { data, error } = NewInvoice.safeParse(await c.req.json().catch(() => undefined))
  if (error) return c.json({ code: 'INVALID_INPUT', message: z.prettifyError(error) }, 400)
  const invoice = { ...data, from: company, cents: totalOf(data.lines), lines: await issuer.sealed.seal(data.lines) }
  const outcome = await app.submit('send', invoice, { secretKey })
  return c.json(outcome, outcome.ok ? 201 : 409)
})

server.get('/api/invoices/:from/:id', async (c) => {
  const invoice = await app.get('invoice', ['private', c.req.param('from'), c.req.param('id')])
  if (!invoice) return c.json({ code: 'NOT_FOUND', message: 'there is no such invoice' }, 404)
  const { from, id, to, cents, status } = invoice
  const lines = await issuer.sealed.open(invoice.lines, Lines.parse).catch(ignoreUnusable)
  return c.json({ from, id, to, cents, status, lines })
})

server.get('/api/received', async (c) =>
  c.json(await app.list('invoice.received', ['private', company], { after: c.req.query('after') ?? null })),
)

server.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse()
  console.error(error)
  const { code = 'INTERNAL' } = Object(error)
  return c.json({ code, message: 'the back end’s log has the reason' }, code === 'BAD_INPUT' ? 400 : 503)
})

serve({ fetch: server.fetch, ...address }, () =>
  console.log(`${company} is at http://${address.hostname}:${address.port}`),
)

function answerInvoicesFrom(from: string): Promise<void> {
  // If the handler throws, as while the sender's back end is down, it gets the same event again.
  // `answer` consumes the event, so the cluster itself stores the position. A handler that writes to your own
  // database must store the event's `cursor`, which names the cluster, and pass it as the option `after`.
  return app.handleEvents(
    'arrival',
    inboxOf({ to: company, from }),
    async ({ number, event: { id, cents, lines } }) => {
      // The sender can have sealed anything, or nothing.
      const opened = await issuer.sealed.open(lines, Lines.parse).catch(ignoreUnusable)
      const isAccepted = opened !== undefined && totalOf(opened) === cents
      return app.submit('answer', { number, from, id, isAccepted }, { secretKey })
    },
  )
}

await Promise.all(Object.keys(partners).map(answerInvoicesFrom))
