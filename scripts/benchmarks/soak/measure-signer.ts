/** The quantities of one signer that must not keep growing. */
import { loadavg } from 'node:os'
import { REOPEN_AT_BYTES } from '../../../src/lib/node/replica/store-reopening.js'
import type { Measurement } from './growth.js'
import { bytesByFile, schedulingOf } from './samples.js'

const SCRAPE_MS = 10_000
/** For a quantity that is printed but not judged, because it depends on other processes. */
const NOT_JUDGED = Number.POSITIVE_INFINITY

const lastScheduling = new Map<number | undefined, ReturnType<typeof schedulingOf>>()

/**
 * The share of the time since the previous call in which the main thread had a core when it wanted
 * one. Other processes stretch every pause by its inverse, which must not look like growth.
 */
function shareOfCore(pid: number | undefined): number {
  const [before = { ranNs: 0, waitedNs: 0 }, now] = [lastScheduling.get(pid), schedulingOf(pid)]
  lastScheduling.set(pid, now)
  const [ranNs, waitedNs] = [now.ranNs - before.ranNs, now.waitedNs - before.waitedNs]
  return ranNs > 0 ? ranNs / (ranNs + waitedNs) : 1
}

export async function measureSigner(url: string, store: string, pid: number | undefined): Promise<Measurement[]> {
  // A signer does not respond while it reopens its store.
  const text = await fetch(new URL('/metrics', url), { signal: AbortSignal.timeout(SCRAPE_MS) })
    .then((response) => response.text())
    .catch(() => '')
  const metric = (name: string) => Number(new RegExp(`^${name}\\b\\S* (\\S+)$`, 'm').exec(text)?.[1])
  // Each scrape resets this metric.
  const pauseMs = 1000 * metric('nodejs_eventloop_lag_max_seconds')
  const files = [...bytesByFile(store)].map(([file, bytes]) => ({
    name: `${file}, KiB`,
    value: bytes / 1024,
    // Deleted entries stay in LevelDB's write buffer of 4 MiB, and a pause lengthens an epoch.
    noise: /^(records|values)\/$/.test(file) ? 4096 : 64,
    ...(/MANIFEST|LOG/.test(file) && { limit: (2 * REOPEN_AT_BYTES) / 1024 }),
  }))
  return [
    { name: 'lowest heap, MiB', value: metric('nodejs_heap_size_used_bytes') / 2 ** 20, noise: 2, isLowest: true },
    { name: 'descriptors', value: metric('process_open_fds'), noise: 8 },
    { name: 'longest pause, ms', value: pauseMs, noise: NOT_JUDGED },
    { name: 'longest own pause, ms', value: pauseMs * shareOfCore(pid), noise: 100 },
    { name: 'load average', value: loadavg()[0] ?? 0, noise: NOT_JUDGED },
    { name: 'lines of metrics', value: text.split('\n').length, noise: 20 },
    ...files,
  ]
}
