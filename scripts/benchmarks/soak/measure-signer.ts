/** The quantities of one signer that must not keep growing. */
import { REOPEN_AT_BYTES } from '../../../src/lib/replica/store-reopening.js'
import type { Measurement } from './growth.js'
import { bytesByFile } from './samples.js'

const SCRAPE_MS = 10_000

export async function measureSigner(url: string, store: string): Promise<Measurement[]> {
  // A signer does not respond while it reopens its store.
  const text = await fetch(new URL('/metrics', url), { signal: AbortSignal.timeout(SCRAPE_MS) })
    .then((response) => response.text())
    .catch(() => '')
  const metric = (name: string) => Number(new RegExp(`^${name}\\b\\S* (\\S+)$`, 'm').exec(text)?.[1])
  const files = [...bytesByFile(store)].map(([file, bytes]) => ({
    name: `${file}, KiB`,
    value: bytes / 1024,
    noise: 16,
    ...(/MANIFEST|LOG/.test(file) && { limit: (2 * REOPEN_AT_BYTES) / 1024 }),
  }))
  return [
    { name: 'lowest heap, MiB', value: metric('nodejs_heap_size_used_bytes') / 2 ** 20, noise: 2, isLowest: true },
    { name: 'descriptors', value: metric('process_open_fds'), noise: 8 },
    { name: 'longest pause, ms', value: 1000 * metric('nodejs_eventloop_lag_max_seconds'), noise: 100 },
    { name: 'lines of metrics', value: text.split('\n').length, noise: 20 },
    ...files,
  ]
}
