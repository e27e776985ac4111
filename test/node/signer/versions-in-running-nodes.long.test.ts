// time limit: 600 s
/**
 * Signers and peers across upgrades and a repair: with checkpoints, pruning, missing files and
 * state sync. The cluster has three signers, so every batch needs the vote of each.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { installMachineFile } from '../../../src/lib/node/execution/machine-files.js'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { loadConfig } from '../../../src/lib/node/signer/signer-config.js'
import type { NodeStatus } from '../../../src/lib/protocol/contract/status.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { until } from '../../until.js'
import { clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import type { Version } from '../execution/versions/history.js'
import { sourceOf } from '../execution/versions/real-disk.js'
import { peerStatus, type StartedPeer, startLives, startPeer } from '../signers-fixture.js'

const crypto = loadCrypto()
const SIGNERS = [0, 1, 2]
const LIMIT_MS = 120_000

async function startCluster(settings: Partial<Manifest>) {
  const made = await clusterFiles(3, 'versions', undefined, 0, settings)
  // Without retention, signer 0 prunes, and the others write fast-restart checkpoints.
  const files = {
    ...made,
    configs: made.configs.map((config, i) =>
      i > 0 || settings.retentionSeconds ? config : { ...config, snapshotEvery: 2 },
    ),
  }
  const stores = files.configs.map(({ store }) => store)
  const loaded = await Promise.all(files.configs.map((one) => loadConfig(one, crypto, new ManifestCache(crypto))))
  const signers = await Promise.all(SIGNERS.map((index) => startLives(files, index)))
  const peers: StartedPeer[] = []
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const status = (from: number) => client.status({ from })
  const when = (what: string, nodes: number[], holds: (status: Awaited<ReturnType<Client['status']>>) => unknown) => {
    let seen: unknown
    const check = async () => {
      const all = await Promise.all(nodes.map(status))
      seen = all.map(({ health, epoch, executed, pruned, machine }) => ({ health, epoch, executed, pruned, machine }))
      return all.every(holds)
    }
    return until(() => `${what}: ${JSON.stringify(seen)}`, check, LIMIT_MS, 200)
  }
  /** Retries, because the links close at each epoch. */
  const submit = async (transaction: Transaction, wait: 'executed' | 'none' = 'executed') => {
    let result: Awaited<ReturnType<Client['submit']>> | undefined
    const attempt = async () => {
      result = await client.submit(transaction, { to: 0, wait })
      return true
    }
    await until('a transaction is accepted', attempt, LIMIT_MS, 500)
    return result?.receipt
  }
  await when('the signers are ready', SIGNERS, ({ health }) => health === 'ready')
  return {
    ...{ files, stores, client, status, when, submit },
    on(key: string, needs = 0) {
      const payload = utf8(JSON.stringify({ amount: 1, needs }))
      return newTransaction(files.manifest, { deps: [key], payload, expiresIn: 55 })
    },
    write(version: Version) {
      const [source, file] = [sourceOf(version), join(files.folder, `version-${version.number}.mjs`)]
      writeFileSync(file, source)
      const digest = `sha256:${toHex(sha256(utf8(source)))}`
      const install = async (...folders: string[]) => {
        for (const folder of folders) await installMachineFile(folder, file)
      }
      return { digest, machine: `${digest}/${version.isKeyed ? 'keyed' : '3'}`, install }
    },
    /** Orders a step. A renewal may come first, so this repeats the step until it is in force. */
    order: (step: ReconfigurationStep & { machine: string }) =>
      until(
        `the ${step.type} is ordered`,
        async () => {
          const manifest = await client.manifest({ from: 0 })
          if (manifest.machine === step.machine) return true
          const approvals = new Map(
            loaded.map(({ key }, i) => [i, approve(crypto.bls, manifest, step, key.secretKey, 2)]),
          )
          const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16), 2)
          await client.submit(transaction as Transaction, { to: 0 })
          return false
        },
        LIMIT_MS,
        500,
      ),
    async restart(index: number, meanwhile = () => {}) {
      await signers[index]?.end()
      meanwhile()
      signers[index] = await startLives(files, index)
    },
    async addPeer(name: string, fromSnapshot: boolean) {
      peers.push(await startPeer(files, name, { fromSnapshot }))
      return peers.at(-1) as StartedPeer
    },
    /** Waits until these peers and all signers run this file, and have one state. */
    agree(digest: string, ...others: StartedPeer[]) {
      let seen: string[] = []
      const check = async () => {
        const all: NodeStatus[] = await Promise.all([...SIGNERS.map(status), ...others.map(peerStatus)])
        seen = all.map(({ machine, machineDigest }) => `${machine.name} ${machine.lag} ${machineDigest}`)
        return new Set(seen).size === 1 && seen[0]?.startsWith(`${digest} 0 `) === true
      }
      return until(() => `the nodes agree: ${seen.join('\n')}`, check, LIMIT_MS, 200)
    },
    async stop() {
      client.close()
      await Promise.all([...peers.map((peer) => peer.stop()), ...signers.map((signer) => signer.end())])
      files.remove()
    },
  }
}

