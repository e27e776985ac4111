/** An application with sealed fields, and with the mistakes of a careless developer. */
import {
  type Account,
  addToGroup,
  anyKey,
  type Company,
  defineApp,
  eraseAccount,
  fail,
  type Group,
  type Reader,
  removeFromGroup,
  reshare,
  type Sealed,
  sealedBy,
  setIssuer,
  signedIn,
  table,
  timer,
} from '../../../src/app.js'

declare const VERSION: number
/** What this file changes. */
declare const CHANGE: string

export type Deal = {
  id: string
  readers: Reader[]
  terms?: Sealed | undefined
  files?: Sealed[] | undefined
  loose?: unknown
}

// Each even version moves all rows.
const keyOf = (id: string) => ['public', VERSION % 2 === 0 ? `moved-${id}` : id] as const
const deals = table(CHANGE === 'droppedTable' ? ('other' as 'deal') : 'deal', ({ id }: Deal) => keyOf(id))
  .index('byId', ['id'], ({ id }) => [['private', id]])
  .sealed('files', ({ readers }) => readers)
if (CHANGE !== 'undeclared') deals.sealed('terms', readersOfTerms)
const notes = table('note', (_note: object) => ['public'])

function readersOfTerms({ id, readers }: Deal): Reader[] {
  if (id === 'delivery') return ['@south']
  if (id === 'usesTable') return notes.get('public') ? [] : readers
  if (id === 'usesClock') return Date.now() < Date.UTC(2031, 0) ? readers : []
  return CHANGE === 'readers' ? ['@west'] : readers
}

const invented = `ann@north#${'0'.repeat(64)}` as Sealed
const conversions: Record<string, (old: Deal) => Deal | null> = {
  undeclared: (old) => old,
  dropped: ({ id, readers }) => ({ id, readers }),
  deleted: () => null,
  added: (old) => ({ ...old, files: [invented] }),
  changed: (old) => ({ ...old, terms: invented }),
  rebuilt: ({ id, readers, terms }) => ({ id, readers, files: terms && [terms] }),
}
const convert = conversions[CHANGE]
if (convert && VERSION > 1) deals.migrate(VERSION, convert)

const input = <Input>() => ((given: unknown) => given) as (given: unknown) => Input
const dealOf = (id: string) => deals.get(...keyOf(id)) ?? fail('NO_DEAL', `there is no deal ${id}`)
const expiry = timer('expiry', (_context, id: string) => deals.delete(...keyOf(id)))
const disclosure = timer('disclosure', (_context, id: string) =>
  deals.put({ id: 'disclosed', readers: ['sue@south'], terms: reshare(deals, keyOf(id), 'terms') }),
)
const departure = timer('departure', (_context, account: Account) => eraseAccount(account))

function save(owner: Account | Company, deal: Deal): void {
  deals.put({ ...deal, terms: sealedBy(owner, deal.terms), files: sealedBy(owner, deal.files) })
}

type Copy = { from: string; to: string; readers: Reader[] }

const operations = {
  save: signedIn(input<Deal>(), ({ account }, deal) => save(account, deal)),
  saveAs: anyKey(input<{ owner: Account | Company; deal: Deal }>(), (_context, { owner, deal }) => save(owner, deal)),
  share: anyKey(input<Copy & { moves?: boolean }>(), (_context, { from, to, readers, moves }) => {
    const terms = reshare(deals, keyOf(from), 'terms')
    if (moves) deals.delete(...keyOf(from))
    deals.put({ id: to, readers, terms })
  }),
  remove: anyKey(input<{ id: string }>(), (_context, { id }) => deals.delete(...keyOf(id))),
  expire: anyKey(input<{ id: string }>(), ({ timeMs }, { id }) => expiry.set(timeMs + 1000, id)),
  discloseThenLeave: signedIn(input<{ id: string }>(), ({ account, timeMs }, { id }) => {
    disclosure.set(timeMs + 1000, id)
    departure.set(timeMs + 2000, account)
  }),
  show: anyKey(input<{ id: string }>(), (_context, { id }) => dealOf(id)),
  join: signedIn(input<{ group: Group }>(), ({ account }, { group }) => addToGroup(account, group)),
  quit: signedIn(input<{ group: Group }>(), ({ account }, { group }) => removeFromGroup(account, group)),
  leave: signedIn(input<object>(), ({ account }) => eraseAccount(account)),
  setIssuer: anyKey(input<{ name: string; key: string }>(), (_context, { name, key }) => setIssuer(name, key)),
  spread: anyKey(input<Copy>(), (_context, { from, to, readers }) => deals.put({ ...dealOf(from), id: to, readers })),
  readThenStore: anyKey(input<{ from: string; deal: Deal }>(), (_context, { from, deal }) => {
    dealOf(from)
    deals.put(deal)
  }),
  shareThenStore: anyKey(input<{ from: string; deal: Deal }>(), (_context, { from, deal }) => {
    deals.put({ id: 'courier', readers: ['@south'], terms: reshare(deals, keyOf(from), 'terms') })
    deals.put(deal)
  }),
  storeBeforeSharing: anyKey(input<{ from: string; deal: Deal }>(), (_context, { from, deal }) => {
    const terms = reshare(deals, keyOf(from), 'terms')
    deals.put(deal)
    deals.put({ id: 'courier', readers: ['@south'], terms })
  }),
  shareBeside: anyKey(input<{ from: string; deal: Deal }>(), (_context, { from, deal }) =>
    deals.put({ ...deal, id: 'delivery', terms: reshare(deals, keyOf(from), 'terms') }),
  ),
  shareAllThenStore: anyKey(input<{ from: string; deal: Deal }>(), (_context, { from, deal }) => {
    const key = keyOf(from)
    deals.put({ id: 'courier', readers: [], terms: reshare(deals, key, 'terms'), files: reshare(deals, key, 'files') })
    deals.put(deal)
  }),
  storeLoosely: signedIn(input<{ value: Sealed }>(), ({ account }, { value }) =>
    deals.put({ id: 'loose', readers: [], loose: [sealedBy(account, value)] }),
  ),
  shareLoose: anyKey(input<Copy>(), (_context, { from, to, readers }) =>
    deals.put({ id: to, readers, terms: reshare(deals, keyOf(from), 'loose' as 'terms') }),
  ),
  note: anyKey(input<object>(), (_context, note) => notes.put(note)),
}

const dropped = CHANGE === 'droppedTable' ? { deal: VERSION } : undefined
const app = defineApp({ dataVersion: VERSION, tables: [deals], operations, dropped })
export type Deals = typeof app
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = app
