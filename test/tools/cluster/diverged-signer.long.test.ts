// time limit: 300 s
/**
 * A keyed state machine that is nondeterministic at a signer and a peer, in real processes: both
 * find out by themselves, stop serving results, and recover as the manual says.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeStatus } from '../../../src/lib/protocol/contract/status.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { get, type ProvedResult, subscribe } from '../../node/replica/results/proof-fixture.js'
import { until } from '../../until.js'
import { fetchWithToken, tokenHeader } from './fetch-with-token.js'

const bench = new LiveCluster()
test.after(() => bench.end())

/** A counter. While the file `cause` lists a node's process, that node computes differently. */
const machine = (cause: string) => `
import { readFileSync } from 'node:fs'
export function apply({ deps: [key], payload }, state) {
  const text = readFileSync(${JSON.stringify(cause)}, 'utf8').split(' ').includes(String(process.ppid)) && Buffer.from(payload).toString()
  const count = (state.get(key) ?? 0) + 1
  state.set(key, text === 'value' ? -count : count)
  return { ok: true, result: text === 'receipt' ? -count : count }
}
`

async function submit(text: string, ...more: string[]): Promise<{ txId: string; receipt: unknown }> {
  return JSON.parse((await bench.musig(['tx', 'submit', text, '--deps', 'counter', '--json', ...more])).stdout)
}

async function clusterStatus(): Promise<ClusterStatus> {
  return JSON.parse((await bench.musig(['cluster', 'status', '--json'])).stdout)
}

async function statusAt(url: string): Promise<NodeStatus & { health: string }> {
  return (await (await fetchWithToken(bench.home, `${url}/api/status?brief`)).json()) as NodeStatus & { health: string }
}

test('a node names the first differing transaction, serves no results, and can be recovered', async () => {
  const [cause, sink] = [bench.file('cause', ''), join(bench.folder, 'sink.jsonl')]
  const file = bench.file('machine.mjs', machine(cause))
  await bench.good([
    'cluster',
    'up',
    '-n',
    '4',
    '--tolerance',
    '1/2',
    '--peers',
    '1',
    '--allow-unsandboxed',
    '--machine',
    file,
    '--sink',
    `jsonl:${sink}`,
  ])
  const { signers, peers } = await clusterStatus()
  const [signer = '', peer = ''] = [signers[0]?.url, peers[0]?.url]
  const folder = join(bench.home, 'clusters', 'default')

  for (const [round, what] of ['receipt', 'value'].entries()) {
    writeFileSync(cause, `${(await statusAt(signer)).pid} ${(await statusAt(peer)).pid}`)
    const fine = await submit('fine', '--to', '1')
    await until('the sink works', () => readFileSync(sink, 'utf8').includes(fine.txId))
    const { txId } = await submit(what, '--to', '1')
    for (const url of [signer, peer]) {
      await until('the transaction is named', async () => (await statusAt(url)).machine.divergence?.txId === txId)
      assert.is((await statusAt(url)).machine.divergence?.key, what === 'value' ? 'counter' : null)
      assert.match(await (await fetch(`${url}/metrics`)).text(), /musig_diverged\{.*\} 1/)
    }
    const logged = await bench.musig(['cluster', 'logs', '0'])
    assert.match(logged.stdout, new RegExp(`diverged: .*transaction ${txId}`))
    const { stdout, code } = await bench.musig(['cluster', 'status'])
    assert.is(code, 1)
    assert.match(stdout, /^Diverged: /)
    assert.match(stdout, new RegExp(`DIVERGED at signer 0 and peer 0: the ${what} of .*transaction ${txId}`))

    await bench.good(['cluster', 'restart', '0'])
    await until('the signer is still diverged', async () => (await statusAt(signer)).health === 'diverged')
    for (const path of ['healthz', `api/transactions/${txId}`, 'api/query?path=counter', 'api/values?key=counter'])
      for (const url of [signer, peer])
        assert.is((await fetchWithToken(bench.home, `${url}/${path}`)).status, 503, path)
    await assertRefusesSubscribers(signer)
    assert.is(
      (await fetch(`${signer}/api/transactions`, { method: 'POST', headers: tokenHeader(bench.home) })).status,
      503,
    )
    // The command moves on to another signer, whose batch needs the vote of the diverged one.
    const later = await submit('fine', '--to', '0')
    assert.equal(later.receipt, { ok: true, result: 3 * round + 3 })
    await until('the peer has executed it', async () => (await statusAt(peer)).transactions === 3 * round + 3)
    assert.is((await statusAt(peer)).sinks[0]?.state, 'stopped')
    assert.not.match(readFileSync(sink, 'utf8'), later.txId)

    await bench.good(['cluster', 'kill', '0', 'peer:0'])
    for (const store of [join(folder, 'signers', '0', 'store'), join(folder, 'peers', '0')])
      for (const name of ['values', 'diverged.json']) rmSync(join(store, name), { recursive: true })
    await bench.good(['cluster', 'restart', '0', 'peer:0'])
    await until('all nodes agree', async () => (await bench.musig(['cluster', 'status'])).code === 0)
    const shown = await get<ProvedResult>(signer, `/api/transactions/${txId}?prove`, tokenHeader(bench.home))
    assert.equal(shown.receipt, { ok: true, result: 3 * round + 2 })
    assert.ok(shown.proof)
    await until('the sink goes on', () => readFileSync(sink, 'utf8').includes(later.txId))
  }
})

async function assertRefusesSubscribers(url: string): Promise<void> {
  const outcome = await subscribe(url, '', tokenHeader(bench.home)).then(({ socket }) => socket.terminate(), String)
  assert.match(outcome ?? 'it subscribed', '503')
}

test.run()
