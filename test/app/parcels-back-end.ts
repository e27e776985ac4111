/** A back end that writes each event to a file, as `NUMBER KILOGRAMS EUROS`. Its last argument is its version. */
import { appendFileSync, readFileSync } from 'node:fs'
import { AppClient } from '../../src/app-client.js'
import { Client } from '../../src/lib/client/client.js'
import type { NewParcel, OldParcel, Parcels } from './parcels.js'

const [clusterFile = '', books = '', version] = process.argv.slice(2)
const app = new AppClient<Parcels>(new Client({ clusterFile }), { dataVersion: Number(version) })
const after = readFileSync(books, 'utf8').split('\n').length - 1
const warning = ({ code }: { code: string }) => console.log(`warning ${code}`)
try {
  for await (const { number, event } of app.events('booked', 'public', { after, warning, timeoutMs: 60_000 })) {
    const [old, current] = [event as OldParcel, event as NewParcel]
    const fields = version === '1' ? [old.weight, old.price] : [current.weightKg, current.price / 100]
    appendFileSync(books, `${number} ${fields.join(' ')}\n`)
  }
} catch (error) {
  console.log(Object(error).code)
  app.close()
}
