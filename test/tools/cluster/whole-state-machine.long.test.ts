// time limit: 600 s
/**
 * A whole-state module in a cluster that prunes: no query or check of a client ends a signer, state
 * sync works, and a transaction that never returns halts the nodes.
 */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'

const MODULE = `
import { createHash } from 'node:crypto'
const textOf = (bytes) => Buffer.from(bytes).toString()
export default class {
  texts = []
  check({ payload }) { if (textOf(payload) === 'exit in check') process.exit(1) }
  apply({ payload }) {
    console.log('applying')
    while (textOf(payload) === 'hang');
    return { ok: true, result: this.texts.push(textOf(payload)) }
  }
  query(path) { return path === 'exit' ? process.exit(2) : this.texts.length }
  digest() { return createHash('sha256').update(this.snapshot()).digest() }
  snapshot() { return Buffer.from(JSON.stringify(this.texts)) }
  restore(snapshot) { this.texts = JSON.parse(textOf(snapshot)) }
}
`

const bench = new LiveCluster()
test.after(() => bench.end())

const submit = (text: string, ...more: string[]) =>
  bench.musig(['tx', 'submit', text, '--deps', 'list', '--json', '--to', '0', ...more])
const resultOf = async (text: string) => JSON.parse((await submit(text)).stdout).receipt?.result
const status = async () => JSON.parse((await bench.musig(['cluster', 'status', '--json'])).stdout) as ClusterStatus
const pids = async () => (await status()).signers.map(({ pid }) => pid)

test('a query or a check that exits fails alone, also after a restart from a snapshot', async () => {
  const file = bench.file('list.mjs', MODULE)
  await bench.good(['cluster', 'up', '-n', '3', '--snapshot-every', '2', '--allow-unsandboxed', '--machine', file])
  for (let count = 1; count <= 6; count++) assert.is(await resultOf('text'), count)
  for (const { url } of (await status()).signers)
    await until(
      'pruning',
      async () =>
        ((await (await fetchWithToken(bench.home, `${url}/api/status`)).json()) as SignerStatusResponse).pruned > 0,
    )
  await bench.good(['cluster', 'restart', '0'])
  assert.is(await resultOf('text'), 7)
  const before = await pids()
  assert.match((await submit('exit in check')).stdout, /"rejected".*the state machine fails on it/s)
  const query = await bench.musig(['query', 'exit', '--json'])
  assert.match(query.stdout, /exited with code 2 \(during query\)/)
  assert.is(await resultOf('text'), 8)
  assert.equal(await pids(), before)
})

test('a new peer reaches the same state by state sync', async () => {
  await bench.good(['cluster', 'up', '--peers', '1'])
  await until('one state everywhere', async () => {
    const { signers, peers } = await status()
    const digests = [...signers, ...peers].map(({ machineDigest }) => machineDigest)
    return digests.length === 4 && new Set(digests).size === 1 && Boolean(digests[0])
  })
})

test('a transaction that never returns halts the nodes, which keep answering', async () => {
  const before = await pids()
  assert.is.not((await submit('hang', '--timeout', '2000')).code, 0)
  assert.equal(
    (await status()).signers.map(({ state }) => state),
    ['ready', 'ready', 'ready'],
  )
  const fatalOf = async () => {
    const { signers, peers } = await status()
    return [...signers, ...peers].map(({ machine }) => machine?.fatal?.[0]?.reason ?? '')
  }
  await until('the halt', async () => (await fatalOf()).every(Boolean), 120_000)
  for (const reason of await fatalOf())
    assert.match(reason, 'did not answer within 10000 ms; last output: applying (during apply of transaction')
  assert.equal(await pids(), before)
})

test.run()
