// runs in CI
/**
 * The Grafana dashboard is current, Prometheus accepts its queries, and running nodes export every
 * metric that the dashboard and the alert rules name.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parse } from 'yaml'
import { grafanaDashboard } from '../scripts/generators/grafana-dashboard.js'
import { freePorts } from './free-ports.js'
import { longTest } from './long-run.js'
import { putDocument, TOKEN } from './node/cluster-fixture.js'
import { type Cluster, get, startCluster, submit } from './node/replica/results/proof-fixture.js'
import { promtoolOn, withoutPromtool } from './promtool.js'
import { skipped } from './skip.js'
import { until } from './until.js'

interface Panel {
  title: string
  targets?: { expr: string; legendFormat: string }[]
}

const RULES = fileURLToPath(new URL('../templates/alerts.yml', import.meta.url))
const text = readFileSync(new URL('../templates/grafana-dashboard.json', import.meta.url), 'utf8')

/** The queries of all panels, with Grafana's variables filled in. */
const queries = (JSON.parse(text).panels as Panel[]).flatMap(({ title, targets = [] }) =>
  targets.map(({ expr, legendFormat }) => ({
    title,
    legendFormat,
    expr: expr.replaceAll('$job', 'musig').replaceAll('$instance', '.*').replaceAll('$__rate_interval', '1m'),
  })),
)

let cluster: Cluster
let peer = ''
test.before(async () => {
  cluster = await startCluster({ machine: 'documents/5' })
  peer = await cluster.addPeer({ sinks: [`jsonl:${join(cluster.files.folder, 'sink.jsonl')}`] })
})
test.after(() => cluster.stop())

test('the dashboard is up to date (if not, run scripts/generators/grafana-dashboard.ts)', () => {
  assert.ok(text === grafanaDashboard())
})

if (withoutPromtool) skipped(1, withoutPromtool, 'promtool')
else
  test('every query is valid PromQL', () => {
    const rules = queries.map(({ expr }, i) => ({ record: `query_${i}`, expr }))
    promtoolOn('check', { groups: [{ name: 'dashboard', rules }] })
  })

test('a signer or a peer exports every metric of the dashboard and of the alert rules', async () => {
  const scraped = await Promise.all([cluster.urls[0], peer].map(async (url) => (await fetch(`${url}/metrics`)).text()))
  const exported = [...scraped.join('').matchAll(/^# TYPE (\w+) (\w+)$/gm)].flatMap(([, name, type]) =>
    type === 'histogram' ? [`${name}_bucket`, `${name}_sum`] : [name],
  )
  const rules: { expr: string }[] = parse(readFileSync(RULES, 'utf8')).groups[0].rules
  const named = new Set([...queries, ...rules].flatMap(({ expr }) => expr.match(/\b(musig|process|nodejs)_\w+/g) ?? []))
  assert.ok(named.size > 25, `${named.size} metrics are named`)
  assert.equal(
    [...named].filter((name) => !exported.includes(name)),
    [],
  )
})

longTest('a real Prometheus has a value for every query, with the labels of its legend', async () => {
  if (spawnSync('prometheus', ['--version']).error)
    return skipped(1, 'there is no Prometheus on this machine', 'prometheus')
  const { files, manifest, urls } = cluster
  const [port, closedPort] = await freePorts(2)
  const targets = [...urls, peer, `http://127.0.0.1:${closedPort}`].map((url) => new URL(url).host)
  const config = join(files.folder, 'prometheus.json')
  const job = { job_name: 'musig', scrape_interval: '1s', static_configs: [{ targets }] }
  writeFileSync(config, JSON.stringify({ rule_files: [RULES], scrape_configs: [job] }))
  const flags = [`--config.file=${config}`, `--storage.tsdb.path=${join(files.folder, 'tsdb')}`]
  const prometheus = spawn('prometheus', [...flags, `--web.listen-address=127.0.0.1:${port}`], { stdio: 'ignore' })
  const exited = once(prometheus, 'exit')
  const evaluate = async (expr: string) => {
    type Response = { data: { result: { metric: object; value: [number, string] }[] } }
    return (await get<Response>(`http://127.0.0.1:${port}`, `/api/v1/query?query=${encodeURIComponent(expr)}`)).data
      .result
  }
  let missing = queries
  try {
    // A slow link makes the first signer suspect the second.
    await fetch(`${urls[1]}/api/faults`, {
      method: 'POST',
      headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
      body: JSON.stringify({
        faults: [0, 2].map((signer) => ({ signer, cut: false, delayMs: 1500, lossPerMille: 0 })),
      }),
    })
    const allHaveValues = async () => {
      await submit(urls[0], putDocument(manifest, 'a', 1))
      for (const query of missing) {
        const labels = [...query.legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label = '']) => label)
        const series = await evaluate(query.expr)
        if (series.some(({ metric, value }) => value[1] !== 'NaN' && labels.every((label) => label in metric)))
          missing = missing.filter((other) => other !== query)
      }
      return missing.length === 0
    }
    await until(() => `values for ${missing.map(({ title }) => title)}`, allHaveValues, 90_000, 500)
    const current = async (title: string) =>
      (await evaluate(queries.find((query) => query.title === title)?.expr ?? ''))[0]?.value[1]
    await until('the closed port is the only node that is down', async () => (await current('Nodes down')) === '1')
    assert.is(await current('Signers not ready'), '0')
    await cluster.signers[2]?.end()
    await until('two signers have lost their quorum', async () => (await current('Signers not ready')) === '2')
    await until('the stopped signer is down', async () => (await current('Nodes down')) === '2')
  } finally {
    prometheus.kill()
    await exited
  }
})

test.run()
