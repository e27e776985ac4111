/** Sends orders to the running shop, and measures them. It reads `/proc`, so it needs Linux. */
import { setMaxListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { quantile } from '../../../../src/lib/simulator/quantile.js'
import type { Run } from '../loads.js'
import type { Customer } from './customer.js'
import type { RunningShop } from './running-shop.js'

const TICK_MS = 10

export interface OrderLoad {
  /** How many of the customers order. */
  callers: number
  /** Without a rate, each of them orders again as soon as it has its receipt. */
  perSecond?: number
  /** Whether an order changes its article, and so the pages of all customers if they show it. */
  takesStock?: boolean
}

/** Orders until the signal aborts, and returns the latencies. */
async function orderUntil(end: AbortSignal, { customers }: RunningShop, load: OrderLoad): Promise<number[]> {
  const { callers, perSecond, takesStock = false } = load
  const [startedAt, latencies] = [performance.now(), [] as number[]]
  async function keepOrdering(customer: Customer, index: number): Promise<void> {
    for (let count = index; ; count += callers) {
      const dueAt = perSecond ? startedAt + (1000 * count) / perSecond : performance.now()
      if (perSecond) await sleep(Math.max(0, dueAt - performance.now()), undefined, { signal: end }).catch(() => {})
      if (end.aborted) return
      await customer.order(takesStock)
      latencies.push(performance.now() - dueAt)
    }
  }
  setMaxListeners(0, end)
  await Promise.all(customers.slice(0, callers).map(keepOrdering))
  return latencies
}

/** Keeps ordering while `work` runs, and then checks the pages. */
export async function orderDuring(shop: RunningShop, load: OrderLoad, work: () => Promise<unknown>): Promise<void> {
  const end = new AbortController()
  // The work may start signers, so it must have ended before a failure stops them.
  const results = await Promise.allSettled([work().finally(() => end.abort()), orderUntil(end.signal, shop, load)])
  for (const result of results) if (result.status === 'rejected') throw result.reason
  await shop.checkPages()
}

export async function measureOrders(shop: RunningShop, load: OrderLoad, seconds: number): Promise<Run> {
  const pids = shop.deployment.pids()
  const processorMs = () => pids.reduce((sum, pid) => sum + processorMsOf(pid), 0)
  const [startedAt, usedMs] = [performance.now(), processorMs()]
  shop.seen.shown = []
  const latencies = await orderUntil(AbortSignal.timeout(1000 * seconds), shop, load)
  const perSecond = (1000 * latencies.length) / (performance.now() - startedAt)
  await shop.checkPages()
  const shown = shop.seen.shown.map(({ afterMs }) => afterMs)
  return {
    perSecond,
    latencyMs: quantile(latencies, 0.5),
    shownMs: shown.length > 0 ? quantile(shown, 0.5) : undefined,
    nodesCpuMs: (processorMs() - usedMs) / latencies.length,
    memoryBytes: pids.reduce((sum, pid) => sum + residentBytesOf(pid), 0) / pids.length,
  }
}

function processorMsOf(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ')
  return TICK_MS * (Number(fields[11]) + Number(fields[12]))
}

export function residentBytesOf(pid: number): number {
  return 1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
}
