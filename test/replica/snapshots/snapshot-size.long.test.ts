// runs in CI
/** A node that starts from a snapshot does not receive the expired transactions of the period. */
import { createHash } from 'node:crypto'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../../src/index.js'
import { Client } from '../../../src/lib/client/client.js'
import { transactionId } from '../../../src/lib/core/model/transaction.js'
import { clusterFiles, TOKEN } from '../../node/cluster-fixture.js'
import { peerStatus, type StartedPeer, startPeer, startSigner } from '../../node/signers-fixture.js'
import { until } from '../../until.js'

const SOURCE = `export function apply({ deps: [key] }, state, { txId }) {
  state.set(key, txId)
  return { ok: true, result: txId.repeat(128) }
}`
const MACHINE = `sha256:${createHash('sha256').update(SOURCE).digest('hex')}/keyed`
const LIFETIME_SECONDS = 8

test('8 MB of expired receipts stay at the signers, and out of the snapshot', async () => {
  const files = await clusterFiles(3, 'size', undefined, 50, {
    machine: MACHINE,
    retentionSeconds: 86_400,
    timeBoundMs: 10_000,
  })
  const machineFile = join(files.folder, 'machine.mjs')
  writeFileSync(machineFile, SOURCE)
  files.configs = files.configs.map((config) => ({ ...config, machineFile }))
  const client = new Client({ addresses: files.addresses, token: TOKEN })
  const signers = await Promise.all(files.configs.map((_, index) => startSigner(files, index)))
  const write = async (length: number, expiresIn: number) => {
    const all = Array.from({ length }, () =>
      newTransaction(files.manifest, { deps: ['k'], payload: new Uint8Array(), expiresIn }),
    )
    await client.submitAll(all, { to: 0, timeoutMs: 60_000 })
    return all.map((transaction) => transactionId(files.manifest.clusterId, transaction))
  }
  let peer: StartedPeer | undefined
  try {
    await until('ready', async () => (await client.status({ from: 0 })).health === 'ready', 60_000)
    const [unexpired = ''] = await write(1, 3600)
    const [expired = ''] = await write(1, LIFETIME_SECONDS)
    for (let i = 0; i < 10; i++) await write(100, LIFETIME_SECONDS)
    const end = Date.now() + 1000 * (LIFETIME_SECONDS + 7)
    await until('the transactions have expired', () => Date.now() > end, 60_000)
    await write(1, 3600)

    peer = await startPeer(files, 'peer', { machineFile, fromSnapshot: true })
    const { url } = peer
    await until('level', async () => (await peerStatus({ url }).catch(() => undefined))?.health === 'level', 90_000)
    const [own, signer] = [await peerStatus(peer), await client.status({ from: 0 })]
    assert.equal([own.machineDigest, own.transactions, signer.epoch], [signer.machineDigest, signer.transactions, 2])
    const history = readdirSync(join(files.folder, 'peer')).find((name) => name.startsWith('outlines')) ?? 'missing'
    assert.ok(statSync(join(files.folder, 'peer', history)).size < 32_000)
    const reader = new Client({ addresses: [url] })
    assert.ok((await reader.show(unexpired).finally(() => reader.close())).receipt?.ok)
    assert.ok((await client.show(expired, { from: 0 })).receipt?.ok)
  } finally {
    client.close()
    await peer?.stop()
    for (const signer of signers) await signer.stop()
    files.remove()
  }
})

test.run()
