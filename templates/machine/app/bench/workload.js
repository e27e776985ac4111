/** The transactions of `npm run bench`: each customer books an item, and cancels that booking, in turns. */
import { generateKeyPairSync } from 'node:crypto'
import { openClientKey } from 'musig-paxos'
import { AppClient } from 'musig-paxos/app/client'

/** Keep this far above the number of transactions in flight, or a cancellation could overtake its booking. */
const CUSTOMERS = 1000
const SETUP_GROUP = 50
const DAY_MS = 86_400_000
const fromMs = Date.now() + DAY_MS

const customers = Array.from({ length: CUSTOMERS }, (_, i) => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519', {
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'der' },
  })
  const device = publicKey.subarray(-32).toString('hex')
  return { account: `customer-${i}@north`, item: `item-${i}`, device, secretKey: privateKey.subarray(-32) }
})

/** Enrols a device for each customer, as a login server does, and adds an item for each. */
export async function setup(client) {
  const app = new AppClient(client, { dataVersion: 1 })
  const login = await openClientKey('north-login')
  const staff = await openClientKey('north-staff')

  async function submit({ secretKey }, operation, input) {
    const outcome = await app.submit(operation, input, { secretKey, timeoutMs: 60_000 })
    if (!outcome.ok) throw new Error(`${operation} has failed: ${outcome.message}`)
  }

  async function prepare({ account, item, device }) {
    await submit(login, 'account.enrol', { account, device, signedInAtMs: Date.now() })
    await submit(staff, 'addItem', { id: item, shop: 'north', title: 'Drill', lateFee: 100 })
  }

  for (let i = 0; i < CUSTOMERS; i += SETUP_GROUP) await Promise.all(customers.slice(i, i + SETUP_GROUP).map(prepare))
}

/** Called with 0, 1, 2 and so on. The figures include the search for each transaction's keys. */
export function transaction(index) {
  const { item, secretKey } = customers[index % CUSTOMERS]
  const turn = Math.floor(index / CUSTOMERS)
  const ref = `booking-${Math.floor(turn / 2)}`
  const payload = turn % 2 === 0 ? { op: 'book', ref, item, fromMs, toMs: fromMs + DAY_MS } : { op: 'cancel', ref }
  return { payload, deps: 'auto', secretKey }
}