async function goThroughVersions(cluster: Awaited<ReturnType<typeof startCluster>>): Promise<void> {
  const { files, stores, client, status, when, submit, on, write, order, agree } = cluster
  const hasRetention = files.manifest.retentionSeconds !== undefined
  const isKeyed = files.manifest.machine === 'documents/5'
  const [first, fixed, last] = [1, 2, 3].map((number) =>
    write({ number, fixes: number - 1, isKeyed: isKeyed || number === 3, migration: isKeyed ? 'entries' : undefined }),
  ) as [ReturnType<typeof write>, ReturnType<typeof write>, ReturnType<typeof write>]
  if (!hasRetention) await submit(putDocument(files.manifest, 'old', 1))

  // Signer 2 still runs `documents`, whose `check` rejects the transaction, but it must vote.
  await first.install(...stores.slice(0, 2))
  await order({ type: 'upgrade', machine: first.machine })
  await when('signer 2 lacks the file', [2], ({ machine }) => machine.blocked?.includes(first.digest))
  assert.equal(await submit(on('a')), { ok: true, result: [1, 1001] })
  const { machine } = await status(2)
  assert.equal([machine.name, machine.pendingSteps, machine.fatal], ['documents', 1, []])
  await first.install(...stores)
  await agree(first.digest)

  const fatal = on('a', 1)
  const txId = transactionId(files.manifest.clusterId, fatal)
  await submit(fatal, 'none')
  await when('all signers halt', SIGNERS, ({ machine }) => machine.fatal?.[0]?.txId === txId)
  await cluster.restart(1)
  // Only one renewal follows the fatal batch, and it may have been ordered during the restart.
  if (hasRetention) await when('a renewal waits behind the fatal batch', [0], ({ machine }) => machine.lag === 2)
  await fixed.install(...stores)
  await order({ type: 'repair', machine: fixed.machine, transactions: [txId] })
  await agree(fixed.digest)
  assert.is(JSON.stringify(await client.query('a', { from: 1 })), '{"value":33032}')

  await last.install(...stores)
  await order({ type: 'upgrade', machine: last.machine })
  await agree(last.digest)
  const { executed } = await status(0)
  const isPruned = async () => {
    await submit(on('b'))
    return (await status(0)).pruned >= executed
  }
  await until('signer 0 prunes past the upgrade', isPruned, LIMIT_MS, 1000)
  await agree(last.digest)

  // A node that starts from a checkpoint or a snapshot needs only the version of that state.
  const machines = join(stores[0] ?? '', 'machines')
  await cluster.restart(0, () => {
    for (const { digest } of [first, fixed]) rmSync(join(machines, `${digest.slice('sha256:'.length)}.mjs`))
  })
  await cluster.restart(2)
  const synced = await cluster.addPeer('synced', true)
  await new Promise((resolve) => setTimeout(resolve, 3000))
  assert.is((await peerStatus(synced)).executed, 0, 'state sync waits for the file')
  await last.install(join(files.folder, 'synced'))
  await agree(last.digest, synced)
  if (hasRetention) return

  for (const version of [first, fixed, last]) await version.install(join(files.folder, 'replaying'))
  await agree(last.digest, await cluster.addPeer('replaying', false))
}

for (const settings of [{ machine: 'documents/4' }, { machine: 'documents/5', retentionSeconds: 6 }])
  test(`all nodes reach one state across versions, from ${JSON.stringify(settings)}`, async () => {
    const cluster = await startCluster(settings)
    try {
      await goThroughVersions(cluster)
    } finally {
      await cluster.stop()
    }
  })

test.run()
