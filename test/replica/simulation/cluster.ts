/**
 * Five signers and three peers as real replicas in virtual time, with the keyed document store and
 * retention. It checks agreement on every commit, and the freshness of every read.
 */
import { createHash } from 'node:crypto'
import * as assert from 'uvu/assert'
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { type Manifest, makeManifest, signerEntry } from '../../../src/lib/core/model/manifest.js'
import { approve, makeReconfigurationTransaction, signerIndexOf } from '../../../src/lib/core/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../../src/lib/core/model/transaction.js'
import { putPayload } from '../../../src/lib/machines/json-document-store.js'
import { following } from '../../../src/lib/replica/following.js'
import type { Replica } from '../../../src/lib/replica/replica.js'
import { type Voting, voting } from '../../../src/lib/replica/voting/voting.js'
import { getSigners, type SecretKeys } from '../../../src/lib/simulator/signer-keys.js'
import { FIRST_STORE_FILE } from '../../../src/lib/storage/first-store.js'
import { mkdirSync, writeFileSync } from '../../../src/lib/system/disk.js'
import { FAKE } from '../../core/small-cluster.js'
import { Host, type World } from './host.js'
import { VirtualNetwork } from './virtual-network.js'
import { VirtualTime } from './virtual-time.js'

const N = 5
const LIFETIME_SECONDS = 55
const RETRY_MS = 1_000
const READ_LIMIT_MS = 5_000
const POLL_MS = 100

export class Cluster implements World {
  readonly time = new VirtualTime()
  readonly random: SeededRandom
  readonly network: VirtualNetwork
  readonly manifest: Manifest
  readonly signers: Host<Voting>[]
  /** A signer that is not in the genesis manifest. */
  readonly spare: Host<Voting>
  readonly peers: [plain: Host, confirming: Host, fromSnapshot: Host]
  readonly counts = { transactions: 0, reads: 0, epochs: 0, starts: 0, stateSyncs: 0 }
  readonly lines: string[] = []
  /** For each document, the number of writes that some node has executed. */
  readonly versions = new Map<string, number>()
  /** Rejects at the first failure of a replica or of a check. */
  readonly failure: Promise<never>
  fail: (error: unknown) => void = () => {}
  readonly #keys: SecretKeys[]
  /** What the first node reported for each position in a key's log, and for each transaction. */
  readonly #agreed = new Map<string, string>()
  readonly #unexecuted = new Map<Id, string>()
  readonly #trace = createHash('sha256')

  constructor(seed: number | string) {
    const random = new SeededRandom(`replicas/${seed}`)
    const { manifest, keys } = getSigners(FAKE, {
      ...{ n: N, spare: 1, tolerance: '1/2', regions: [], timing: {}, timeBoundMs: 10_000, priority: 'epoch' },
      deltaMs: random.pick([0, 100, 100]),
      fanout: random.pick([2, 4]),
      retentionSeconds: random.pick([2, 3, 5]),
    })
    this.random = random
    this.#keys = keys
    this.manifest = makeManifest({ ...manifest, machine: 'documents/6' })
    this.network = new VirtualNetwork(this.time, random, random.pick([1, 10, 30]), (frame) =>
      this.#trace.update(`${this.time.now}`).update(frame),
    )
    this.signers = manifest.signers.map((_, index) => this.#newSigner(index))
    this.spare = this.#newSigner(N)
    this.peers = [
      this.#newPeer('plain', 0, false),
      this.#newPeer('confirming', 3, false),
      this.#newPeer('late', 0, true),
    ]
    this.failure = new Promise((_, reject) => {
      this.fail = reject
    })
  }

  get hosts(): Host[] {
    return [...this.signers, this.spare, ...this.peers]
  }

  /** A digest of every frame and every commit so far, with their times. */
  get trace(): string {
    return this.#trace.copy().digest('hex')
  }

  #keyOf(index: number) {
    const { bls, link } = this.#keys[index] as SecretKeys
    return { publicKey: FAKE.bls.publicKey(bls), secretKey: bls, linkSecretKey: link }
  }

  #newSigner(index: number): Host<Voting> {
    const own = { key: this.#keyOf(index), self: index < N ? index : -1, acceptLostHistory: false }
    return new Host(`signer ${index}`, this, (config) => {
      mkdirSync(config.store)
      writeFileSync(`${config.store}/${FIRST_STORE_FILE}`, '')
      return voting({
        config: { ...config, ...own, history: `${config.store}.history`, batchSize: 100, snapshotEvery: 0 },
      })
    })
  }

