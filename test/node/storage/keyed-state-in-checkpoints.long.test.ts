// time limit: 1200 s
/**
 * Running nodes with a keyed state machine: restarts, rollbacks, lost values, pruning, retention and
 * state sync. The state machine records each call of `apply` in a file, so that the tests see
 * whether a node executes a transaction again.
 */
import { createHash } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import type { NodeSupervisor } from '../../../src/lib/node/process/node-supervisor.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { encodeRecord, recordCodec } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, TOKEN } from '../cluster-fixture.js'
import { peerStatus, type StartedPeer, startLives, startPeer } from '../signers-fixture.js'

const N = 4
const KEYS = 7
const LIMIT_MS = 120_000

class KeyedCluster {
  readonly client: Client
  /** The number of transactions so far. Each adds one to the count of its key. */
  submitted = 0
  readonly #signers = new Map<number, NodeSupervisor>()

  private constructor(
    readonly files: ClusterFiles,
    readonly machineFile: string,
  ) {
    this.client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  }

  static async start(snapshotEvery: number, retentionSeconds?: number): Promise<KeyedCluster> {
    const machineFile = join(mkdtempSync(join(tmpdir(), 'musig-keyed-')), 'machine.mjs')
    const source = `import { appendFileSync } from 'node:fs'
      export function apply({ deps: [key] }, state) {
        appendFileSync(${JSON.stringify(`${machineFile}.calls`)}, '.')
        const count = (state.get(key) ?? 0) + 1
        state.set(key, count)
        return { ok: true, result: count }
      }`
    writeFileSync(machineFile, source)
    const machine = `sha256:${createHash('sha256').update(source).digest('hex')}/keyed`
    const files = await clusterFiles(N, 'keyed', undefined, 0, {
      machine,
      ...(retentionSeconds && { retentionSeconds }),
    })
    files.configs = files.configs.map((config) => ({ ...config, machineFile, snapshotEvery }))
    const cluster = new KeyedCluster(files, machineFile)
    for (let index = 0; index < N; index++) await cluster.up(index)
    await cluster.agree()
    return cluster
  }

  get calls(): number {
    return readFileSync(`${this.machineFile}.calls`).length
  }

  path(index: number, name = ''): string {
    return join(this.files.configs[index]?.store ?? '', name)
  }

  async up(index: number, acceptsLoss = false): Promise<void> {
    this.#signers.set(index, await startLives(this.files, index, acceptsLoss))
  }

  async down(index: number): Promise<void> {
    await this.#signers.get(index)?.end()
  }

  /** Submits transactions together, and retries because links close at each epoch. */
  async submit(count = 1): Promise<void> {
    const transactions = Array.from({ length: count }, () =>
      newTransaction(this.files.manifest, {
        deps: [`k${this.submitted++ % KEYS}`],
        payload: new Uint8Array(),
        expiresIn: 100,
      }),
    )
    await until('the transactions are executed', async () => {
      const results = await this.client.submitAll(transactions, { to: 0 })
      return results.every((result) => !(result instanceof Error) && result.receipt?.ok)
    })
  }

  /** Submits transactions until these signers have pruned all that were executed before. */
  async prune(signers = [0, 1, 2, 3]): Promise<void> {
    const { executed } = await this.client.status({ from: 0 })
    const havePruned = async () => {
      await this.submit()
      const all = await Promise.all(signers.map((from) => this.client.status({ from })))
      return all.every(({ pruned }, i) => pruned > executed + 1 && existsSync(this.path(signers[i] ?? 0, 'base')))
    }
    await until('the signers prune', havePruned, LIMIT_MS, 200)
  }

  /** Waits until all nodes have every transaction and one digest, and checks their values. */
  async agree(...peers: StartedPeer[]): Promise<void> {
    let seen: string[] = []
    const haveOneState = async () => {
      const signers = await Promise.all(this.files.addresses.map((_, from) => this.client.status({ from })))
      const all = [...signers, ...(await Promise.all(peers.map(peerStatus)))]
      seen = all.map(({ health, machineDigest, executed }) => `${health} ${machineDigest} ${executed}`)
      return new Set(seen.map((line) => line.replace(/^level/, 'ready'))).size === 1 && signers[0]?.health === 'ready'
    }
    await until(() => `all nodes agree: ${seen.join(', ')}`, haveOneState, LIMIT_MS, 200)
    for (const url of this.submitted > 0 ? [...this.files.addresses, ...peers.map(({ url }) => url)] : []) {
      const reader = new Client({ addresses: [url], token: TOKEN, verify: false })
      const count = Math.ceil(this.submitted / KEYS)
      await until(`${url} counts ${count}`, async () => (await reader.query('k0')) === count)
      reader.close()
    }
  }

  /** Adds the record with which a stopped signer discards all but its first batches. */
  async rollBack(index: number, stands: number): Promise<void> {
    const { clusterId, signers } = this.files.manifest
    const store = await openStore(this.path(index), {
      clusterId,
      publicKey: signers[index]?.publicKey ?? new Uint8Array(),
    })
    await store.read()
    await store.append([encodeRecord(recordCodec(clusterId), { type: 'forget', stands })])
    await store.close()
  }

