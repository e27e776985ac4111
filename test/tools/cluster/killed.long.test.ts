// time limit: 600 s
// runs in CI
/** The commands explain and repair a cluster whose processes get SIGSTOP and SIGKILL. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import { openPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { signTransaction, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { Bench, endedWell, jsonOf } from '../../commands/musig.js'
import { until } from '../../until.js'

const bench = new Bench()
let number = 0

async function cluster(...args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.musig(['cluster', ...args, '--json'])
  assert.ok(endedWell(args, outcome), outcome.stderr + outcome.stdout)
  return jsonOf(outcome)
}

/** A library client for one cluster. */
function clientOf(name: string): Client {
  const folder = join(bench.home, 'clusters', name)
  return new Client({
    clusterFile: join(folder, 'cluster.json'),
    token: readFileSync(join(folder, 'token'), 'utf8').trim(),
  })
}

const secret = new Uint8Array(32).fill(7)
let clusterId = ''
let orphan = ''

/** Builds a transaction signed by the client that owns all accounts. */
function transactionOf({ deps, payload }: { deps: string[]; payload: Uint8Array }): Transaction {
  const nonce = utf8(`killed ${++number}`)
  return signTransaction(nodeEd25519, clusterId, secret, {
    deps,
    payload,
    client: null,
    nonce,
    expiry: null,
    signature: null,
  })
}

test.after(async () => {
  await bench.musig(['cluster', 'rm', '--cluster', 'root'])
  bench.remove()
})

test('a root killed between phases: another coordinator finishes, and tx why says so', async () => {
  const status = (await cluster(
    'up',
    '-n',
    '5',
    '--tolerance',
    '1/2',
    '--pack',
    '1',
    '--cluster',
    'root',
  )) as unknown as ClusterStatus
  const client = clientOf('root')
  clusterId = (await client.manifest()).clusterId
  const pid = (signer: number) => status.signers[signer]?.pid ?? 0
  // Without these two ballot 0 can not finish: three votes are no quorum.
  for (const signer of [3, 4]) process.kill(pid(signer), 'SIGSTOP')
  const { txId, batchId } = await client.submit(transactionOf(openPayload('orphan', 5)), { to: 0, wait: 'none' })
  orphan = txId
  let held = batchId
  await until('another signer holds the batch', async () => {
    held ??= (await client.show(txId, { from: 1 })).batchId
    return held !== null && (await client.batch(held, { from: 1 })).ownVote !== null
  })
  const waiting = await bench.musig(['tx', 'why', txId, '--from', '1', '--cluster', 'root', '--json'])
  assert.is(waiting.code, 0, waiting.stderr)
  assert.match(String(jsonOf(waiting)['sentence']), /No quorum: 3 of the 4/)
  process.kill(pid(0), 'SIGKILL')
  for (const signer of [3, 4]) process.kill(pid(signer), 'SIGCONT')
  await until('the orphan is executed', async () => (await client.show(txId, { from: 1 })).status === 'executed')
  const { ballot } = await client.show(txId, { from: 1 })
  assert.ok((ballot ?? 0) > 0, `decided in ballot ${ballot}`)
  const why = await bench.musig(['tx', 'why', txId, '--from', '1', '--cluster', 'root', '--json'])
  assert.match(
    String(jsonOf(why)['sentence']),
    new RegExp(`decided in ballot ${ballot}, coordinated by signer [1-4], because root signer 0 did not finish`),
  )
  client.close()
})

test('cluster up starts the signers again after all were killed at once', async () => {
  const client = clientOf('root')
  const { position, receipt } = await client.show(orphan, { from: 1 })
  const findSigners = async () => ((await cluster('status', '--cluster', 'root')) as unknown as ClusterStatus).signers
  const signers = await findSigners()
  for (const { pid } of signers) if (pid !== null) process.kill(pid, 'SIGKILL')
  await until('all are down', async () => (await findSigners()).every(({ pid }) => pid === null))
  await cluster('up', '--cluster', 'root')
  for (const from of signers.keys()) {
    await until(
      `signer ${from} has executed it`,
      async () => (await client.show(orphan, { from })).status === 'executed',
    )
    const again = await client.show(orphan, { from })
    assert.equal([again.position, again.receipt], [position, receipt])
  }
  client.close()
})

test.run()