  #newPeer(name: string, confirm: number, fromSnapshot: boolean): Host {
    const options = { publicKey: this.random.bytes(32), confirm, fromSnapshot, firstSource: this.random.upTo(N - 1) }
    return new Host(`${name} peer`, this, () => following(options))
  }

  log({ name }: Pick<Host, 'name'>, line: string): void {
    this.lines.push(`${Math.round(this.time.now)} ${name}: ${line}`)
    if (line.includes('starting from a snapshot that')) this.counts.stateSyncs++
  }

  onOpened(host: Host, replica: Replica): void {
    const { executor, role } = replica
    this.counts.starts++
    this.log(host, `opened with ${executor.executedBatches} batches and ${replica.replayedRecords} records`)
    assert.not(role.hasLostRecords, `${host.name} has lost records`)
    executor.queue.onCommit(({ batch, heights }, outcomes) => {
      if (host.replica !== replica) return
      this.#trace.update(`${this.time.now} ${host.name} ${batch.id}`)
      this.counts.epochs = Math.max(this.counts.epochs, batch.epoch)
      for (const [key, height] of heights) this.#agree(`the batch at height ${height} of ${key}`, batch.id)
      for (const { index, receipt } of outcomes) this.#onExecuted(batch.txIds[index ?? 0] as Id, receipt)
    })
  }

  #onExecuted(txId: Id, receipt: { ok: boolean }): void {
    this.#agree(`the receipt of ${txId}`, JSON.stringify(receipt))
    const name = this.#unexecuted.get(txId)
    this.#unexecuted.delete(txId)
    if (name === undefined || !receipt.ok) return
    this.versions.set(name, (this.versions.get(name) ?? 0) + 1)
    this.counts.transactions++
  }

  #agree(subject: string, found: string): void {
    const first = getOrAdd(this.#agreed, subject, () => found)
    assert.is(found, first, `${subject} is ${found}, but was ${first} on another node`)
  }

  /** Resolves with whether a condition became true within `limitMs`. */
  async within(limitMs: number, holds: () => boolean): Promise<boolean> {
    for (const end = this.time.now + limitMs; !holds() && this.time.now < end; ) await this.time.sleep(POLL_MS)
    return holds()
  }

  /** Submits a write to one signer after another. Resolves with false if it expires. */
  async write(name: string): Promise<boolean> {
    const expiry = Math.floor(this.time.newClock().wallMs() / 1000) + LIFETIME_SECONDS
    const transaction = {
      ...putPayload(name, expiry),
      client: null,
      nonce: this.random.bytes(16),
      expiry,
      signature: null,
    }
    const txId = transactionId(this.manifest.clusterId, transaction)
    this.#unexecuted.set(txId, name)
    for (let leftMs = 1000 * LIFETIME_SECONDS; leftMs > 0; leftMs -= RETRY_MS) {
      this.#submit(transaction)
      if (await this.within(RETRY_MS, () => !this.#unexecuted.has(txId))) return true
    }
    return false
  }

  #submit(transaction: Transaction): void {
    const { replica } = this.random.pick([...this.signers, this.spare])
    if (replica && !replica.role.passiveState) replica.role.submit([transaction]).catch(() => {})
  }

  /** Reads the version of a document after a read barrier. Undefined if the host cannot. */
  async read(host: Host, name: string): Promise<number | undefined> {
    const [{ replica }, least] = [host, this.versions.get(name) ?? 0]
    if (!replica || !(await replica.readBarrier(putPayload(name, 0).deps, READ_LIMIT_MS))) return undefined
    const found = await replica.executor.runtime.query(`doc:${name}`).catch((error: unknown) => {
      if (replica.state !== 'stopped') throw error
    })
    if (host.replica !== replica || replica.state === 'stopped') return undefined
    const version = (found as { version: number } | undefined)?.version ?? 0
    assert.ok(version >= least, `${host.name} read version ${version} of ${name} after version ${least}`)
    this.counts.reads++
    return version
  }

  /** Has a quorum approve that the spare signer replaces another. Resolves with whether it did. */
  async replace(index: number, limitMs: number): Promise<boolean> {
    const { publicKey, secretKey, linkSecretKey } = this.#keyOf(N)
    const signer = signerEntry(FAKE, secretKey, linkSecretKey, 'spare')
    const step = { type: 'replace' as const, publicKey: this.#keyOf(index).publicKey, signer }
    for (let leftMs = limitMs; leftMs > 0; leftMs -= RETRY_MS) {
      const manifests = this.signers.flatMap(({ replica }) => replica?.journal.manifest ?? [])
      const [manifest = this.manifest] = manifests.sort((a, b) => b.epoch - a.epoch)
      if (signerIndexOf(manifest, publicKey) >= 0) return true
      const approvers = [...this.signers.keys()].filter((other) => other !== index)
      const approvals = new Map(
        approvers.map((i) => [i, approve(FAKE.bls, manifest, step, this.#keyOf(i).secretKey, 2)]),
      )
      this.#submit(
        makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16), 2) as Transaction,
      )
      await this.time.sleep(RETRY_MS)
    }
    return false
  }
}