  async end(): Promise<void> {
    this.client.close()
    for (const index of this.#signers.keys()) await this.down(index)
    this.files.remove()
    rmSync(join(this.machineFile, '..'), { recursive: true })
  }
}

function clusterSuite(name: string, snapshotEvery: number, retentionSeconds?: number) {
  const test = suite<{ cluster: KeyedCluster }>(name)
  test.before(async (context) => {
    context.cluster = await KeyedCluster.start(snapshotEvery, retentionSeconds)
  })
  test.after(({ cluster }) => cluster.end())
  return test
}

/** Restarts signer 3, and returns how many transactions it has executed again. */
async function restart(cluster: KeyedCluster, whileDown = (): unknown => undefined): Promise<number> {
  await cluster.agree()
  await cluster.down(3)
  const { calls } = cluster
  await whileDown()
  await cluster.up(3)
  await cluster.agree()
  return cluster.calls - calls
}

const archive = clusterSuite('keyed state on archive nodes', 0)

archive('a restart executes nothing again, without a checkpoint and with one', async ({ cluster }) => {
  await cluster.submit(20)
  const copy = () => cpSync(cluster.path(3, 'values'), join(cluster.files.folder, 'stale'), { recursive: true })
  assert.is(await restart(cluster, copy), 0)
  assert.not.ok(existsSync(cluster.path(3, 'checkpoint')))
  await cluster.submit(1020)
  assert.is(await restart(cluster), 0)
  assert.ok(existsSync(cluster.path(3, 'checkpoint')))
  await cluster.submit(5)
  assert.is(await restart(cluster), 0)
})

archive('missing or stale values, or a missing checkpoint, are rebuilt from the records', async ({ cluster }) => {
  const remove = (name: string) => rmSync(cluster.path(3, name), { recursive: true })
  assert.is(await restart(cluster, () => remove('values')), cluster.submitted)
  assert.is(await restart(cluster, () => remove('checkpoint')), cluster.submitted)
  const useStaleCopy = () => {
    remove('values')
    cpSync(join(cluster.files.folder, 'stale'), cluster.path(3, 'values'), { recursive: true })
  }
  assert.is(await restart(cluster, useStaleCopy), cluster.submitted - 20)
})

archive('a peer restarts without executing anything again', async ({ cluster }) => {
  for (const executed of [cluster.submitted, 0]) {
    const { calls, machineFile } = cluster
    const peer = await startPeer(cluster.files, 'peer', { machineFile })
    await cluster.agree(peer).finally(peer.stop)
    assert.is(cluster.calls - calls, executed)
  }
})

const pruning = clusterSuite('keyed state on nodes that prune', 20)

pruning('a restart from the base executes nothing again', async ({ cluster }) => {
  await cluster.prune()
  await cluster.submit(3)
  assert.is(await restart(cluster), 0)
})

pruning('a rollback undoes the writes of the discarded batches, which are then executed again', async ({ cluster }) => {
  const { configs } = cluster.files
  // Signer 3 stops pruning, because a pruned batch cannot be rolled back.
  cluster.files.configs = configs.map((config, index) => (index === 3 ? { ...config, snapshotEvery: 10_000 } : config))
  await restart(cluster)
  const read = () => cluster.client.query('k*', { from: 3 })
  const [before, { executed }] = [await read(), await cluster.client.status({ from: 3 })]
  await cluster.submit(2)
  await cluster.agree()
  const { calls } = cluster
  for (const index of [0, 1, 2, 3]) await cluster.down(index)
  await cluster.rollBack(3, executed)
  cluster.files.configs = configs
  await cluster.up(3)
  const alone = new Client({ addresses: [cluster.files.addresses[3] ?? ''], token: TOKEN, verify: false })
  const after = await alone.query('k*', { fresh: false }).catch(String)
  alone.close()
  for (const index of [0, 1, 2]) await cluster.up(index)
  await cluster.agree()
  assert.equal(after, before)
  assert.is(cluster.calls - calls, 2)
})

pruning(
  'a peer starts from a snapshot, restarts from it, and returns after it has lost its store',
  async ({ cluster }) => {
    for (const losesStore of [false, true, false]) {
      const peer = await startPeer(cluster.files, 'peer', { machineFile: cluster.machineFile, fromSnapshot: true })
      await cluster.agree(peer)
      await cluster.submit(KEYS)
      await cluster.agree(peer).finally(peer.stop)
      if (losesStore) rmSync(join(cluster.files.folder, 'peer'), { recursive: true })
    }
  },
)

pruning('a signer that lost its values fetches them again, and needs no operator', async ({ cluster }) => {
  await cluster.down(3)
  rmSync(cluster.path(3, 'values'), { recursive: true })
  await cluster.up(3)
  await cluster.agree()
  // A signer that has served a snapshot keeps the batches after it for some minutes.
  await cluster.prune([3])
  assert.is(await restart(cluster), 0)
})

const retention = clusterSuite('keyed state under retention', 0, 10)

retention('a restart across epochs executes nothing again, and pruning goes on', async ({ cluster }) => {
  for (let round = 0; round < 2; round++) {
    await cluster.prune()
    assert.is(await restart(cluster), 0)
  }
})

for (const test of [archive, pruning, retention]) test.run()
