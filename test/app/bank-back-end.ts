/** A back end that books each payout as a line of a file. Its position is the cursor in the last line. */
import { appendFileSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { AppClient } from '../../src/app-client.js'
import { Client } from '../../src/lib/client/client.js'
import type { Bank } from './bank.js'

const [clusterFile = '', books = ''] = process.argv.slice(2)
const after = readFileSync(books, 'utf8').split('\n').at(-2)?.split(' ')[0]
const bank = new AppClient<Bank>(new Client({ clusterFile }), { dataVersion: 1 })
for await (const { cursor, event } of bank.events('payout', 'bank/alfa', { after, timeoutMs: 60_000 })) {
  // The pause lets a kill fall between getting an event and booking it.
  await sleep(2)
  appendFileSync(books, `${cursor} ${event.ref}\n`)
}
