/** Tests the bundle in the real sandbox, without a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Outcome } from 'musig-paxos/app'
import { AppTestKit } from 'musig-paxos/app/testing'
import type { Invoices } from '../machine/machine.js'
import { Lines } from '../machine/tables.js'

const LINES = [{ text: 'Two hours of repairs', cents: 18_000 }]

const codeOf = (outcome: Outcome<unknown>) => (outcome.ok ? 'ok' : outcome.code)

async function start() {
  const app = await AppTestKit.open<Invoices>('dist/machine.js', { initialValues: 'initial-values.yaml' })
  const north = app.company('north', { issuerKey: 'north' })
  const south = app.company('south', { issuerKey: 'south' })
  const invoice = { from: 'north', id: 'first', to: 'south', cents: 18_000, lines: await north.seal(LINES) }
  return { north, south, invoice }
}

test('a company sends an invoice once, and only in its own name', async () => {
  const { north, south, invoice } = await start()
  assert.equal(codeOf(south.submit('send', invoice)), 'FORBIDDEN')
  assert.equal(codeOf(north.submit('send', { ...invoice, to: 'west' })), 'NO_COMPANY')
  assert.equal(codeOf(north.submit('send', invoice)), 'ok')
  assert.equal(codeOf(north.submit('send', invoice)), 'EXISTS')
})

test('no company admits or removes another on its own', async () => {
  const { north } = await start()
  assert.equal(codeOf(north.submit('enact', { name: 'south' })), 'UNDECIDED')
})

test('another company can open the lines only after it has received the invoice', async () => {
  const { north, south, invoice } = await start()
  await assert.rejects(south.open(invoice.lines, Lines.parse), /not shared/)
  north.submit('send', invoice)
  assert.deepEqual(await south.open(invoice.lines, Lines.parse), LINES)
})

test('only the recipient answers an invoice, and only once', async () => {
  const { north, south, invoice } = await start()
  north.submit('send', invoice)
  assert.equal(south.events('arrival', 'inbox/south/north')[0]?.event.id, 'first')
  const answer = { number: 1, from: 'north', id: 'first', isAccepted: true }
  assert.equal(codeOf(north.submit('answer', answer)), 'FORBIDDEN')
  assert.equal(codeOf(south.submit('answer', answer)), 'ok')
  assert.equal(codeOf(south.submit('answer', { ...answer, isAccepted: false })), 'ANSWERED')
  assert.equal(south.list('invoice.received', ['private', 'south']).rows[0]?.status, 'accepted')
})
