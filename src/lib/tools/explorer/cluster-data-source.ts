/**
 * Queries the nodes of a running cluster for reports and the explorer. Every call sends new
 * requests, but verdicts on evidence are cached. A new instance is needed after a reconfiguration.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, toHex } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import type { ListOptions, NodeRef } from '../../client/client.js'
import { isWellFormedEntry } from '../../client/verifying/verify-results.js'
import type { SignerFindings } from '../../inspect/batch/diagram-data.js'
import { fetchDiagrams } from '../../inspect/batch/fetch-diagrams.js'
import { proofsAbout } from '../../inspect/batch/verdict.js'
import { FaultCollector } from '../../inspect/faults/fault-collector.js'
import type { SignerData } from '../../inspect/faults/format-signer-report.js'
import type { FaultsData } from '../../inspect/faults/merge-fault-reports.js'
import { fetchReport } from '../../inspect/report/fetch-report.js'
import { withThresholds } from '../../inspect/report/format-transaction.js'
import type { ReportBatch, ReportData } from '../../inspect/report/report-data.js'
import type { TransactionPage, TransactionResult } from '../../protocol/contract/transactions.js'
import { manifestToJson, type Tolerance } from '../../protocol/model/manifest.js'
import type { ProofFile } from '../../protocol/results/proof-file.js'
import { nodeRecord } from '../cluster/cluster-folder.js'
import { verifiedEpochs } from '../cluster/load-and-verify-manifests.js'
import type { ClusterConnection, ClusterLocation } from '../cluster/open-cluster-client.js'
import type { Poll } from '../cluster/status/cluster-health.js'
import { type ClusterStatus, clusterStatus } from '../cluster/status/collect-status.js'
import { FaultReportCollector, type NodeFaultReport } from '../cluster/status/fault-reports.js'
import { batchSource, type ViewSource } from './batch-source.js'
import { StoredData } from './stored-data.js'
import { withFallback } from './with-fallback.js'

/** The state of the whole cluster. */
export interface Overview {
  readonly status: ClusterStatus
  readonly tolerance: Tolerance
  readonly faults: FaultsData
  readonly reports: readonly NodeFaultReport[]
  /** The latest transactions, newest first. */
  readonly latest: readonly TransactionResult[]
  readonly isCutByPruning?: boolean | undefined
}

/** The kinds of things that a search finds. */
export type SearchResult = 'id' | 'sender' | 'key' | 'signer' | 'prefix'

const SIGNER_NUMBER = /^signer[\s-]*#?(\d{1,4})$/i
const ID = /^(?:0x)?([0-9a-f]{6,64})$/

/** The transactions and batches of a report. */
type Explained = Pick<ReportData, 'transactions' | 'batches'>

/**
 * The timeout for reading the value of a key. A cluster without a quorum cannot serve this read.
 */
const VALUE_MS = 2_000
/**
 * After comparing the state of all signers, the next comparison waits this many times the duration
 * of the last one.
 */
const COMPARISON_PAUSE_FACTOR = 100

/** The timeout for listing the latest transactions on the overview page. */
const LIST_MS = 5_000

/** Whether a lookup found nothing. While a signer is down, the client cannot be sure of that. */
function isUnknownId(error: unknown): boolean {
  return error instanceof MusigError && (error.code === 'NOT_FOUND' || error.code === 'UNREACHABLE')
}

export class ClusterInspector {
  readonly data: StoredData
  readonly #location: ClusterLocation
  readonly #connection: ClusterConnection
  readonly #crypto: Crypto
  /** The result and duration of the last comparison of all signers' states. */
  #lastComparison: ({ tookMs: number; endedAt: number } & Pick<ClusterStatus, 'orders' | 'machine'>) | undefined
  #faultState: { proved: ReturnType<typeof verifiedEpochs>; faults: FaultCollector<NodeFaultReport> } | undefined

  constructor(location: ClusterLocation, connection: ClusterConnection, crypto: Crypto) {
    this.#location = location
    this.#connection = connection
    this.#crypto = crypto
    this.data = new StoredData(connection.client)
  }

