/** Deploys the shop, and gives each customer its own client, key and ticket. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'
import type * as AppLibrary from '../../../../src/app-client.js'
import type * as Library from '../../../../src/index.js'
import { inChunks } from '../../../../src/lib/base/collections.js'
import { packageFolder } from '../../../../src/lib/system/package-folder.js'
import { bundleOptions } from '../../app/bundle-options.js'
import { customerNamed, type Customer as Identity, ISSUER, START_BALANCE } from '../../app/shop-versions.js'
import { type Deployment, withDeployedShop } from '../deployed-shop.js'
import type { Article } from './application.js'
import { Customer, INITIAL_TOTAL, NOTE, type Observations, ROWS, timeoutMs } from './customer.js'

const ARTICLES = 200
const PAGES_AT_ONCE = 20

export class RunningShop {
  readonly customers: Customer[] = []

  constructor(
    readonly deployment: Deployment,
    readonly seen: Observations,
  ) {}

  /** Opens the pages of the first customers, and closes all others. */
  async keepPagesOpen(count: number): Promise<void> {
    for (const customer of this.customers.slice(count)) customer.closePage()
    for (const some of inChunks(this.customers.slice(0, count), PAGES_AT_ONCE))
      await Promise.all(some.map((customer) => customer.openPage()))
  }

  /** Waits until all pages show all orders. Throws if they do not, or if one has ever been wrong. */
  async checkPages(limitMs = timeoutMs): Promise<void> {
    const { faults } = this.seen
    const deadline = performance.now() + limitMs
    while (faults.size === 0 && !this.customers.every(({ isCurrent }) => isCurrent)) {
      if (performance.now() > deadline) faults.add(`a list is still stale after ${limitMs} ms`)
      await sleep(50)
    }
    if (faults.size > 0) throw new Error([...faults].join('; '))
  }
}

/** A release is named by its built folder. By default, everything runs this clone. */
interface ShopOptions {
  customers: number
  /** The release of the signers and of the application's library. */
  release?: string
  /** The customers use the clients of these releases in turn. */
  clients?: readonly string[]
}

export function withLibraryShop<T>(options: ShopOptions, use: (shop: RunningShop) => Promise<T>): Promise<T> {
  const { release = packageFolder, clients = [packageFolder] } = options
  const people = Array.from({ length: options.customers }, (_, i) => customerNamed(`customer-${i}`))
  const articles = Array.from(
    { length: ARTICLES },
    (_, i): Article => ({ id: `a-${1000 + i}`, title: `Article ${i}`, price: 100 + 7 * i, stock: 1e9 }),
  )
  async function prepare(folder: string): Promise<string[]> {
    await bundleShop(join(folder, 'shop.mjs'), release)
    writeFileSync(join(folder, 'values.json'), JSON.stringify(initialValues(people, articles)))
    return ['--machine', join(folder, 'shop.mjs'), '--initial-values', 'values.json']
  }
  return withDeployedShop({ prepare, release }, async (deployment) => {
    const shop = new RunningShop(deployment, {
      articles,
      orders: 0,
      shown: [],
      queries: 0,
      warnings: 0,
      faults: new Set(),
    })
    const { token, ...cluster } = deployment.page
    try {
      await enrol(deployment, people)
      for (const [index, person] of people.entries()) {
        const { AppClient, Client, ticketFor } = await libraryOf(clients[index % clients.length])
        const fetchTicket = (publicKey: string) => ticketFor(token, { publicKey, account: person.account })
        const client = new Client({ ...cluster, user: { secretKey: person.secretKey, fetchTicket } })
        shop.customers.push(new Customer(person, new AppClient(client, { dataVersion: 1 }), shop.seen))
      }
      return await use(shop)
    } finally {
      for (const { app } of shop.customers) app.close()
    }
  })
}

export async function bundleShop(outfile: string, release = packageFolder): Promise<void> {
  const library: Plugin = {
    name: 'library',
    setup: ({ onResolve }) => onResolve({ filter: /src\/app\.js$/ }, () => ({ path: join(release, 'dist', 'app.js') })),
  }
  const entryPoints = [fileURLToPath(new URL('application.ts', import.meta.url))]
  await build({ ...bundleOptions, entryPoints, outfile, plugins: [library] })
}

async function libraryOf(release = packageFolder): Promise<typeof Library & typeof AppLibrary> {
  const load = (file: string) => import(pathToFileURL(join(release, 'dist', 'node', file)).href)
  return { ...(await load('index.js')), ...(await load('app-client.js')) }
}

/** Every customer begins with a full page of orders. */
function initialValues(people: readonly Identity[], article: readonly Article[]): object {
  const wallet = people.map(({ account }) => ({ account, balance: START_BALANCE, orders: ROWS.orders }))
  const order = people.flatMap(({ account }) =>
    Array.from({ length: ROWS.orders }, (_, i) => ({
      account,
      number: i + 1,
      title: 'Article 0',
      total: INITIAL_TOTAL,
      note: NOTE,
    })),
  )
  return { issuers: { shop: ISSUER.publicKey }, rows: { article, wallet, order } }
}

async function enrol({ service }: Deployment, people: readonly Identity[]): Promise<void> {
  const { Client } = await libraryOf()
  const client = new Client(service)
  async function enrolOne({ account, publicKey }: Identity): Promise<void> {
    const payload = { op: 'account.enrol', account, device: publicKey, signedInAtMs: 1 }
    const { receipt } = await client.submitJson(payload, { deps: 'auto', secretKey: ISSUER.secretKey, timeoutMs })
    if (!receipt.ok) throw new Error(`cannot enrol ${account}: ${receipt.reason}`)
  }
  try {
    for (const some of inChunks(people, 100)) await Promise.all(some.map(enrolOne))
  } finally {
    client.close()
  }
}
