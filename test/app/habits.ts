/** An application with ordinary habits that must lose no work. */
import * as z from 'zod/mini'
import { type Account, anyKey, defineApp, fail, table, timer } from '../../src/app.js'

type Counter = { name: string; value: number }
type Order = { id: number; lines: { sku: string; count: number; cents: number }[] }
type Item = { id: string; stock: number; tags: string[]; endMs?: number; sizes?: Record<string, number> }

const counters = table('counter', (counter: Counter) => ['private', counter.name])
const invoices = table('invoice', (row: { number: number; member: number; atMs: number }) => ['private', row.number])
const links = table('link', (link: { id: number; next: number | null }) => ['private', link.id])
const projects = table('project', (project: { id: string; lead: Account }) => ['private', project.id])
const items = table('item', (item: Item) => ['public', item.id])
  .index('byLastTag', ['id', 'tags'], ({ id, tags }) => tags.reverse().map((tag) => ['public', tag, id]))
  .index('byFirstTag', ['id', 'tags', 'stock'], ({ id, tags }) => [['public', tags[0] ?? '', id]])
  .index('byStock', ['id', 'stock'], ({ id, stock }) =>
    stock > 99 ? fail('TOO_MANY', 'no room') : [['public', stock, id]],
  )
  .index('byFirstSize', ['id', 'sizes'], ({ id, sizes = {} }) => [['public', Object.keys(sizes)[0] ?? '', id]])
  .index('byYear', ['id', 'endMs'], ({ id, endMs = 0 }) => [['public', new Date(endMs).getUTCFullYear(), id]])

const drafts = table('draft', (draft: { id: number; text: string }) => ['private', draft.id])
const orders = table('order', (order: Order) => ['private', order.id]).index('bySku', ['lines'], ({ lines }) => [
  ['private', lines[0]?.sku ?? ''],
])

const IMPURE = {
  table: () => projects.get('private', 'p') !== undefined,
  now: () => Date.now() > 0,
  date: () => new Date().getUTCFullYear() > 0,
  text: () => Date() !== '',
}
const offers = table('offer', (offer: { reads: keyof typeof IMPURE }) => ['public', offer.reads]).index(
  'open',
  ['reads'],
  ({ reads }) => (IMPURE[reads]() ? [['public', reads]] : []),
)

const feeSchema = z.strictObject({ id: z.string(), cents: z.int(), currency: z._default(z.string(), 'EUR') })
const fees = table('fee', (fee: z.infer<typeof feeSchema>) => ['public', fee.id]).schema(feeSchema)
const tips = table('tip', (tip: z.infer<typeof feeSchema>) => ['public', tip.id]).schema(feeSchema, {
  checkPuts: false,
})

const NO_VISITS = { name: 'visits', value: 0 }

function writeInvoice(member: number, atMs: number): void {
  const number = (counters.get('private', 'invoices')?.value ?? 0) + 1
  counters.put({ name: 'invoices', value: number })
  invoices.put({ number, member, atMs })
}

const bill = timer('bill', ({ atMs }, member: number) => writeInvoice(member, atMs))
/** Reads or deletes ten large rows before it competes for a number. */
const tidy = timer('tidy', ({ atMs }, action: 'get' | 'delete') => {
  for (let id = 0; id < 10; id++) drafts[action]('private', id)
  writeInvoice(0, atMs)
})
const visit = timer('visit', () => {
  const visits = counters.get('private', 'visits') ?? NO_VISITS
  visits.value++
  counters.put(visits)
})
const walk = timer('walk', () => {
  let length = 0
  for (let id: number | null = 0; id !== null; length++) id = links.get('private', id)?.next ?? null
  counters.put({ name: 'length', value: length })
})
const spoil = timer('spoil', () => counters.put({ name: 'spoilt', value: Number.NaN }))

class ItemWithGetter {
  id = 'a'
  tags = []
  stock = 1
  get endMs(): number {
    return Date.UTC(2040, 0)
  }
}

const given = <Input extends object>() => z.custom<Input>()
const refined = z
  .object({ id: z.string() })
  .check(z.refine(({ id }) => id !== 'taken' || fail('TAKEN', 'in use', 'id')))

const app = defineApp({
  dataVersion: 1,
  tables: [counters, drafts, invoices, items, offers, fees, tips],
  operations: {
    bill: anyKey(given<{ member: number }>(), ({ timeMs }, { member }) => bill.set(timeMs + 1000, member)),
    visit: anyKey(given(), ({ timeMs }) => {
      visit.set(timeMs + 1000)
      return counters.get('private', 'visits') ?? NO_VISITS
    }),
    tidy: anyKey(given<{ action: 'get' | 'delete' }>(), ({ timeMs }, { action }) => tidy.set(timeMs + 1000, action)),
    invoice: anyKey(given(), ({ timeMs }) => writeInvoice(0, timeMs)),
    putOrder: anyKey(given<Order>(), (_, order) => orders.put(order)),
    walk: anyKey(given(), ({ timeMs }) => walk.set(timeMs + 1000)),
    spoil: anyKey(given(), ({ timeMs }) => spoil.set(timeMs + 1000)),
    offer: anyKey(given<{ reads: keyof typeof IMPURE }>(), (_, offer) => offers.put(offer)),
    putItem: anyKey(given<Item>(), (_, item) => {
      try {
        items.put(item.id === 'dated' ? Object.assign(item, { date: new Date(0) }) : item)
        return Date.now()
      } catch {
        return 'skipped'
      }
    }),
    putInstance: anyKey(given(), () => items.put(new ItemWithGetter())),
    putSizes: anyKey(given(), () => items.put({ id: 'd', stock: 1, tags: [], sizes: { small: 1, large: 2 } })),
    deleteItem: anyKey(given<{ id: string }>(), (_, { id }) => items.delete('public', id)),
    putFee: anyKey(given<z.infer<typeof feeSchema>>(), (_, fee) => fees.put(fee)),
    putTip: anyKey(given<z.infer<typeof feeSchema>>(), (_, tip) => tips.put(tip)),
    refined: anyKey(refined, () => {}),
    asyncValidator: anyKey(
      async (input) => input,
      () => {},
    ),
  },
})

export type Habits = typeof app
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = app
