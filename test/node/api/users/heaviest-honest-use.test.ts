// runs in CI
// alone
// time limit: 600 s
/**
 * The heaviest honest use that the default limits must bear. All clients share one address and stay
 * connected. The signers are processes with retention and the sandbox. Only the long run has TLS,
 * because its thousands of handshakes cost far more than everything else.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../src/index.js'
import { isLongRun } from '../../../long-run.js'
import { until } from '../../../until.js'
import { type PublicShop, publicShop, ticketOf } from './public-shop.js'
import { SignerProcesses } from './signer-processes.js'
import { secretKeyOf, timeoutMs } from './user-cluster.js'

const [GUESTS, CUSTOMERS, DEVICES, LISTS] = [200, 200, 20, 30]
/**
 * How many pages are in a call at once. Real pages and signers have a processor each, but here they
 * share one machine, and one thread makes the TLS handshakes of all pages.
 */
const PAGES_AT_ONCE = isLongRun ? 24 : 128
const namesOf = (kind: string, count: number) => Array.from({ length: count }, (_, i) => `${kind}-${i}`)
const LIST_KEYS = namesOf('lot:list', LISTS).map((list) => `${list}:entry`)

interface Page {
  name: string
  client: Client
  /** For each of its live lists, the only key in it. */
  lists: string[]
  mayWrite: boolean
}

let shop: PublicShop
let signers: SignerProcesses
let pages: Page[]
let edition = 0
/** The edition that each live list shows, by page and key. */
const shown = new Map<string, unknown>()

test.before(async () => {
  shop = await publicShop(4, 0, { tolerance: { a: 1, b: 3 }, retentionSeconds: 86_400 }, isLongRun)
  signers = new SignerProcesses(shop)
  const pageOf = (name: string, token?: string, lists = LIST_KEYS.slice(0, 1)): Page => ({
    name,
    client: shop.clientOf(name, token),
    lists,
    mayWrite: token !== shop.tokens.readOnly,
  })
  pages = [
    ...namesOf('guest', GUESTS).map((name) => pageOf(name, shop.tokens.readOnly)),
    ...namesOf('customer', CUSTOMERS).map((name) => pageOf(name)),
    ...namesOf('device', DEVICES).map((name) => pageOf(name, ticketOf(shop.tokens.login, secretKeyOf(name), 'family'))),
    pageOf('dashboard', undefined, LIST_KEYS),
  ]
})
test.after(() => signers.kill().finally(shop.remove))

async function onEveryPage(act: (page: Page) => Promise<unknown>): Promise<void> {
  const failures: string[] = []
  // The calls that are still open may take a minute, so a failure is printed at once.
  const report = ({ name }: Page, error: unknown) => {
    failures.push(name)
    console.error(`${name}: ${error}`)
  }
  const waiting = pages.values()
  const actInTurn = async () => {
    for (const page of waiting) if (failures.length === 0) await act(page).catch((error) => report(page, error))
  }
  await Promise.all(Array.from({ length: PAGES_AT_ONCE }, actInTurn))
  assert.equal(failures, [])
}

function openLists({ name, client, lists }: Page): Promise<unknown> {
  const watch = (key: string) =>
    client.watchQuery<{ entries: { value: unknown }[] }>(
      key.replace('entry', '*'),
      (list) => shown.set(`${name} ${key}`, list?.entries[0]?.value),
      // A watch rightly warns while its signers are down.
      { timeoutMs, warning: () => {} },
    )
  return Promise.all(lists.map(watch))
}

async function readAndWrite({ name, client, mayWrite }: Page): Promise<void> {
  assert.is(await client.query('lot:vase', { timeoutMs }), 'Vase')
  if (!mayWrite) return
  const calls = [['set', `order:${name}`, edition]]
  const { receipt, verified } = await client.submitJson({ calls }, { deps: 'auto', timeoutMs })
  assert.ok(receipt.ok && verified)
}

async function changeAllLists(): Promise<void> {
  edition++
  await shop.run(...LIST_KEYS.map((key) => ['set', key, edition]))
  const isCurrent = () => [...shown.values()].every((value) => value === edition)
  await until(`every list shows edition ${edition}`, isCurrent, timeoutMs)
}

test('an office of guests and customers opens its pages, reads and writes', async () => {
  await signers.start()
  await shop.run(['grant', 'all', 'lot:', { prefix: true }], ['set', 'lot:vase', { title: 'Vase' }])
  await onEveryPage((page) => Promise.all([openLists(page), readAndWrite(page)]))
  assert.is(shown.size, GUESTS + CUSTOMERS + DEVICES + LISTS)
  await changeAllLists()
})

test('nothing fails while a signer dies and returns under them', async () => {
  const restart = signers.kill([0]).then(() => signers.start([0]))
  await Promise.all([onEveryPage(readAndWrite), restart])
})

test('after a restart of the whole cluster, all lists resume', async () => {
  await signers.kill()
  await signers.start()
  await changeAllLists()
})

test.run()
