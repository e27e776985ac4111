/**
 * Keeps 100 and then 1,000 pages of the library's shop open on four signers, at five orders a second,
 * and then kills and restarts one signer. For each phase, it prints how long after sending an order
 * the customer's list showed it, the queries of lists that used hints, and the memory of each signer.
 * With `--stock`, 15 % of the orders also change a list on every page. With `--outage`, all signers are
 * killed at the end, so that all pages must connect again together.
 *
 * It fails if a list is wrong, goes back or stays stale. It needs Linux, and a limit of 10,000 open
 * files. Build the project first.
 *
 *   node --import tsx scripts/benchmarks/open-pages.ts [--pages 1000] [--seconds 15] [--stock] [--outage]
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { orderDuring, residentBytesOf } from './figures/library-shop/measure-orders.js'
import { withLibraryShop } from './figures/library-shop/running-shop.js'

const { values: flags } = parseArgs({
  options: {
    pages: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '15' },
    outage: { type: 'boolean', default: false },
    stock: { type: 'boolean', default: false },
  },
})
/** All pages must connect again, and on a slow machine it takes over a minute to open them. */
const OUTAGE_LIMIT_MS = 300_000
const pages = Number(flags.pages)
const load = { callers: Math.min(100, pages), perSecond: 5, takesStock: flags.stock }
const interruption = new AbortController()
process.once('SIGINT', () => interruption.abort()).once('SIGTERM', () => interruption.abort())
const pause = () => sleep(1000 * Number(flags.seconds), undefined, { signal: interruption.signal })

console.log(`Starting the signers, and enrolling ${pages} customers.`)
await withLibraryShop({ customers: pages }, async (shop) => {
  const { seen, deployment } = shop

  async function measure(phase: string, work: () => Promise<unknown>): Promise<void> {
    Object.assign(seen, { shown: [], queries: 0, warnings: 0 })
    const startedAt = performance.now()
    await orderDuring(shop, load, work)
    const lags = seen.shown.map(({ afterMs }) => Math.round(afterMs))
    const lateUntil = Math.max(
      0,
      ...seen.shown.flatMap(({ sentAt, afterMs }) => (afterMs > 1000 ? [sentAt + afterMs] : [])),
    )
    const secondsUntil = (at: number) => ((at - startedAt) / 1000).toFixed(1)
    const memory = deployment.pids().map((pid) => Math.round(residentBytesOf(pid) / 2 ** 20))
    console.log(`${phase} (${secondsUntil(performance.now())} s, ${lags.length} orders)`)
    console.log(`  lag: median ${quantile(lags, 0.5)} ms, longest ${Math.max(0, ...lags)} ms`)
    if (lateUntil > 0) console.log(`  the last lag of over a second ended after ${secondsUntil(lateUntil)} s`)
    console.log(`  ${seen.queries} queries, ${seen.warnings} warnings; MiB per signer: ${memory.join(', ')}`)
  }

  /** A page without changes would look right even if it had stopped following. */
  async function changeAllPages(limitMs?: number): Promise<void> {
    const changedAt = performance.now()
    seen.orders = 0
    await shop.customers[0]?.order(true)
    await shop.checkPages(limitMs)
    console.log(`A change of the first article reached all pages in ${Math.round(performance.now() - changedAt)} ms.`)
  }

  await shop.keepPagesOpen(load.callers)
  await measure(`${load.callers} pages`, pause)
  await measure('While the other pages open', () => shop.keepPagesOpen(pages))
  await measure(`${pages} pages`, pause)
  await measure('From killing a signer, which restarts at once', () =>
    deployment.restart(0, { signal: 'SIGKILL' }).then(pause),
  )
  await measure('Afterwards', pause)
  await changeAllPages()
  if (!flags.outage) return
  await Promise.all(deployment.pids().map((_, index) => deployment.restart(index, { signal: 'SIGKILL' })))
  console.log('All signers have restarted.')
  await changeAllPages(OUTAGE_LIMIT_MS)
  await measure('After the outage', pause)
})
