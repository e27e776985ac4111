/**
 * The client library: submits transactions, waits for their execution, reads from signers or peers,
 * and subscribes. `node-connections.ts` manages the connections, and `transaction-sender.ts` sends
 * transactions.
 */
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { type Manifest, readManifest } from '../../core/model/manifest.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { Transaction } from '../../core/model/transaction.js'
import type { Brief, NodeStatus } from '../api/node-status.js'
import type { ParticipationResponse } from '../api/participation-statistics.js'
import type { PeerStatusResponse } from '../api/peer-status.js'
import type { BatchResponse, CertificateResponse, TransactionResult } from '../api/response-builders.js'
import type { SignerSetResponse } from '../api/serve-current-signer-set.js'
import type { DescriptionResponse, GroupResponse, TimelineResponse } from '../api/serve-data-for-batch-diagrams.js'
import type { Health, SignerStatusResponse } from '../api/signer-status.js'
import type { HistoryResponse } from '../execution/state-digest-history.js'
import type { ExportedState } from '../execution/state-export-format.js'
import type { LinkFault } from '../links/link-fault-injection.js'
import { downloadState } from './download-state.js'
import { FailureDetector } from './failure-detector.js'
import { NodeConnections, type NodeRef } from './node-connections.js'
import type { SubmittedTransaction } from './pending-transaction.js'
import { watchCluster } from './read-cluster-addresses.js'
import { ReadFailover, type StateRead } from './read-failover.js'
import { clientClosedError } from './retry-policy.js'
import { SignerSelector } from './signer-selection.js'
import { linearizableRead, plainRead, type ReadResponse } from './state-queries.js'
import { type ReceivedTransaction, type SubscribeOptions, Subscription } from './subscription.js'
import { TransactionSender } from './transaction-sender.js'

/**
 * How a client finds and authenticates to the nodes of a cluster. Give either `addresses` or
 * `clusterFile`.
 *
 * - `addresses`, `peers`: the API addresses of the signers and of the peers, by index.
 * - `clusterFile`: the path of a cluster's `cluster.json`. The client reloads the file when it
 *   changes, and so follows reconfigurations.
 * - `token`: the API token, which is needed for writes and for all requests to remote signers. With
 *   `clusterFile`, it defaults to the content of the file `token` in the cluster's folder.
 * - `connections`: the maximum number of concurrent requests to one node, 64 by default. Further
 *   requests wait.
 * - `manifest`: needed with the `addresses` of remote signers (`https://host:port`), which must
 *   prove that they hold the link keys in the manifest.
 */
export type ClientOptions = (
  | { addresses: readonly string[]; peers?: readonly string[] | undefined }
  | { clusterFile: string }
) & {
  token?: string | undefined
  connections?: number | undefined
  manifest?: Manifest | undefined
}

export type { NodeRef, ReadResponse }

/** Options of `Client.submit` and `Client.submitAll`. */
export interface SubmitOptions {
  /**
   * The index of the signer to submit to, or `any` to spread transactions evenly over all signers.
   * The client uses another signer if this one is unreachable or cannot commit. By default all
   * clients use the same signer and switch to another one every ten seconds, so that conflicting
   * transactions meet in one batch, which is many times faster.
   */
  to?: number | 'any' | undefined
  /** How long to wait for execution, in milliseconds; 10,000 by default. */
  timeoutMs?: number | undefined
  /**
   * `executed` (the default) waits for execution. `none` returns as soon as a signer has queued the
   * transaction. The signer stores the transaction only when it forms a batch, moments later; until
   * then the transaction is lost if the signer's process ends.
   */
  wait?: 'executed' | 'none' | undefined
  /**
   * Set this if the transaction was submitted before and its outcome is unknown. An error from a
   * single signer is then not treated as proof that the transaction will never be executed.
   */
  again?: boolean | undefined
}

/**
 * Options of all reads. `from` names the only node to query; by default the client tries the
 * signers in turn. `timeoutMs` is the time limit, 10,000 ms by default.
 */
export interface ReadOptions {
  from?: NodeRef | undefined
  timeoutMs?: number | undefined
}

const DEFAULT_TIMEOUT_MS = 10_000
/**
 * Read options for looking up a transaction: any signer may know it, and its result is final once
 * it is executed.
 */
const TRANSACTION_READ = {
  tryOthersIfNotFound: true,
  isRecent: (result: object) => (result as TransactionResult).status === 'executed',
}

