// runs in CI
// time limit: 300 s
/** Runs the manual's commands for a backup and a restore on real servers, while customers register and erase. */
import { execFile, spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { folderStore, postgresStore, type SealedStore } from '../../../src/app-login.js'
import { present } from '../../../src/lib/base/errors.js'
import { noServer, PostgresServer } from '../../node/replica/sinks/postgres-server.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { type Name, newFolder, tryOpen } from './companies.js'
import { FolderPlace } from './places.js'
import { CompanyServer, DealsService } from './service.js'

const MANUAL = readFileSync(new URL('../../../docs/building/sealed-values.md', import.meta.url), 'utf8')
/** The exit code with which rsync says that a file was deleted while it ran. */
const VANISHED = 24

const service = new DealsService()
let south: CompanyServer

test.before(async () => {
  await service.start()
  south = await service.company('south')
})
test.after(() => service.stop())

interface Setting {
  name: Name
  /** The row of the manual's table. */
  row: string
  variables: Record<string, string>
  newStore(): SealedStore
  lose(): Promise<unknown>
  /** Returns all text in the store that could name an account. */
  contents(): Promise<string>
}

type Customer = Awaited<ReturnType<CompanyServer['signIn']>> & { person: string; terms: Sealed; isErased: boolean }

async function followManual({ name, row, variables, newStore, lose, contents }: Setting) {
  const cells = new RegExp(`^\\| ${row} \\| \`(.+)\` \\| \`(.+)\` \\|$`, 'm').exec(MANUAL)
  const [, backUp = '', restore = ''] = present(cells, 'the row of the manual')
  const env = { ...process.env, ...variables, BACKUP: join(newFolder(), 'backup') }
  const run = (command: string) => promisify(execFile)('sh', ['-c', command], { env })
  const partners = { south: south.url }
  const start = () => service.company(name, { store: newStore(), partners })
  let server = await start()

  const customers: Customer[] = []
  let people = 0
  async function register(): Promise<void> {
    const person = `person ${people++}`
    const client = await server.signIn(await server.issuer.pseudonymOf(person))
    const terms: Sealed = await client.seal(person)
    assert.ok((await client.submit('save', { id: client.account, readers: ['@south'], terms })).ok)
    customers.push(Object.assign(client, { person, terms, isErased: false }))
  }
  async function erase(customer: Customer | undefined): Promise<void> {
    if (!customer) return
    customer.isErased = true
    assert.ok((await customer.submit('leave', {})).ok)
  }
  async function comeAndGo(): Promise<void> {
    await Promise.all([register(), register(), erase(customers.slice(1).find(({ isErased }) => !isErased))])
    await server.issuer.sealed.sync()
  }

  for (let i = 0; i < 3; i++) await comeAndGo()
  const earlier = [...customers]
  let isBusy = true
  const business = (async () => {
    while (isBusy) await comeAndGo()
  })()
  // Each backup but the last is thrown away, so that the last one begins at any moment of the business.
  while (customers.length < earlier.length + 4) {
    rmSync(env.BACKUP, { recursive: true, force: true })
    await run(backUp).catch((error) => assert.is(error.code, VANISHED, error.message))
  }
  isBusy = false
  await business
  await comeAndGo()
  await south.issuer.sealed.sync()

  await server.stop()
  await lose()
  // A supervisor starts the server again, which leaves an empty store in the way of the restore.
  server = new CompanyServer(service, name, { store: newStore(), partners })
  await until('the refusal', () => server.issuer.sealed.status().problems.join().includes('another store'))
  await server.stop()
  await run(restore)
  server = await start()

  const { unlinkedAccounts } = await server.issuer.sealed.sync()
  assert.ok(unlinkedAccounts.includes(present(customers.at(-1), 'the last customer').account))
  for (const { account } of earlier) assert.not(unlinkedAccounts.includes(account))
  for (const customer of customers) if (unlinkedAccounts.includes(customer.account)) await erase(customer)
  assert.equal((await server.issuer.sealed.sync()).problems, [])
  await south.issuer.sealed.sync()
  const [kept, keptAtSouth] = [await contents(), await south.store.owners()]
  for (const customer of customers) {
    const { account, person, terms, isErased } = customer
    assert.equal([kept.includes(account), keptAtSouth.includes(account)], [!isErased, !isErased])
    assert.is(server.issuer.accountOf(await server.issuer.pseudonymOf(person)) === account, !isErased)
    assert.is(await tryOpen(customer, terms), isErased ? 'REJECTED' : person)
  }
  await server.stop()
}

if (spawnSync('rsync', ['--version']).error) skipped(1, 'there is no rsync on this machine', 'rsync')
else
  test('a folder is backed up and restored as the manual says', () => {
    const STORE = newFolder()
    return followManual({
      name: 'north',
      row: 'A folder',
      variables: { STORE },
      newStore: () => folderStore(STORE),
      lose: async () => rmSync(STORE, { recursive: true }),
      contents: async () => [...(await new FolderPlace(STORE).accounts())].join(),
    })
  })

const reason = noServer()
if (reason) skipped(1, reason, 'postgres')
else
  test('PostgreSQL is backed up and restored as the manual says', async () => {
    const database = await PostgresServer.start()
    const pool = new pg.Pool({ connectionString: database.url() })
    service.ends.push(() => pool.end().then(() => database.remove()))
    const owners = 'SELECT owner FROM musig_sealed UNION SELECT owner FROM musig_sealed_pseudonyms'
    await followManual({
      name: 'west',
      row: 'PostgreSQL',
      variables: { DATABASE: database.url() },
      newStore: () => postgresStore(pool),
      lose: () => database.query('DROP SCHEMA public CASCADE; CREATE SCHEMA public'),
      contents: async () => JSON.stringify(await database.query(owners)),
    })
  })

test.run()
