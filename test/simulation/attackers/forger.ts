/**
 * Builds what the Byzantine signers of an epoch can sign together. They see every statement that
 * an honest signer records, but get no other signature of it.
 */

import { jointSignature, mergeMultiSignatures, singleSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { present } from '../../../src/lib/base/errors.js'
import { type Attacker, signedVote } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import { timestampAt } from '../../../src/lib/protocol/model/batch-time.js'
import type { Certificate, Order } from '../../../src/lib/protocol/model/certificate.js'
import type { Lock } from '../../../src/lib/protocol/model/lock.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { latestExpiry } from '../../../src/lib/protocol/model/retention.js'
import {
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch, type Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { type VoteSet, voteSetOf } from '../../../src/lib/protocol/model/vote-set.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { type Cluster, honestHosts, type Observer } from '../core/cluster.js'
import type { Dice } from '../dice.js'

export class Forger implements Observer {
  readonly liars: number[]
  readonly honest: number[]
  readonly #views = new Map<Id, Map<number, ArrivalView>>()
  /** The honest signers of each statement other than a vote, by its digest. */
  readonly #signers = new Map<Id, Set<number>>()

  constructor(
    readonly cluster: Cluster,
    readonly manifest: Manifest,
    readonly dice: Dice,
  ) {
    this.liars = cluster.hostsOf(manifest).filter((host) => cluster.byzantine.has(host))
    this.honest = honestHosts(cluster, manifest)
  }

  onDurable(host: number, record: DurableRecord): void {
    if (!this.honest.includes(host)) return
    if (record.type === 'vote') this.viewsOf(record.batchId).set(host, record.view)
    if (record.type === 'accept') this.onSigned(host, this.#digestOf(record.order))
    if (record.type === 'endorse') this.onSigned(host, this.#digestOf(record.order, 'endorse'))
    if (record.type === 'accept-lock') this.onSigned(host, this.#digestOf({ batchId: record.batchId, ...record.lock }))
  }

  onSigned(host: number, digest: Uint8Array): void {
    getOrAdd(this.#signers, toHex(digest), () => new Set()).add(host)
  }

  viewsOf(batchId: Id): Map<number, ArrivalView> {
    return getOrAdd(this.#views, batchId, () => new Map())
  }

  keysOf(host: number): Attacker {
    return this.cluster.keysOf(host, this.manifest)
  }

  hostOf(signer: number): number {
    return present(this.cluster.hostsOf(this.manifest)[signer], 'the host of a signer')
  }

  send(message: Message, receivers: readonly number[], from = this.dice.pick(this.liars)): void {
    for (const to of receivers) this.cluster.inject(from, to, message)
  }

  supply(batch: Batch, receivers: readonly number[]): void {
    this.send({ type: 'have', batch, certificate: null }, receivers, this.hostOf(batch.initiator))
  }

  /** Asks each receiver to state its vote with random heights that its log has reached. */
  propose(batch: Batch, receivers: readonly number[]): void {
    const { cluster, dice } = this
    for (const host of receivers) {
      const reached = batch.keys.map((key) => [key, cluster.journalOf(host)?.logs.heightOf(key) ?? 0] as const)
      const heights = reached.map(([key, height]) => [key, dice.pick([height, dice.upTo(height)])] as const)
      const reference = { heights: new Map(heights.filter(([, height]) => height > 0)), pending: [] }
      this.send({ type: 'propose', batch, reference }, [host], this.hostOf(batch.initiator))
    }
  }

  /** Asks each honest signer to state its vote with the heights of one of its earlier votes. */
  proposeWithOldHeights(batch: Batch): void {
    for (const host of this.honest) {
      const earlier = [...this.#views.values()].flatMap((views) => views.get(host)?.heights ?? [])
      const onKeys = earlier.map((heights) => new Map([...heights].filter(([key]) => batch.keys.includes(key))))
      const stated = onKeys.filter(({ size }) => size > 0)
      const reference = { heights: stated.length > 0 ? this.dice.pick(stated) : new Map(), pending: [] }
      this.send({ type: 'propose', batch, reference }, [host], this.hostOf(batch.initiator))
    }
  }

  /** Under retention the transaction expires at once, so that its id is soon discarded. */
  transaction(keys: string[]): Transaction {
    const { retentionSeconds } = this.manifest
    const renewedAt = Math.max(...this.liars.map((host) => this.cluster.journalOf(host)?.epochs.renewedAt ?? 0))
    const now = Math.ceil(this.cluster.unixMs / 1000)
    const expiry = retentionSeconds === undefined ? null : Math.min(now, latestExpiry(retentionSeconds, renewedAt))
    return {
      deps: keys.sort(),
      payload: new Uint8Array(),
      client: null,
      nonce: this.dice.bytes(16),
      expiry,
      signature: null,
    }
  }

  /** With `afterMs`, the batch is dated for a later time. */
  batch(
    transactions: Transaction | Transaction[],
    options: { afterMs?: number; epoch?: number; sequence?: number } = {},
  ): Batch {
    const { afterMs = 0, epoch = this.manifest.epoch } = options
    const { manifest, cluster } = this
    const { self, crypto, linkSecretKey } = this.keysOf(this.dice.pick(this.liars))
    const sequence =
      options.sequence ?? Math.min(...this.honest.map((host) => cluster.journalOf(host)?.nextSequence(self) ?? 0))
    const header = { epoch, initiator: self, sequence, ...timestampAt(manifest, cluster.unixMs + afterMs) }
    return makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, {
      ...header,
      transactions: [transactions].flat(),
    })
  }

  /** Returns the views of `count` hosts: random honest ones, and attackers who alter one of those. */
  chooseViews(batchId: Id, count: number, alter = (view: ArrivalView) => view): Map<number, ArrivalView> | undefined {
    const honest = this.dice.shuffled(this.viewsOf(batchId)).slice(0, count - this.liars.length)
    const [first] = honest
    if (!first || honest.length + this.liars.length < count) return undefined
    const own = alter(first[1])
    return new Map([...honest, ...this.liars.map((host) => [host, own] as const)])
  }

  fastCertificate(
    batchId: Id,
    count = this.manifest.fastQuorum,
    alter?: (view: ArrivalView) => ArrivalView,
  ): Certificate | undefined {
    const views = this.chooseViews(batchId, count, alter)
    return views && { type: 'fast', epoch: this.manifest.epoch, batchId, votes: this.votes(batchId, views) }
  }

  votes(batchId: Id, chosen: ReadonlyMap<number, ArrivalView>): VoteSet {
    const { manifest } = this
    const views = new Map<Id, ArrivalView>()
    const shares = [...chosen].map(([host, view]) => {
      const [keys, digest] = [this.keysOf(host), voteDigest(manifest, batchId, view)]
      views.set(toHex(digest), view)
      return singleSignature(manifest.n, keys.self, digest, signedVote(keys, batchId, view))
    })
    const merged = mergeMultiSignatures(this.keysOf(this.hostOf(0)).crypto.bls, shares)
    return voteSetOf(present(merged, 'a sum of votes'), views)
  }

  /** Returns exactly `count` signatures of a statement, if enough honest signers have signed it. */
  signatures(digest: Uint8Array, count: number): ReturnType<typeof jointSignature> {
    const hosts = [...this.liars, ...(this.#signers.get(toHex(digest)) ?? [])]
    if (hosts.length < count) return undefined
    const all = hosts.slice(0, count).map((host) => this.keysOf(host))
    const { bls } = present(all[0], 'a signer').crypto
    return jointSignature(
      bls,
      this.manifest.n,
      digest,
      new Map(all.map((one) => [one.self, bls.sign(one.blsSecretKey, digest)])),
    )
  }

  slowCertificate(
    order: Pick<Order, 'epoch' | 'batchId' | 'ballot' | 'value'>,
    count = this.manifest.quorum,
  ): Certificate | undefined {
    const { epoch, batchId, ballot, value } = order
    const joint = this.signatures(this.#digestOf(order), count)
    return joint && { type: 'slow', epoch, batchId, ballot, value, ...joint }
  }

  lock(order: Order, count = this.manifest.quorum): Lock | undefined {
    const endorsements = this.signatures(this.#digestOf(order, 'endorse'), count)
    return endorsements && { ballot: order.ballot, value: order.value, endorsements }
  }

  #digestOf(
    { batchId, ballot, value }: Pick<Order, 'batchId' | 'ballot' | 'value'>,
    phase: ValuePhase = 'accept',
  ): Uint8Array {
    return VALUE_DIGESTS[phase](this.manifest, batchId, ballot, valueDigest(this.manifest.clusterId, value))
  }
}
