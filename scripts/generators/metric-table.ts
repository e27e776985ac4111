/**
 * Writes the table in docs/reference/metrics.md. It starts a signer and a peer in this process, and
 * lists their metrics with their help texts. A test fails when the table is stale.
 *
 *   node --import tsx scripts/generators/metric-table.ts
 */
import { fileURLToPath } from 'node:url'
import { Registry } from 'prom-client'
import { clusterFiles } from '../../test/node/cluster-fixture.js'
import { startPeer, startSigner } from '../../test/node/signers-fixture.js'
import { type ReferenceTable, writeTables } from './reference-table.js'

/** The type and the help text of each metric of one node, by name. */
type Scraped = Map<string, { type: string; help: string }>

async function scrape(url: URL | string): Promise<Scraped> {
  const text = await (await fetch(new URL('/metrics', url))).text()
  const metrics = text.matchAll(/^# HELP (musig_\w+) (.*)\n# TYPE \1 (\w+)$/gm)
  return new Map([...metrics].map(([, name = '', help = '', type = '']) => [name, { type, help }]))
}

async function scrapeSignerAndPeer(): Promise<{ signer: Scraped; peer: Scraped }> {
  const files = await clusterFiles(1, 'metrics')
  const signer = await startSigner(files, 0)
  const peer = await startPeer(files, 'peer')
  try {
    return { signer: await scrape(files.addresses[0] ?? ''), peer: await scrape(peer.url) }
  } finally {
    await peer.stop()
    await signer.stop()
    files.remove()
  }
}

export async function metricTable(): Promise<ReferenceTable> {
  // A scrape shows a label only after its first use, so the labels are taken from the registration.
  const labelsOf = new Map<string, readonly string[]>()
  const register = Registry.prototype.registerMetric
  Registry.prototype.registerMetric = function (metric: object) {
    const { name, labelNames } = metric as { name: string; labelNames: readonly string[] }
    labelsOf.set(name, labelNames)
    return Reflect.apply(register, this, [metric])
  }
  const { signer, peer } = await scrapeSignerAndPeer().finally(() => {
    Registry.prototype.registerMetric = register
  })
  const metrics = [...new Map([...peer, ...signer])].sort(([a], [b]) => (a < b ? -1 : 1))
  const rows = metrics.map(([name, { type, help }]) => {
    const labels = (labelsOf.get(name) ?? []).filter((label) => label !== 'le').map((label) => `\`${label}\``)
    const exportedBy = signer.has(name) ? (peer.has(name) ? 'both' : 'signer') : 'peer'
    return [`\`${name}\``, type, labels.join(' '), exportedBy, `${help}.`]
  })
  const header = ['Metric', 'Type', 'Labels', 'Exported by', 'Meaning']
  return { page: 'reference/metrics.md', name: 'metrics', header, rows }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeTables([await metricTable()])
