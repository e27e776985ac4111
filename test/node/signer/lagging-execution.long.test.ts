/** Signers and a peer whose runtimes lag or halt, as their clients and operators see them. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import type { Task } from '../../../src/lib/node/execution/machine-runtime.js'
import { Append } from '../../../src/lib/protocol/machines/append-log.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { LaggingRuntime, type Verdict } from '../execution/lagging-runtime.js'
import { loaded } from '../execution/loaded-machine.js'
import { peerStatus, startPeer, startSigner } from '../signers-fixture.js'

const errorOf = (promise: Promise<unknown>) =>
  promise.then(
    () => assert.unreachable('the call succeeded'),
    (error: unknown) => error,
  ) as Promise<MusigError>

/** Runs `body` with three signers and a peer, whose tasks on the key `a` follow `setVerdict`. */
async function withCluster(body: (cluster: Awaited<ReturnType<typeof startCluster>>) => Promise<void>) {
  const cluster = await startCluster()
  try {
    await body(cluster)
  } finally {
    await cluster.stop()
  }
}

async function startCluster() {
  const files = await clusterFiles(3, 'lagging', undefined, 0, { machine: 'append' })
  const runtimes: LaggingRuntime[] = []
  const verdicts: Verdict[] = ['wait', 'wait', 'wait', 'wait']
  const runtimeOf = (node: number) => async () => {
    const verdictOf = ({ transaction }: Task) => (transaction.deps.includes('a') ? (verdicts[node] ?? 'run') : 'run')
    runtimes[node] = new LaggingRuntime(loaded(new Append()), () => new Append(), verdictOf)
    return runtimes[node]
  }
  const start = (index: number) => startSigner({ ...files, openRuntime: runtimeOf(index) }, index)
  const signers = await Promise.all([0, 1, 2].map(start))
  const peer = await startPeer({ ...files, openRuntime: runtimeOf(3) }, 'peer')
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const healthIs = (index: number, health: string) =>
    until(`signer ${index} is ${health}`, async () => (await client.status({ from: index })).health === health)
  for (const index of [0, 1, 2]) await healthIs(index, 'ready')
  return {
    ...{ files, client, peer, runtimes, healthIs },
    on(key: string) {
      const transaction = newTransaction(files.manifest, { deps: [key], payload: utf8('x') })
      return { transaction, txId: transactionId(files.manifest.clusterId, transaction) }
    },
    setVerdict(verdict: Verdict, nodes = [0, 1, 2, 3]) {
      for (const node of nodes) {
        verdicts[node] = verdict
        runtimes[node]?.proceed()
      }
    },
    async restart(index: number) {
      await signers[index]?.stop()
      signers[index] = await start(index)
    },
    async stop() {
      client.close()
      await Promise.all([peer, ...signers].map((node) => node.stop()))
      files.remove()
    },
  }
}

test('a slow transaction delays neither the receipts nor the reads of other keys', () =>
  withCluster(async ({ client, on, setVerdict, runtimes }) => {
    const [slow, quick] = [on('a'), on('b')]
    const slowResult = client.submit(slow.transaction, { to: 0, timeoutMs: 60_000 })
    slowResult.catch(() => {})
    await until('the slow transaction starts', () => runtimes[0]?.started.length === 1)
    const { receipt } = await client.submit(quick.transaction, { to: 0 })
    assert.is(receipt?.ok, true)
    assert.is((await client.show(slow.txId, { from: 0 })).status, 'committed')
    assert.is((await client.show(quick.txId.slice(0, 12), { from: 0 })).status, 'executed')
    for (const options of [{ from: 1 }, { from: 2, fresh: true }]) assert.ok(await client.query('log:b', options))
    assert.is((await client.status({ from: 0 })).executed, 0)

    const slowRead = client.query('log:a', { from: 1 })
    slowRead.catch(() => {})
    setVerdict('run')
    assert.equal([(await slowResult).receipt?.ok, await slowRead], [true, await client.query('log:a', { from: 0 })])
    assert.ok(await slowRead)

    for (const runtime of runtimes) runtime.rejects = () => 'it is malformed'
    const invalid = await errorOf(client.submit(on('c').transaction))
    assert.equal([invalid.code, invalid.message], ['REJECTED', 'the transaction was rejected: it is malformed'])
    assert.equal((await client.submit(quick.transaction)).receipt, receipt, 'an executed transaction keeps its receipt')
  }))

test('after a fatal transaction, nodes stay up, refuse writes and name the transaction', () =>
  withCluster(async ({ files, client, peer, on, setVerdict, healthIs, restart }) => {
    const [fatal, dependent] = [on('a'), on('a')]
    const errors = [fatal, dependent].map(({ transaction }) =>
      errorOf(client.submit(transaction, { to: 0, timeoutMs: 60_000 })),
    )
    await client.submit(on('b').transaction, { to: 0 })
    setVerdict('fatal')
    const advice = new RegExp(`fatal transaction ${fatal.txId} \\(the worker exited\\).*musig machine repair FILE`)
    for (const { code, definite, message } of await Promise.all(errors)) {
      assert.equal([code, definite], ['MACHINE_FAILED', false])
      assert.match(message, advice)
    }
    await restart(1)
    for (const index of [0, 1, 2]) await healthIs(index, 'halted')
    const refused = await errorOf(client.submit(on('b').transaction))
    assert.equal([refused.code, refused.definite], ['MACHINE_FAILED', true])
    assert.match(refused.message, advice)

    const listed = [{ txId: fatal.txId, reason: 'the worker exited' }]
    const { machine, nonVoting } = await client.status({ from: 1 })
    assert.equal([machine.fatal, nonVoting], [listed, []])
    await until('the peer halts', async () => (await peerStatus(peer)).health === 'halted')
    assert.equal((await peerStatus(peer)).machine.fatal, listed)
    for (const url of [files.addresses[0], peer.url]) {
      assert.is((await fetch(`${url}/healthz`)).status, 503)
      assert.match(await (await fetch(`${url}/metrics`)).text(), /musig_machine_halted\{self="[^"]+"\} 1/)
    }
    assert.ok(await client.query('log:b', { from: 1, fresh: true }), 'other keys stay readable')

    // Only signer 2 resumes. Its quorum consists of halted signers, and the client finds it.
    setVerdict('run', [2])
    await healthIs(2, 'ready')
    assert.is((await client.submit(on('a').transaction)).receipt?.ok, true)
    setVerdict('run')
    await healthIs(0, 'ready')
    assert.is((await client.wait(dependent.txId, { from: 0 })).receipt?.ok, true)
  }))

test.run()
