/**
 * An application in four versions. The second adds an index, the third renames a field and changes a unit,
 * and the fourth takes a field out of an index.
 */
import { anyKey, defineApp, eventLog, table } from '../../src/app.js'

declare const VERSION: number

export type OldParcel = { id: number; weight: number; price: number }
/** `price` was in euros, and is now in cents. */
export type NewParcel = { id: number; weightKg: number; price: number }
type Parcel = OldParcel | NewParcel

const latestFields: ('id' | 'price')[] = VERSION < 4 ? ['id', 'price'] : ['id']
const parcels = table('parcel', (parcel: Parcel) => ['public', parcel.id]).index('latest', latestFields, ({ id }) => [
  ['public', 1_000_000 - id],
])
const depots = table('depot', (depot: { name: string; count: number }) => ['public', depot.name])
const booked = eventLog('booked', (_parcel: Parcel) => 'public')

const convert = ({ id, weight, price }: OldParcel): NewParcel => ({ id, weightKg: weight, price: 100 * price })
if (VERSION >= 2) parcels.index('price', ['id', 'price'], ({ id, price }) => [['public', price, id]])
// The fourth version no longer has the migrations, so only the stored layout knows of them.
if (VERSION === 3) for (const collection of [parcels, booked]) collection.migrate(3, convert)

/** The input gets another name together with its other meaning, so that an old page's call fails. */
const UNIT = VERSION < 3 ? 'euros' : 'cents'

function parseInput(input: { euros?: number; cents?: number }): typeof input {
  if (input[UNIT] === undefined) throw new Error('the price is missing')
  return input
}

const book = anyKey(parseInput, (_context, input) => {
  const price = Number(input[UNIT])
  const id = (depots.get('public', 'main')?.count ?? 0) + 1
  const parcel = VERSION < 3 ? { id, weight: 5, price } : { id, weightKg: 5, price }
  depots.put({ name: 'main', count: id })
  // Each booking also rewrites the row 0, which a reader can watch.
  for (const row of [parcel, { ...parcel, id: 0, last: id }]) parcels.put(row)
  return booked.append(parcel)
})

const app = defineApp({ dataVersion: VERSION, tables: [parcels, depots, booked], operations: { book } })
export type Parcels = typeof app
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = app