  /** Returns the verified manifests and the fault collector, creating both on first use. */
  #faultCollector() {
    if (this.#faultState) return this.#faultState
    const { client, folder } = this.#connection
    const { signers, peers } = folder.read()
    const proved = verifiedEpochs(this.#location, this.#crypto.bls)
    this.#faultState = {
      proved,
      faults: new FaultCollector(this.#crypto, proved, new FaultReportCollector(client, signers.length, peers.length)),
    }
    return this.#faultState
  }

  /** Returns the proven and suspected faults. Throws `UNREACHABLE` if no node responds. */
  faults(): Promise<FaultsData> {
    return this.#faultCollector().faults.collect()
  }

  /**
   * Returns the evidence with this file name, ready for export, or undefined if no valid evidence
   * has that name.
   */
  async proof(file: string): Promise<unknown> {
    const { faults } = this.#faultCollector()
    if (faults.document(file) === undefined) await faults.collect()
    return faults.exportable(file)
  }

  /** Polls the cluster once, with all digests. Throws `UNREACHABLE` if no node responds. */
  async poll(): Promise<Poll> {
    const [faults, status] = [await this.faults(), await clusterStatus(this.#connection.folder)]
    return { status, faults, reports: this.#faultCollector().faults.reports }
  }

  /**
   * Returns the cluster status for callers that poll. Comparing the signers' states is expensive
   * under load, so comparisons take at most 1 % of the time, and the last result is reused in
   * between.
   */
  async #pollStatus(): Promise<ClusterStatus> {
    const at = performance.now()
    const { tookMs, endedAt, orders, machine } = this.#lastComparison ?? {}
    const isBrief = endedAt !== undefined && at - endedAt < COMPARISON_PAUSE_FACTOR * (tookMs ?? 0)
    const { folder, client } = this.#connection
    const status = await clusterStatus(folder, { digests: isBrief ? 'none' : 'incremental', client })
    if (isBrief) return { ...status, orders: orders ?? status.orders, machine: machine ?? status.machine }
    const now = performance.now()
    this.#lastComparison = { tookMs: now - at, endedAt: now, orders: status.orders, machine: status.machine }
    return status
  }

  /**
   * Returns the state of the cluster with its latest `limit` transactions. The list is empty if no
   * node responds.
   */
  async overview(limit: number): Promise<Overview> {
    const [status, faults, { transactions: latest, isCutByPruning }] = await Promise.all([
      this.#pollStatus(),
      withFallback(this.faults(), { evidence: [], suspicion: [], asked: [], silent: [], advice: '' }),
      withFallback<TransactionPage>(this.list({ limit, timeoutMs: LIST_MS }), { transactions: [], next: null }),
    ])
    // If no node responded, the collector still has the reports of an earlier poll.
    return {
      status,
      tolerance: this.#connection.manifest.tolerance,
      faults,
      reports: faults.asked.length > 0 ? this.#faultCollector().faults.reports : [],
      latest,
      isCutByPruning,
    }
  }

  /**
   * Finds a transaction, or the first transactions of a batch, by id prefix. `count` is the total
   * number of matching transactions. Throws `NOT_FOUND` if nothing matches, and `BAD_INPUT` if the
   * prefix is ambiguous.
   */
  async find(
    id: string,
    maxTransactions: number,
    from?: NodeRef,
  ): Promise<{ found: TransactionResult[]; count: number }> {
    const { client } = this.#connection
    try {
      return { found: [await client.show(id, { from })], count: 1 }
    } catch (error) {
      if (!isUnknownId(error)) throw error
    }
    const { transactions } = await client.batch(id, { from })
    return {
      found: await Promise.all(transactions.slice(0, maxTransactions).map(({ txId }) => client.show(txId, { from }))),
      count: transactions.length,
    }
  }

  /**
   * Returns one page of the transactions that `options` select, newest first. Malformed entries are
   * left out, so that a Byzantine node cannot break the page that would show its fault.
   */
  async list(options: ListOptions): Promise<TransactionPage> {
    const { transactions, next, ...rest } = await this.#connection.client.listPage(options)
    const listed = await this.data.withAccounts(transactions.filter(isWellFormedEntry))
    return {
      ...rest,
      transactions: listed.map((one) => withThresholds(one, this.#connection.manifest)),
      next: typeof next === 'string' ? next : null,
    }
  }

  /** Returns a key's value in the state machine, or undefined if it has none. */
  value(key: string): Promise<unknown> {
    return withFallback(this.#connection.client.query(key, { fresh: false, timeoutMs: VALUE_MS }), undefined)
  }

  /**
   * Finds what a search term means: an id, a sender, a key, a signer or a key prefix,
   * in this order. The names of accounts and documents need no prefix. Undefined if nothing
   * matches.
   */
  async resolveSearchTerm(typed: string): Promise<[kind: SearchResult, value: string] | undefined> {
    let isPruned = false
    const exists = (options: ListOptions) =>
      this.list({ ...options, limit: 1 }).then(({ transactions, isCutByPruning = false }) => {
        isPruned ||= isCutByPruning
        return transactions.length > 0
      })
    const id = ID.exec(typed.toLowerCase())?.[1]
    // The page of an id explains every other error.
    if (id && (await this.find(id, 0).catch((error: unknown) => !isUnknownId(error)))) return ['id', id]
    if (id && (await exists({ client: id }))) return ['sender', id]
    const keys = [typed, `acct:${typed}`, `doc:${typed}`]
    for (const key of keys) if (await exists({ key })) return ['key', key]
    // A replacement may have the name of the signer that it has replaced.
    const named = this.#connection.folder.read().signers.findLast(({ name }) => name === typed)
    if (named) return ['signer', String(named.index)]
    const [, signerNumber] = SIGNER_NUMBER.exec(typed) ?? []
    if (signerNumber !== undefined) return ['signer', String(Number(signerNumber))]
    for (const prefix of keys) if (await exists({ prefix })) return ['prefix', prefix]
    // All transactions of a key may have been pruned.
    if (isPruned) for (const key of keys) if ((await this.value(key)) !== undefined) return ['key', key]
    // An initial value has no transaction.
    return (await this.data.text(typed)) === undefined ? undefined : ['key', typed]
  }

  /**
   * Returns the certificate of a batch without verifying it. Throws `NOT_FOUND` if there is none.
   */
  certificate(id: string): Promise<object> {
    return this.#connection.client.certificate(id)
  }

  /** Returns the proof file of a transaction. Throws `CHECK_FAILED` if no signer can prove it. */
  receiptProof(id: string): Promise<ProofFile> {
    const { client, numbering } = this.#connection
    return client.proveTransaction(numbering.manifestOf(0), id)
  }

  /** The manifest of an epoch, as JSON. */
  manifest(epoch: number): object {
    return manifestToJson(this.#connection.numbering.manifestOf(epoch))
  }

  /**
   * Collects each transaction's payload, an explanation of its position, and the diagrams of its
   * batch.
   */
  async explain(results: readonly TransactionResult[], from?: NodeRef): Promise<Explained> {
    const { bls, ed25519 } = this.#crypto
    return fetchReport(await this.source(from), { bls, ed25519, now: () => performance.now() }, results, from)
  }

  /** Collects the faults, and returns the source from which the views of batches are drawn. */
  async source(from?: NodeRef): Promise<ViewSource> {
    return batchSource(this.#connection, await withFallback<FaultsData | undefined>(this.faults(), undefined), from)
  }

  /**
   * Returns the diagrams of a batch or, if no node has it, the proofs that involve it. Throws
   * `NOT_FOUND` if there are neither.
   */
  async batch(id: string): Promise<ReportBatch & { proofs?: SignerFindings }> {
    const source = await this.source()
    try {
      const batch = await source.rootView(id)
      const verifier = { bls: this.#crypto.bls, now: () => performance.now() }
      return { batchId: batch.batchId, pictures: await fetchDiagrams(source, verifier, batch) }
    } catch (error) {
      const proofs = proofsAbout(source.faults, id)
      if (!proofs || !isUnknownId(error)) throw error
      return { batchId: id, pictures: `There are no diagrams: ${reasonOf(error)}.`, proofs }
    }
  }

  /**
   * Returns what a signer reports about itself and what other nodes report about it. Of an evicted
   * signer, only its identity and the evidence against it remain. Without the results of a `poll`,
   * it asks the nodes, and throws `UNREACHABLE` if none responds.
   */
  async signer(index: number, poll?: Pick<Poll, 'faults' | 'reports'>): Promise<SignerData> {
    const { proved, faults: live } = this.#faultCollector()
    const { manifest } = proved
    const { publicKey } = nodeRecord(this.#connection.folder.read(), index)
    const hasKey = (signer: { publicKey: Uint8Array }) => equalBytes(signer.publicKey, publicKey)
    const signerIndex = manifest.signers.findIndex(hasKey)
    const entry = [manifest, ...proved.earlier].flatMap(({ signers }) => signers).find(hasKey)
    if (!entry) throw new MusigError('BAD_INPUT', `signer ${index} is in no signer set; see musig cluster status`)
    const { faults: all, reports } = poll ?? { faults: await live.collect(), reports: live.reports }
    const isEvicted = signerIndex < 0
    const own = isEvicted ? undefined : reports.find(({ node }) => node === index)
    const status = own?.status && 'index' in own.status ? own.status : null
    const seen = reports.flatMap(({ name, node, status: nodeStatus, conduct }) => {
      // Skip nodes in another epoch, where the index may belong to another signer, and evicted
      // signers, which receive no new certificates.
      const isPresent =
        !nodeStatus ||
        !('epoch' in nodeStatus) ||
        (nodeStatus.epoch >= manifest.epoch &&
          (nodeStatus.epoch === manifest.epoch || manifest.retentionSeconds !== undefined) &&
          nodeStatus.evictedIn === null)
      const counts = conduct?.signers[signerIndex]
      return counts && isPresent && node !== index
        ? [{ by: name, decisions: conduct.decisions, counted: counts.counted, missingInARow: counts.missingInARow }]
        : []
    })
    return {
      index,
      name: entry.name,
      region: entry.region,
      publicKey: toHex(entry.publicKey),
      linkKey: toHex(entry.linkKey),
      state: isEvicted ? 'evicted' : (status?.health ?? null),
      executed: status?.executed ?? null,
      votes: own?.conduct?.votes ?? null,
      latencyMs: own?.conduct?.latencyMs ?? null,
      seen,
      faults: {
        ...all,
        advice: all.evidence.some(({ signers }) => signers.includes(index)) ? all.advice : '',
        evidence: all.evidence.filter(({ signers }) => signers.includes(index)),
        suspicion: all.suspicion.filter(({ signer }) => signer === index),
        ...(all.omissions && { omissions: all.omissions.filter(({ signer }) => signer === index) }),
      },
    }
  }
}
