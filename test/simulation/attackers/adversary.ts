/** The attacks that last for a whole run, beside each Byzantine signer's own strategy. */
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { batchWithReports } from '../../../src/lib/protocol/attacks/fabricate-batches.js'
import { isFence } from '../../../src/lib/protocol/model/dependency-keys.js'
import { closingDigest } from '../../../src/lib/protocol/model/epoch-closing-certificate.js'
import { fairOrderOf, fairThresholdsOf, millisecondsOf, reportsOf } from '../../../src/lib/protocol/model/fair-order.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { Batch, Transaction } from '../../../src/lib/protocol/model/transaction.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { type Cluster, type Observer, type Script, spawn } from '../core/cluster.js'
import type { Scheduler } from '../core/scheduler.js'
import { Dice } from '../dice.js'
import { Forger } from './forger.js'

const LATE_PROPOSALS = 2

export class Adversary implements Observer {
  readonly #forgers = new Map<number, Forger>()
  readonly #seed: number
  #racedEpoch = -1

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    private readonly scheduler: Scheduler,
  ) {
    this.#seed = dice.uint32()
  }

  /** The forger of the latest epoch, or undefined if that epoch has no Byzantine signer. */
  get forger(): Forger | undefined {
    const { manifest } = this.cluster
    const forger = getOrAdd(
      this.#forgers,
      manifest.epoch,
      () => new Forger(this.cluster, manifest, new Dice(`${this.#seed}/${manifest.epoch}`)),
    )
    return forger.liars.length > 0 ? forger : undefined
  }

  onDurable(host: number, record: DurableRecord): void {
    const { forger } = this
    if (!forger || this.cluster.journalOf(host)?.manifest.epoch !== forger.manifest.epoch) return
    const { epoch, quorum, order } = forger.manifest
    forger.onDurable(host, record)
    if (record.type === 'batch' && isFence(record.batch.keys) && this.#racedEpoch < epoch) {
      this.#racedEpoch = epoch
      if (order !== 'fair' && this.dice.chance(0.6)) {
        this.scheduler.isStalling = true
        spawn(this.cluster, this.#raceWithFence(forger))
      }
    }
    if (record.type === 'batch' && forger.liars.includes(host)) this.#repeatReport(forger, host, record.batch)
    if (!this.dice.chance(0.05)) return
    const lock = record.type === 'endorse' && forger.lock(record.order, quorum - 1)
    if (lock) this.#sendToOne(forger, { type: 'lock', batchId: record.order.batchId, lock })
    const certificate =
      record.type === 'accept'
        ? forger.slowCertificate(record.order, quorum - 1)
        : record.type === 'vote' && forger.fastCertificate(record.batchId, forger.manifest.fastQuorum - 1)
    if (certificate) this.#sendToOne(forger, { type: 'certificate', certificate })
  }

  /** Sends closing certificates with one signature too few. */
  onSent(from: number, _to: number, message: Message): void {
    if (message.type !== 'executed' || !message.fence) return
    const { forger } = this
    if (message.epoch !== forger?.manifest.epoch || !forger.honest.includes(from)) return
    const statement = {
      epoch: message.epoch,
      executed: message.executed,
      digest: message.digest,
      batchId: message.fence.batchId,
    }
    const digest = closingDigest(forger.manifest, statement)
    forger.onSigned(from, digest)
    const joint = this.dice.chance(0.2) && forger.signatures(digest, forger.manifest.quorum - 1)
    if (joint) this.#sendToOne(forger, { type: 'closed', closing: { ...statement, ...joint } })
  }

  #sendToOne(forger: Forger, message: Message): void {
    this.cluster.timeline.after(0, () =>
      forger.send(message, [this.dice.pick(forger.honest)], this.dice.pick(forger.liars)),
    )
  }

  /** Copies an attacker's batch, with a quorum of arrival reports in which one occurs twice. */
  #repeatReport(forger: Forger, host: number, original: Batch): void {
    const keys = forger.keysOf(host)
    const distinct = original.initiator === keys.self && reportsOf(original)?.slice(0, forger.manifest.quorum - 1)
    if (!distinct) return
    const reports = [...distinct, ...distinct.slice(-1)]
    const [first] = fairOrderOf(reports, fairThresholdsOf(forger.manifest))
    const transaction = first && original.transactions[original.txIds.indexOf(first.txId)]
    if (!first || !transaction) return
    const batch = batchWithReports(keys, { transactions: [transaction], reports, timeMs: millisecondsOf(first) }, 0)
    this.#sendToOne(forger, { type: 'have', batch, certificate: null })
  }

  /** Decides two batches just ahead of a fence, and shows each signer one of them. */
  *#raceWithFence(forger: Forger): Script {
    const batches = [['race'], []].map((keys) => forger.batch(forger.transaction(keys)))
    for (const batch of batches) forger.supply(batch, forger.honest)
    yield 5
    this.scheduler.isStalling = false
    // The votes that already list the fence would spoil the certificates.
    for (const views of batches.map(({ id }) => forger.viewsOf(id)))
      for (const [host, { pending }] of views) if (pending.length > 0) views.delete(host)
    const certificates = batches.map(({ id }) => forger.fastCertificate(id))
    for (const host of forger.honest) {
      const certificate = this.dice.pick(certificates)
      if (certificate) forger.send({ type: 'certificate', certificate }, [host])
    }
  }

  /** Asks for further votes on keys whose contests have had time to end. */
  *proposeAgain(keySets: readonly string[][]): Script {
    for (let round = 0; round < LATE_PROPOSALS; round++) {
      yield this.cluster.manifest.timing.hopTimeoutMs
      const { forger } = this
      for (const keys of keySets) forger?.proposeWithOldHeights(forger.batch(forger.transaction(keys)))
    }
  }

  /** Proposes one transaction again and again, also after its id may have been discarded. */
  *replay(): Script {
    let transaction: Transaction | undefined
    for (let { forger } = this; forger; { forger } = this) {
      transaction ??= forger.transaction([])
      forger.supply(forger.batch(transaction), forger.honest)
      yield 3000
    }
  }

  /** Shows each batch to half of the signers before its predecessor, so that each lists the next. */
  *endlessChain(key: string): Script {
    this.scheduler.areAttackersSilent = this.dice.chance(0.7)
    for (let link = 0, { forger } = this; forger; link++, { forger } = this) {
      const batch = forger.batch(forger.transaction([link === 0 ? key : `link:${link}`, `link:${link + 1}`]))
      forger.supply(
        batch,
        forger.honest.filter((_, i) => i % 2 === link % 2),
      )
      if (link > 0) yield 2 * forger.manifest.timing.hopTimeoutMs
    }
  }
}
