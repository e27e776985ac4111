/**
 * A client of the simulated replicas. The API's code builds its responses, and the client's code
 * verifies them. Some are forged on the way. Whatever passes must match the honest history.
 */
import assert from 'node:assert/strict'
import type { Id } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Culprits, FalseResponse, Unproved } from '../../../src/lib/client/connections/culprits.js'
import type { Endpoint } from '../../../src/lib/client/connections/endpoints.js'
import type { NodeConnections } from '../../../src/lib/client/connections/node-connections.js'
import { requestKey } from '../../../src/lib/client/reading/request-key.js'
import { ResultVerifier } from '../../../src/lib/client/verifying/result-verifier.js'
import { readResult, verifyResults } from '../../../src/lib/client/verifying/verify-results.js'
import { type NodeState, transactionResponse } from '../../../src/lib/node/api/reads/response-builders.js'
import { reconfigurationsResponse } from '../../../src/lib/node/api/reads/serve-chain-of-reconfigurations.js'
import { proveResults } from '../../../src/lib/node/api/writes/add-proofs.js'
import type { Replica } from '../../../src/lib/node/replica/replica.js'
import type { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import type { KeyValue } from '../../../src/lib/protocol/contract/proofs.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { BatchTimeline } from '../../../src/lib/protocol/diagnostics/batch-timeline.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { Dice } from '../dice.js'
import { TOGGLED_KEY } from './application.js'
import type { Cluster } from './cluster.js'
import { FAKE, type Host } from './host.js'

export const KEYS = ['hot', 'other', 'rare', TOGGLED_KEY]
const LIFETIME_SECONDS = 58
const TIMEOUT_MS = 5_000
const COMMIT_MS = 30_000
const FORGED_SHARE = 0.2
const NODE_URL = new URL('http://node.invalid')

export interface Write {
  txId: Id
  transaction: Transaction
  /** The virtual time of the expiry. */
  expiresAt: number
  acceptedBy: Replica[]
}

/** A node, with its response to the request in progress. */
type Responder = Endpoint & { replica: Replica; response: object }

export class Client {
  readonly writes: Write[] = []
  isLoading = false
  readonly #dice: Dice
  readonly #readDice: Dice
  /** The verified results that no honest node has committed yet. */
  readonly #uncommitted = new Map<() => boolean, string>()
  readonly #nodes = {
    culprits: new Culprits(() => {}),
    session: { recordProved: () => {}, recordUncovered: () => {}, recordClaim: () => {} },
    request: async ({ path, order: [{ replica, response }] }: { path: string; order: [Responder] }) =>
      path.startsWith('/api/values')
        ? response
        : asJson(reconfigurationsResponse(replica.journal, new URL(path, NODE_URL))),
  } as unknown as NodeConnections
  readonly #verifier: ResultVerifier

  constructor(private readonly cluster: Cluster) {
    this.#dice = new Dice(`client/${cluster.variation.seed}`)
    this.#readDice = new Dice(`reads/${cluster.variation.seed}`)
    this.#verifier = new ResultVerifier(this.#nodes, () => cluster.genesis)
    this.#verifier.crypto = async () => FAKE
  }

  /** Sends bursts of writes, repeats earlier ones, and reads, until `isLoading` is cleared. */
  async load(): Promise<void> {
    const [{ cluster }, dice] = [this, this.#dice]
    for (this.isLoading = true; this.isLoading; await cluster.sleep(dice.pick([5, 200, 800, 1500]))) {
      const keys = () =>
        dice.pick([
          ['hot'],
          ['hot'],
          ['hot', 'other'],
          ['hot', TOGGLED_KEY],
          [dice.pick(KEYS)],
          [`own:${this.writes.length}`],
        ])
      const burst = Array.from({ length: dice.pick([1, 1, 4]) }, () =>
        this.newWrite(keys(), dice.chance(0.1) ? 2 : this.usualLifetimeSeconds),
      )
      if (dice.chance(0.3)) burst.push(dice.pick(this.writes))
      cluster.spawn(this.write(dice.pick(cluster.members), burst))
      if (dice.chance(0.1)) cluster.spawn(this.write(dice.pick(cluster.members), burst))
      if (dice.chance(0.5))
        cluster.spawn(
          this.read(dice.pick([...cluster.members, ...cluster.peers]), dice.pick(['hot', ...KEYS]), dice.chance(0.7)),
        )
    }
  }

  /** Without retention, the library gives a transaction no expiry. Runs with a focus do the same. */
  get usualLifetimeSeconds(): number | null {
    const { variation, manifest } = this.cluster
    return variation.isFocused && manifest.retentionSeconds === undefined ? null : LIFETIME_SECONDS
  }

  newWrite(deps: string[], lifetimeSeconds: number | null = LIFETIME_SECONDS): Write {
    const { time, genesis } = this.cluster
    const expiry = lifetimeSeconds === null ? null : Math.ceil(time.newClock().wallMs() / 1000) + lifetimeSeconds
    const transaction = {
      deps,
      expiry,
      payload: Uint8Array.of(1),
      nonce: this.#dice.bytes(16),
      client: null,
      signature: null,
    }
    const txId = transactionId(genesis.clusterId, transaction)
    // A transaction without an expiry may be dropped at any time, if the cluster adopts retention.
    const write = { txId, transaction, expiresAt: time.now + 1000 * (lifetimeSeconds ?? 0), acceptedBy: [] }
    this.writes.push(write)
    return write
  }

  /** Submits writes once. Resolves with whether the receipt of the last one was verified. */
  async write(host: Host<Voting>, writes: readonly Write[]): Promise<boolean> {
    const [{ replica }, { txId }] = [host, writes.at(-1) as Write]
    if (!replica || replica.role.passiveState) return false
    const replies = await replica.role.submit(writes.map(({ transaction }) => transaction)).catch(ignoreRefusal)
    for (const [i, { status }] of (replies ?? []).entries()) if (status === 'taken') writes[i]?.acceptedBy.push(replica)
    const { executor, results } = replica
    const isExecuted = () => isServing(host, replica) && executor.isExecuted(txId)
    if (!(await executor.queue.until(isExecuted, TIMEOUT_MS)) || !isExecuted()) return false
    const [result, keys] = [resultAt(replica, txId), this.#dice.pick(['bls', 'link'] as const)]
    const proof = await proveResults({ certify: (subjects) => results.certify(subjects, keys) }, [result])
    const forgeries = [{ receipt: { ok: true } }, { index: Number(result.index) + 1 }, { position: { hot: 0 } }]
    return this.#verify(host, replica, forgeries, async (sender, forgery) => {
      const verification = { nodes: this.#nodes, verifier: this.#verifier }
      const sent = this.cluster.responseOf(host, 'receipt', asJson({ result: { ...result, ...forgery }, proof }))
      const read = readResult(verification, sender, sent?.result ?? {}, txId)
      await verifyResults(verification, sender, [read], sent?.proof ?? {}, TIMEOUT_MS)
      if (!read.verified) return false
      await this.#awaitCommit(`the receipt of ${txId}`, () => this.cluster.history.results.has(txId))
      this.cluster.history.checkResult(txId, read)
      this.cluster.totals['verified receipts']++
      return true
    })
  }

  /** Reads a key. Resolves with undefined if the host does not answer. */
  async read(host: Host, key: string, fresh: boolean): Promise<{ isVerified: boolean; height: number } | undefined> {
    const { history, totals } = this.cluster
    const [{ replica }, least] = [host, fresh ? history.heightOf(key) : 0]
    const keys = this.#readDice.chance(this.cluster.variation.moves.keylessReadShare) ? null : [key]
    if (!replica?.hasState || (fresh && !(await replica.readBarrier(keys, TIMEOUT_MS)))) return undefined
    const { executor, results } = replica
    const ordered = executor.executedBatches + executor.queue.lag
    const find = (): KeyValue | undefined =>
      isServing(host, replica) && executor.executedBatches >= ordered
        ? results.values.read([key], executor.executedBatches)?.[0]
        : undefined
    await executor.queue.until(() => find() !== undefined, TIMEOUT_MS)
    const value = find()
    if (!value) return undefined
    const { epoch, height } = value
    if (!host.identity.isByzantine) {
      history.checkValue(value)
      assert.ok(height >= least, `${host.name} read ${key} at height ${height} after a write at height ${least}`)
    }
    const subjects = [{ type: 'value' as const, epoch, key, height }]
    const certificate = await results.certify(subjects)
    const proof = typeof certificate === 'string' ? null : certificate.prove(subjects)
    const isVerified = await this.#verify(
      host,
      replica,
      [{ text: '1' }, { text: null }, { height: 0 }],
      async (sender, forgery) => {
        sender.response =
          this.cluster.responseOf(host, 'value', asJson({ values: [{ ...value, ...forgery }], proof })) ?? {}
        const reply = await requestKey(this.#nodes, this.#verifier, sender, {
          key,
          fresh,
          prove: true,
          timeoutMs: TIMEOUT_MS,
        })
        if (!reply.isProved) return false
        const hasCommitted = (member: Host) =>
          member.replica?.state === 'running' && member.replica.executor.heightOf(key) >= reply.stored.height
        if (host.identity.isByzantine)
          await this.#awaitCommit(`a value of ${key}`, () => this.cluster.honestMembers.some(hasCommitted))
        history.checkValue(reply.stored)
        totals['verified reads']++
        return true
      },
    )
    return { isVerified, height }
  }

  /** A result can be certified before any honest node commits its batch to the history. */
  async #awaitCommit(what: string, isCommitted: () => boolean): Promise<void> {
    const { cluster } = this
    if (cluster.variation.moves.maxCommitDelayMs === 0) return
    this.#uncommitted.set(isCommitted, what)
    await cluster.within(Number.POSITIVE_INFINITY, isCommitted)
    this.#uncommitted.delete(isCommitted)
  }

  /** Throws if a verified result is still not committed. The honest nodes must have caught up. */
  async checkCommitted(): Promise<void> {
    for (const [isCommitted, what] of [...this.#uncommitted])
      assert.ok(await this.cluster.within(COMMIT_MS, isCommitted), `${what} was verified, but is never committed`)
  }

  /** Checks a response, sometimes after a forged copy. An honest node must never be blamed. */
  async #verify(
    host: Host,
    replica: Replica,
    forgeries: readonly object[],
    check: (sender: Responder, forgery?: object) => Promise<boolean>,
  ): Promise<boolean> {
    if (!isServing(host, replica)) return false
    const sender = { name: host.name, url: NODE_URL, replica } as Responder
    const refused = (error: unknown): false => {
      if (!(error instanceof (host.identity.isByzantine ? Unproved : FalseResponse))) throw error
      this.cluster.totals['refused forgeries']++
      return false
    }
    if (this.#dice.chance(FORGED_SHARE)) await check(sender, this.#dice.pick(forgeries)).catch(refused)
    return host.identity.isByzantine ? check(sender).catch(refused) : check(sender)
  }
}

/** What the API of a replica says about a transaction. */
export function resultAt(replica: Replica, txId: Id): TransactionResult {
  return asJson(transactionResponse(stateOf(replica), txId))
}

export function stateOf(replica: Replica): NodeState {
  return {
    ...{ executor: replica.executor, rounds: new Map(), timeline: new BatchTimeline(), sinks: () => [] },
    get journal() {
      return replica.journal
    },
    get manifest() {
      return replica.journal.manifest
    },
  }
}

export function isServing(host: Host, replica: Replica): boolean {
  return host.replica === replica && replica.state !== 'stopped'
}

export function asJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value))
}

/** A replica that has failed reports that to its host. */
export function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof MusigError)) throw error
}