/**
 * A client of a cluster. It submits transactions, waits for their execution, reads state and
 * subscribes to executed transactions. If a signer is unreachable, the client submits the same
 * transaction to another signer; the transaction is still executed only once. Call `close` when you
 * are done.
 *
 * @example
 * const client = new Client({ clusterFile: 'clusters/default/cluster.json' })
 * const manifest = await client.manifest()
 * const transfer = transferPayload('alice', 'bob', 10)
 * const { receipt } = await client.submit(newTransaction(manifest, { ...transfer, secretKey }))
 */
export class Client {
  readonly #nodes: NodeConnections
  readonly #subscriptions = new Set<Subscription>()
  readonly #selector: SignerSelector
  readonly #sender: TransactionSender
  readonly #failover: ReadFailover
  #manifest: Promise<Manifest> | undefined

  /**
   * Throws `BAD_INPUT` if an address is malformed, and `NOT_FOUND` or `BAD_INPUT` if the cluster
   * file cannot be read.
   */
  constructor(options: ClientOptions) {
    const file = 'clusterFile' in options ? watchCluster(options.clusterFile) : undefined
    const found = file
      ? { ...file.content, ...explicitOptions(options), latest: () => file.content }
      : { addresses: [], ...options, linkKeys: options.manifest?.signers.map(({ linkKey }) => linkKey) }
    if (!found.addresses?.length)
      throw new MusigError('BAD_INPUT', 'a client needs the address of at least one signer, or a clusterFile')
    const nodes = new NodeConnections(found)
    const signers = () => nodes.signers
    const canCommit = (signer: number, timeoutMs: number) => nodes.canCommit(signer, timeoutMs)
    this.#nodes = nodes
    this.#failover = new ReadFailover(nodes)
    this.#selector = new SignerSelector(signers, canCommit)
    this.#sender = new TransactionSender({
      signers,
      selector: this.#selector,
      failureDetector: new FailureDetector(canCommit),
      checkSigner: (signer) => nodes.endpointOf(signer),
      post: (signer, request) => nodes.post(signer, request),
      // Read next from a signer that the client selected itself, because that signer has executed
      // the write. A signer that the caller named is not reported here, because it may be cut off.
      onExecuted: (signer) => nodes.prefer(signer),
      describeSigners: () => nodes.description,
    })
  }

  /**
   * Submits a transaction and waits for its execution. A transaction that is ordered but fails (the
   * state machine declines it) is a normal result; check its `receipt`.
   *
   * Throws `REJECTED` if the transaction is invalid and will never be ordered, and `UNREACHABLE` if
   * no signer received it. After `NO_QUORUM` or `TIMED_OUT` the transaction may still be executed,
   * unless the error is `definite`; check with `show` or `wait`.
   */
  submit(
    transaction: Transaction,
    { to, timeoutMs = DEFAULT_TIMEOUT_MS, wait = 'executed', again = false }: SubmitOptions = {},
  ): Promise<SubmittedTransaction> {
    return this.#sender.submit(transaction, { to, timeoutMs, wait, again })
  }

  /** The index of the signer to which transactions are currently submitted by default. */
  get presentSigner(): number {
    return this.#selector.next({ to: undefined, tried: new Set() }) ?? 0
  }

  /**
   * Submits up to 1,024 transactions together and waits for the execution of all of them. Returns
   * for each transaction, in order, its result or the error that `submit` would have thrown. If no
   * signer responded at all, throws that error instead.
   *
   * Results are matched by transaction id, which does not cover the signature. A copy with an
   * invalid signature therefore gets the result of a valid copy that was admitted earlier.
   */
  async submitAll(
    transactions: readonly Transaction[],
    { to, timeoutMs = DEFAULT_TIMEOUT_MS, wait = 'executed', again = false }: SubmitOptions = {},
  ): Promise<(SubmittedTransaction | MusigError)[]> {
    if (transactions.length > LIMITS.transactionsPerBatch)
      throw new MusigError(
        'BAD_ENCODING',
        `cannot submit ${transactions.length} transactions in one call; the limit is ${LIMITS.transactionsPerBatch}`,
      )
    const outcomes = await this.#sender.submitAll(transactions, { to, timeoutMs, wait, again })
    const bug = outcomes.find((outcome) => outcome instanceof Error && !(outcome instanceof MusigError))
    if (bug) throw bug
    return outcomes as (SubmittedTransaction | MusigError)[]
  }

  /**
   * Waits for the execution of a transaction that was already submitted. Throws `NOT_FOUND` if no
   * signer knows the transaction, and `NO_QUORUM` or `TIMED_OUT` if it is not executed in time.
   */
  async wait(id: Id, { from, timeoutMs = DEFAULT_TIMEOUT_MS }: ReadOptions = {}): Promise<TransactionResult> {
    const path = `/api/transactions/${encodeURIComponent(id)}?timeoutMs=${Math.round(timeoutMs)}`
    return (await this.#readState({ path, ...TRANSACTION_READ }, { from, timeoutMs })) as TransactionResult
  }

  /**
   * Returns the current status and result of a transaction, given its id or a prefix of the id.
   * Does not wait for execution. Throws `NOT_FOUND` if no signer knows the transaction.
   */
  async show(id: string, options: ReadOptions = {}): Promise<TransactionResult> {
    const path = `/api/transactions/${encodeURIComponent(id)}`
    return (await this.#readState({ path, ...TRANSACTION_READ }, options)) as TransactionResult
  }

  /**
   * Lists the latest transactions, newest first. `limit` is 20 by default and at most 1,000. With
   * `before`, lists the transactions that the node executed before the one with that id. With
   * `key`, lists only executed transactions with that dependency key.
   *
   * Throws `BAD_INPUT` if an option is invalid, `NOT_FOUND` if `before` is unknown, and
   * `UNSUPPORTED` if `key` is given and all signers are too old to support it.
   */
  async list({
    limit = 20,
    before,
    key,
    ...options
  }: ReadOptions & { limit?: number; before?: string | undefined; key?: string | undefined } = {}): Promise<
    TransactionResult[]
  > {
    const from = before === undefined ? '' : `&before=${encodeURIComponent(before)}`
    const on = key === undefined ? '' : `&key=${encodeURIComponent(key)}`
    const path = `/api/transactions?limit=${limit}${from}${on}`
    const needs = key === undefined ? undefined : 'list-by-key'
    const { transactions } = (await this.#readState({ path, needs }, options)) as {
      transactions: TransactionResult[]
    }
    return transactions
  }

  /**
   * Returns everything that a node knows about a batch, given the id of the batch or of one of its
   * transactions. Throws `NOT_FOUND` if the batch is unknown or pruned.
   */
  async batch(id: string, options: ReadOptions = {}): Promise<BatchResponse> {
    return (await this.#read(`/api/batches/${encodeURIComponent(id)}`, options, true)) as BatchResponse
  }

  /**
   * Returns the certificate of a batch, given the id of the batch or of one of its transactions.
   * Throws `NOT_FOUND` if the batch is unknown, pruned or not committed yet.
   */
  async certificate(id: string, options: ReadOptions = {}): Promise<CertificateResponse> {
    return (await this.#read(`/api/certificates/${encodeURIComponent(id)}`, options, true)) as CertificateResponse
  }

  /**
   * Returns the votes, accepts and aggregation tree of a batch as one node saw them, given the id
   * of the batch or of one of its transactions. Throws `NOT_FOUND` if the batch is unknown or
   * pruned.
   */
  async description(id: string, options: ReadOptions = {}): Promise<DescriptionResponse> {
    return (await this.#read(`/api/descriptions/${encodeURIComponent(id)}`, options, true)) as DescriptionResponse
  }

  /**
   * Returns the descriptions of a batch and of its neighbours in the order, oldest first, as a
   * diagram shows them. Throws `NOT_FOUND` if the batch is unknown or pruned.
   */
  async group(id: string, options: ReadOptions = {}): Promise<GroupResponse> {
    return (await this.#read(`/api/groups/${encodeURIComponent(id)}`, options, true)) as GroupResponse
  }

  /**
   * Returns the timeline events of a batch, as one node saw them. Throws `NOT_FOUND` if the batch
   * is unknown or pruned.
   */
  async timeline(id: string, options: ReadOptions = {}): Promise<TimelineResponse> {
    return (await this.#read(`/api/timelines/${encodeURIComponent(id)}`, options, true)) as TimelineResponse
  }

  /** Returns statistics on how the signers participate in decisions, as one node sees them. */
  async conduct(options: ReadOptions = {}): Promise<ParticipationResponse> {
    return (await this.#read('/api/conduct', options)) as ParticipationResponse
  }

  /**
   * Returns evidence that a signer has stored, given its file name from the signer's status. Check
   * the evidence with `verifyEvidence`. Throws `NOT_FOUND` if there is no such file.
   */
  async evidence(file: string, options: ReadOptions = {}): Promise<object> {
    return (await this.#read(`/api/evidence/${encodeURIComponent(file)}`, options)) as object
  }

  /**
   * Reads the value at a path of the state machine. The value reflects every transaction that this
   * client has already seen, whichever node responds.
   *
   * With `fresh`, the read is linearizable: the value also reflects everything that was committed
   * before the call, and more than half of the signers known to the client must return it. Signers
   * that the cluster file lists as evicted do not count. With `from`, only that node is queried.
   *
   * Throws `NOT_FOUND` if the path has no value, `TIMED_OUT` if a linearizable read does not
   * complete in time, and `UNSUPPORTED` if too many nodes are too old to give these guarantees.
   */
  async query(
    path: string,
    { fresh = false, ...options }: ReadOptions & { fresh?: boolean | undefined } = {},
  ): Promise<unknown> {
    return (await this.read(path, { fresh, ...options })).value
  }

  /** Reads from the state machine like `query`, and also returns how old the value may be. */
  async read(
    path: string,
    { fresh = false, ...options }: ReadOptions & { fresh?: boolean | undefined } = {},
  ): Promise<ReadResponse> {
    const { from, timeoutMs = DEFAULT_TIMEOUT_MS } = options
    const query = { path, from, timeoutMs }
    return fresh ? linearizableRead(this.#nodes, query) : plainRead(this.#nodes, this.#failover, query)
  }

  /**
   * Streams the whole state of one node, as of one point of its execution. This needs no quorum,
   * and nothing shows that the node is honest or up to date. A remote signer requires a token with
   * the role `operate`. `timeoutMs`, two minutes by default, limits the wait for the first byte.
   *
   * The entries of a keyed state machine arrive as you iterate over them, and the iteration throws
   * at its end if their checksum or digest is wrong. Throws `UNSUPPORTED` if the nodes are too old.
   */
  exportState(options: ReadOptions & { signal?: AbortSignal | undefined } = {}): Promise<ExportedState> {
    return downloadState(this.#nodes, options)
  }

  /** Returns the status of a signer. */
  async status(options: ReadOptions = {}): Promise<SignerStatusResponse> {
    return (await this.#status('/api/status', options)) as SignerStatusResponse
  }

  /** Returns the status of the peer with this index. */
  async peerStatus(peer: number, { timeoutMs }: Pick<ReadOptions, 'timeoutMs'> = {}): Promise<PeerStatusResponse> {
    return (await this.#status('/api/status', { from: { peer }, timeoutMs })) as PeerStatusResponse
  }

  /**
   * Returns the status of a signer, or of the peer named by `from`, without the digests, which are
   * expensive to compute when there are many keys.
   */
  async briefStatus<P extends NodeStatus = SignerStatusResponse>(options: ReadOptions = {}): Promise<Brief<P>> {
    return (await this.#status('/api/status?brief', options)) as Brief<P>
  }

  /**
   * Returns the status of a signer, or of the peer named by `from`, without the `orderDigest`,
   * which can be expensive when there are many keys. A node of an earlier release returns its full
   * status instead, which has no `epochOrderDigest`.
   */
  async incrementalStatus<P extends NodeStatus = SignerStatusResponse>(options: ReadOptions = {}): Promise<Brief<P>> {
    return (await this.#status('/api/status?incremental', options)) as Brief<P>
  }

  /**
   * Returns the signer set as one signer currently sees it: the signers' addresses, and which of
   * them respond and vote. Throws `NOT_FOUND` if the node is a peer or runs an older version.
   */
  async signerSet(options: ReadOptions = {}): Promise<SignerSetResponse> {
    return (await this.#read('/api/signer-set', options)) as SignerSetResponse
  }

  /** Returns whether a signer can commit, and if not, why. Needs no token. */
  async health(options: ReadOptions = {}): Promise<{ status: Health }> {
    return (await this.#read('/healthz', options)) as { status: Health }
  }

  /**
   * Returns the recent results of a node's user-defined state machine. Throws `NOT_FOUND` if the
   * state machine is built in.
   */
  async machineHistory(options: ReadOptions = {}): Promise<HistoryResponse> {
    return (await this.#read('/api/machine', options)) as HistoryResponse
  }

  /**
   * Replaces the faults that are injected into a signer's links. Throws `BAD_INPUT` unless the
   * cluster is a test cluster, and `UNREACHABLE` if the signer cannot be reached.
   */
  async setFaults(signer: number, faults: readonly LinkFault[], timeoutMs = DEFAULT_TIMEOUT_MS): Promise<void> {
    await this.#nodes.request({
      method: 'POST',
      path: '/api/faults',
      body: { faults },
      timeoutMs,
      order: [this.#nodes.endpointOf(signer)],
    })
  }

  /**
   * Returns the cluster's manifest as a signer reports it, without verifying its proofs. Without
   * `from`, the manifest is fetched once and cached. A cached manifest is enough to create
   * transactions, because the `clusterId` never changes, but its signer set may be out of date.
   */
  manifest(options: ReadOptions = {}): Promise<Manifest> {
    if (options.from !== undefined) return this.#read('/api/manifest', options).then(readManifest)
    this.#manifest ??= this.#read('/api/manifest', {}).then(readManifest)
    this.#manifest.catch(() => {
      this.#manifest = undefined
    })
    return this.#manifest
  }

  /**
   * Subscribes to executed transactions, and calls `onTransaction` for each one. Resolves, once a
   * node has accepted the subscription, with a function that ends it.
   *
   * If the node disconnects, is cut off or withholds transactions, the subscription resumes at
   * another signer without skipping or repeating a transaction. With `clusterFile`, it follows
   * reconfigurations. With `from`, it only reconnects to that node, and calls `warning` if the node
   * is cut off. To resume after a restart of your program, save the `cursor` of the last
   * transaction and pass it as `after`. If the nodes can no longer serve the cursor, the
   * subscription restarts with new transactions and calls `missed`.
   *
   * Results are not certified: a Byzantine node that keeps sending can forge or omit transactions.
   *
   * Throws `BAD_INPUT` if `after` is not a cursor. Throws `UNREACHABLE` if no node accepts the
   * subscription, which includes a cursor that cannot be served when there is no `missed` callback.
   */
  async subscribe(
    onTransaction: (result: ReceivedTransaction) => void,
    { from, ...options }: Pick<ReadOptions, 'from'> & SubscribeOptions = {},
  ): Promise<() => void> {
    if (this.#nodes.isClosed) throw clientClosedError(false)
    const subscription = new Subscription(() => this.#nodes.order(from), onTransaction, options)
    this.#subscriptions.add(subscription)
    try {
      await subscription.opened
    } catch (error) {
      this.#subscriptions.delete(subscription)
      throw error
    }
    return () => {
      this.#subscriptions.delete(subscription)
      subscription.close()
    }
  }

  /**
   * Ends all subscriptions, connections and waits. Transactions that were already submitted may
   * still be executed. The client cannot be used afterwards.
   */
  close(): void {
    this.#nodes.close()
    this.#sender.close()
    this.#selector.close()
    for (const subscription of this.#subscriptions) subscription.close()
    this.#subscriptions.clear()
  }

  #read(
    path: string,
    { from, timeoutMs = DEFAULT_TIMEOUT_MS }: ReadOptions,
    tryOthersIfNotFound = false,
  ): Promise<unknown> {
    const order = this.#nodes.order(from)
    return this.#nodes.request({ method: 'GET', path, timeoutMs, order, tryOthersIfNotFound })
  }

  /**
   * Reads a status. The capabilities are taken from the response headers, because older nodes do
   * not list them in the status.
   */
  async #status(path: string, { from, timeoutMs = DEFAULT_TIMEOUT_MS }: ReadOptions): Promise<unknown> {
    let capabilities: readonly string[] = []
    const reported = (names: readonly string[]) => {
      capabilities = names
    }
    const status = await this.#nodes.request({
      method: 'GET',
      path,
      timeoutMs,
      order: this.#nodes.order(from),
      reported,
    })
    return { ...(status as object), capabilities }
  }

  /** Reads state that would be stale on a signer that is cut off, failing over if necessary. */
  #readState(
    read: Omit<StateRead, 'order' | 'timeoutMs'>,
    { from, timeoutMs = DEFAULT_TIMEOUT_MS }: ReadOptions,
  ): Promise<unknown> {
    return this.#failover.read({ ...read, timeoutMs, order: this.#nodes.order(from) })
  }
}

/** Returns the caller's options that override the cluster file. */
function explicitOptions({ token, connections }: ClientOptions): Pick<ClientOptions, 'token' | 'connections'> {
  return { connections, ...(token !== undefined && { token }) }
}
