/**
 * Checks what honest signers record while a run goes on. A broken rule shows here long before it
 * happens to fork a log, and even if the batches are never executed.
 */
import { countBits, countSigners } from '../../../src/lib/base/bitmap.js'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { type Order, validateCertificate } from '../../../src/lib/protocol/model/certificate.js'
import { isReconfiguration } from '../../../src/lib/protocol/model/dependency-keys.js'
import { reportsOf } from '../../../src/lib/protocol/model/fair-order.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import type { Batch } from '../../../src/lib/protocol/model/transaction.js'
import { omitsBatch } from '../../../src/lib/protocol/model/vote-tally.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { shortId } from '../../../src/lib/simulator/queries-on-simulation-history.js'
import { type Cluster, honestHosts, type Observer } from './cluster.js'

export class Monitor implements Observer {
  /** By epoch, the honest signers that have reported each set of executed batches. */
  readonly #reports = new Map<number, Map<Id, Set<number>>>()
  /** The signature of each honest vote, by signer and batch. It outlasts the loss of a store. */
  readonly #votes = new Map<string, string>()

  constructor(private readonly cluster: Cluster) {}

  onSent(from: number, _to: number, message: Message): void {
    if (message.type !== 'executed' || this.cluster.byzantine.has(from)) return
    const sets = getOrAdd(this.#reports, message.epoch, () => new Map())
    getOrAdd(sets, message.digest, () => new Set()).add(from)
  }

  onDurable(host: number, record: DurableRecord): void {
    const { cluster } = this
    const journal = cluster.journalOf(host)
    if (!journal || !cluster.isVoting(host)) return
    const { manifest } = journal
    const signers = countSignersOf(record)
    const { quorum } = ('certificate' in record && journal.epochs.manifestOf(record.certificate.epoch)) || manifest
    if (signers !== undefined && signers < quorum)
      cluster.report({ id: 'A1', text: `signer ${host} recorded a ${record.type} with only ${signers} signers` })
    if (record.type === 'order') this.#checkOwnOrder(host, journal, record.order)
    if (record.type === 'vote') {
      const signature = toHex(record.signature)
      if (getOrAdd(this.#votes, `${host} ${record.batchId}`, () => signature) !== signature)
        cluster.report({ id: 'K2', text: `signer ${host} signed two votes on ${shortId(record.batchId)}` })
    }
    if (record.type !== 'vote' || !journal.fences.includes(record.batchId)) return
    // EPOCH-41. The signer may have executed more since it voted, so any of the sets will do.
    const needed = manifest.quorum - (manifest.n - honestHosts(cluster, manifest).length)
    const sets = [...(this.#reports.get(manifest.epoch)?.values() ?? [])]
    if (needed > 1 && !sets.some((reporters) => new Set(reporters).add(host).size >= needed))
      cluster.report({
        id: 'A1',
        text: `signer ${host} voted on a fence before a quorum had executed the same batches`,
      })
  }

  /** An honest coordinator passes on no invalid certificate, and orders only conflicting batches. */
  #checkOwnOrder(host: number, journal: Journal, { batchId, value, proof }: Order): void {
    const { cluster } = this
    const { crypto, manifest } = cluster.keysOf(host, journal.manifest)
    const report = (text: string) =>
      cluster.report({ id: 'O1', text: `signer ${host} ordered ${shortId(batchId)} ${text}` })
    for (const attached of proof.type === 'promises' ? proof.promises.backings : []) {
      const problem = attached.type === 'certificate' && validateCertificate(crypto, manifest, attached.certificate)
      if (problem) report(`with an invalid justification: ${problem}`)
    }
    // More attackers could add a predecessor with their own votes.
    if (manifest.n - honestHosts(cluster, manifest).length > manifest.inclusion) return
    const keys = journal.summaryOf(batchId)?.keys ?? []
    for (const named of isReconfiguration(keys) ? [] : value.predecessors) {
      const others = journal.summaryOf(named)?.keys
      if (named === batchId || (others && !isReconfiguration(others) && !others.some((key) => keys.includes(key))))
        report(`behind ${shortId(named)}, with which it does not conflict`)
    }
  }
}

/** Counts the distinct signers behind a record that needs a quorum. */
function countSignersOf(record: DurableRecord): number | undefined {
  if (record.type === 'accept-lock') return countBits(record.lock.endorsements.signers)
  if ('closing' in record) return countBits(record.closing.signers)
  if (record.type === 'certificate' || record.type === 'lock') {
    const { certificate } = record
    return certificate.type === 'fast' ? countSigners(certificate.votes.entries) : countBits(certificate.signers)
  }
  const reports = record.type === 'batch' ? reportsOf(record.batch) : undefined
  return reports && new Set(reports.map(({ signer }) => signer)).size
}

/** Checks that the committed values of two conflicting batches agree, and order the pair. */
export function checkAgreement(cluster: Cluster, [one, other]: readonly [Batch, Batch]): void {
  const journals = honestHosts(cluster).flatMap((host) => (cluster.isVoting(host) && cluster.journalOf(host)) || [])
  const omissions = (batch: Batch, omitted: Batch) =>
    new Set(
      journals.flatMap((journal) => {
        const value = journal.manifest.epoch === batch.epoch && journal.get(batch.id)?.committed?.value
        // A signer that has not reached the base cannot tell what it covers.
        const isReadable = value && [...value.base].every(([key, height]) => height <= journal.logs.heightOf(key))
        return isReadable ? omitsBatch(value, omitted.id, journal.logs) : []
      }),
    )
  const [a, b] = [omissions(one, other), omissions(other, one)]
  if (a.size > 1 || b.size > 1 || (a.has(true) && b.has(true)))
    cluster.report({
      id: 'A1',
      text: `the committed values of ${shortId(one.id)} and ${shortId(other.id)} contradict each other`,
    })
}
