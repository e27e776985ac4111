// runs in CI
// time limit: 240 s
/** Timers in the sandbox, on signer processes. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../src/lib/client/client.js'
import { longTest } from '../../long-run.js'
import { until } from '../../until.js'
import { type CounterCluster, withCounters } from './reconfiguration/counter-cluster.js'
import { bench } from './reconfiguration-fixture.js'

/** Each call of the handler appends its lateness to the list `fired:NAME`. */
const SOURCE = `import 'musig:sandbox'
export function apply({ payload }, state, { timeMs }) {
  for (const [name, delayMs] of Object.entries(JSON.parse(new TextDecoder().decode(payload))))
    state.setTimer(name, { atMs: timeMs + delayMs, deps: ['fired:' + name] })
  return { ok: true, result: null }
}
export function onTimer({ name, atMs, deps: [key] }, state, { timeMs }) {
  state.set(key, [...(state.get(key) ?? []), timeMs - atMs])
  if (name === 'broken') throw new Error('a bug')
  return { ok: true, result: 'handled ' + name }
}`
const LIMIT_MS = 120_000
const machine = bench.file('timers.mjs', SOURCE)

async function list(client: Client, prefix: string) {
  return ((await client.query(`${prefix}*`)) as { entries: { key: string; value: number[] }[] }).entries
}
const keysOf = async (client: Client, prefix: string) => (await list(client, prefix)).map(({ key }) => key)
const untilFired = (client: Client, count: number) =>
  until(`${count} timers fire`, async () => (await list(client, 'fired:')).length >= count, LIMIT_MS, 300)
const warningsOf = async (cluster: CounterCluster) =>
  (await cluster.musig<{ health: { warnings: string[] } }>('cluster', 'status')).health.warnings.join('\n')
const metricsOf = async (cluster: CounterCluster) => (await fetch(`${cluster.apiOf(0)[1]}/metrics`)).text()

test.after(() => bench.remove())

test('firings are ordinary transactions, and timers pass through a migration, an export and an import', async () => {
  const [sink, exported] = [`${bench.home}/executed.jsonl`, `${bench.home}/state.jsonl`]
  const migration = `export const dataVersion = 2
export const migrate = () => [['musig:timer:added', { atMs: 0, deps: ['fired:added'] }]]`
  const withoutHandler = bench.file('second.mjs', `${SOURCE.replace('onTimer', 'unused')}\n${migration}`)
  await withCounters('first', async (cluster) => {
    await cluster.musig('cluster', 'up', '-n', '1', '--machine', machine, '--peers', '1', '--sink', `jsonl:${sink}`)
    const { client } = cluster
    const streamed: ({ ok: boolean } | null)[] = []
    await client.subscribe(({ receipt }) => streamed.push(receipt), { prefixes: ['fired:'] })
    await client.submitJson({ broken: 0, soon: 300, distant: 86_400_000 }, { deps: 'auto' })
    await until('two firings are streamed', () => streamed.length === 2, LIMIT_MS)
    // On a busy machine both timers are due together, and their firings share no key.
    assert.equal(
      streamed.toSorted((a, b) => Number(a?.ok) - Number(b?.ok)),
      [
        { ok: false, reason: 'the state machine failed' },
        { ok: true, result: 'handled soon' },
      ],
    )
    assert.equal((await client.list({ key: 'fired:soon' }))[0]?.json, { 'musig:timer': 'soon' })
    await until('the sink has the firing', () => readFileSync(sink, 'utf8').includes('handled soon'), LIMIT_MS)
    const isReported = async () => /failed at signer 0 and peer 0.*“broken”.*a bug/.test(await warningsOf(cluster))
    await until('the status names the failed timer', isReported, LIMIT_MS, 300)
    assert.match(await metricsOf(cluster), /^musig_timer_failures_total\S* 1$/m)
    assert.match(readFileSync(cluster.path('logs/0.log'), 'utf8'), '"timer":"broken"')
    const greedy = bench.file('greedy.mjs', SOURCE.replace('state.get(key)', 'state.get("total")'))
    assert.match((await cluster.musig('machine', 'upgrade', greedy, '--dry-run')).stderr, '1 pending timer would fail')
    assert.match((await cluster.musig('machine', 'upgrade', withoutHandler)).stderr, '2 pending timers will not fire')
    await cluster.musig('state', 'export', exported)
  })
  await withCounters('second', async (cluster) => {
    const { stderr } = await cluster.musig(
      'cluster',
      'up',
      '-n',
      '1',
      '--machine',
      withoutHandler,
      '--genesis',
      exported,
    )
    assert.match(stderr, '2 pending timers will not fire')
    await until('the timer is overdue', async () => /“added” is overdue/.test(await warningsOf(cluster)), LIMIT_MS, 300)
    assert.match(await metricsOf(cluster), /^musig_timer_overdue_seconds\S* [1-9]/m)
    assert.equal(await keysOf(cluster.client, ''), ['musig:timer:added', 'musig:timer:distant'])
    await cluster.musig('machine', 'upgrade', bench.file('third.mjs', `${SOURCE}\n${migration}`))
    await untilFired(cluster.client, 1)
    assert.equal(await keysOf(cluster.client, ''), ['fired:added', 'musig:timer:distant'])
    await until('no timer is overdue', async () => !/timer/.test(await warningsOf(cluster)), LIMIT_MS, 300)
  })
})

longTest('1,000 timers each take effect once, although one of four signers is killed, and then all', () =>
  withCounters('crashes', async (cluster) => {
    await cluster.musig('cluster', 'up', '-n', '4', '--tolerance', '1/3', '--retention', '1d', '--machine', machine)
    const { client } = cluster
    const groups = Array.from({ length: 20 }, (_, group) => Array.from({ length: 50 }, (_, i) => 50 * group + i))
    await Promise.all(
      groups.map((numbers) =>
        client.submitJson(Object.fromEntries(numbers.map((i) => [i, 3_000 + 60 * i])), {
          deps: numbers.map((i) => `musig:timer:${i}`),
          timeoutMs: LIMIT_MS,
        }),
      ),
    )
    await untilFired(client, 150)
    await cluster.musig('cluster', 'kill', '3')
    await untilFired(client, 400)
    const beforeOutage = (await list(client, 'fired:')).flatMap(({ value }) => value).sort((a, b) => a - b)
    await cluster.musig('cluster', 'kill', '0', '1', '2')
    await cluster.musig('cluster', 'up')
    cluster.reconnect()
    await untilFired(cluster.client, 1000)
    await cluster.awaitOneState([0, 1, 2, 3])
    assert.equal(await keysOf(cluster.client, 'musig:timer:'), [])
    const wrong = (await list(cluster.client, 'fired:')).filter(
      ({ value }) => value.length !== 1 || Number(value[0]) < 0,
    )
    assert.equal(wrong, [])
    const { transactions } = await cluster.client.status()
    console.log(
      `${transactions} transactions; lateness of the ${beforeOutage.length} timers before the outage: median ${beforeOutage[beforeOutage.length >> 1]} ms, most ${beforeOutage.at(-1)} ms`,
    )
  }),
)

test.run()
