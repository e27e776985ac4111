/**
 * Clients that transfer money between a few accounts in a closed loop, and the history of what they
 * saw. They use the product's own client.
 */
import { randomBytes } from 'node:crypto'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Client } from '../../../src/lib/client/client.js'
import type { ClientResult } from '../../../src/lib/client/verifying/verify-results.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { openPayload, transferPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { signTransaction, type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { Call, LogPosition, Operation } from './checker.js'

export interface TransferOptions {
  client: Client
  clusterId: string
  n: number
  /** A prefix for account names, so that runs on the same cluster use different accounts. */
  prefix: string
  accounts: number
  /** The share of transfers between the first two accounts, which conflict. */
  conflicts: number
  /** The share of transfers that are submitted to two signers at once. */
  doubles: number
  timeoutMs: number
  /** The time until a transfer expires, which must exceed the timeout. By default it never does. */
  lifetimeMs?: number | undefined
  random: SeededRandom
  /** Stops all retries when it aborts. */
  signal?: AbortSignal
}

/** One transfer as its client saw it, and what the signer reported about its path. */
export interface ObservedTransfer extends Call {
  path: 'fast' | 'slow' | null
  ballot: number | null
  verified: boolean
  /** The error code, if the transfer's outcome is unknown. */
  error: string | null
}

const OPENING_BALANCE = 1000
const MAX_AMOUNT = 40
const RETRY_MS = 250
/** Errors after which a client tries again. */
const RETRYABLE_CODES: ReadonlySet<string> = new Set(['UNREACHABLE', 'TIMED_OUT', 'BUSY'])

export class Transfers {
  readonly seen: ObservedTransfer[] = []
  readonly accounts: string[]
  readonly #options: TransferOptions
  readonly #secretKey = Uint8Array.from(randomBytes(32))

  constructor(options: TransferOptions) {
    this.#options = options
    this.accounts = Array.from({ length: options.accounts }, (_, i) => `${options.prefix}${i}`)
  }

  /** Opens all accounts. */
  async open(): Promise<void> {
    await Promise.all(this.accounts.map((account) => this.#send({ op: 'open', account, amount: OPENING_BALANCE })))
  }

  /** Sends transfers until `isOver`; each client sends one after the other, with pauses. */
  async run(clients: number, pauseMs: number, isOver: () => boolean): Promise<void> {
    const work = async () => {
      while (!isOver()) {
        await this.#send(this.#transfer())
        if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs))
      }
    }
    await Promise.all(Array.from({ length: clients }, work))
  }

  #transfer(): Operation {
    const { random, conflicts } = this.#options
    const among = random.fraction() < conflicts ? this.accounts.slice(0, 2) : this.accounts
    const from = random.upTo(among.length - 1)
    const to = (from + 1 + random.upTo(among.length - 2)) % among.length
    return { op: 'transfer', from: among[from] ?? '', to: among[to] ?? '', amount: 1 + random.upTo(MAX_AMOUNT) }
  }

  async #send(operation: Operation): Promise<void> {
    const { clusterId, n, random, doubles, lifetimeMs } = this.#options
    const draft = draftOf(operation)
    const nonce = Uint8Array.from(randomBytes(16))
    const invokedMs = performance.now()
    const transaction = signTransaction(nodeEd25519, clusterId, this.#secretKey, {
      ...draft,
      client: null,
      nonce,
      expiry: lifetimeMs === undefined ? null : Math.ceil((Date.now() + lifetimeMs) / 1000),
      signature: null,
    })
    const call: ObservedTransfer = {
      txId: transactionId(clusterId, transaction),
      operation,
      invokedMs,
      ...(lifetimeMs !== undefined && { expiresMs: invokedMs + lifetimeMs }),
      endedMs: Number.POSITIVE_INFINITY,
      outcome: 'unknown',
      path: null,
      ballot: null,
      verified: false,
      error: null,
    }
    this.seen.push(call)
    const first = random.upTo(n - 1)
    const targets = random.fraction() < doubles ? [first, (first + 1) % n] : [first]
    const answers = await Promise.allSettled(targets.map((to) => this.#submit(transaction, to)))
    call.endedMs = performance.now()
    const results = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
    const executed = results.find(({ status }) => status === 'executed')
    if (executed)
      Object.assign(call, {
        outcome: 'ok',
        ...(executed.index !== null && { place: positionOf(executed, operation) }),
        path: executed.path,
        ballot: executed.ballot,
        verified: executed.verified,
      })
    // A transfer counts as rejected only if all signers reject it, because one may execute it.
    else if (answers.every(isRejection)) call.outcome = 'refused'
    else call.error = answers.map(codeOf).find((code) => code !== 'REJECTED') ?? null
  }

  /** Submits a transaction, and resubmits it after retryable errors until the timeout expires. */
  async #submit(transaction: Transaction, to: number): Promise<ClientResult> {
    const { client, timeoutMs, signal } = this.#options
    const deadline = performance.now() + timeoutMs
    for (let again = false; ; again = true) {
      try {
        return await client.submit(transaction, { to, again, timeoutMs: Math.max(1, deadline - performance.now()) })
      } catch (error) {
        const isRetryable = error instanceof MusigError && RETRYABLE_CODES.has(error.code)
        if (!isRetryable || signal?.aborted || performance.now() + RETRY_MS > deadline) throw error
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
      }
    }
  }
}

function draftOf(operation: Operation) {
  return operation.op === 'open'
    ? openPayload(operation.account, operation.amount)
    : transferPayload(operation.from, operation.to, operation.amount)
}

/**
 * Extracts a transaction's position from a response. Keeps only the transaction's own keys, because
 * the response for a pruned batch has the heights of all keys of the batch.
 */
export function positionOf(
  { batchId, index, position, receipt }: TransactionResult,
  operation: Operation,
): LogPosition {
  const heights = Object.fromEntries(draftOf(operation).deps.map((key) => [key, position[key] ?? 0]))
  const isExpired = receipt?.ok === false && receipt.reason.startsWith('expired ')
  return { batchId: batchId ?? '', index: index ?? -1, heights, accepted: receipt?.ok === true, isExpired }
}

/** Computes throughput, latency and the fast-path share of transfers sent since `sinceMs`. */
export function figuresOf(seen: readonly ObservedTransfer[], sinceMs: number) {
  const counted = seen.filter(({ invokedMs }) => invokedMs >= sinceMs)
  const done = counted.filter(({ outcome }) => outcome === 'ok')
  const seconds = (Math.max(sinceMs, ...counted.map(({ endedMs }) => endedMs)) - sinceMs) / 1000
  const latencies = done.map(({ invokedMs, endedMs }) => endedMs - invokedMs).sort((a, b) => a - b)
  const percentile = (share: number) => round(latencies[Math.ceil(share * latencies.length) - 1] ?? 0)
  const fast = done.filter(({ path }) => path === 'fast').length
  return {
    sent: counted.length,
    executed: done.length,
    refused: counted.filter(({ outcome }) => outcome === 'refused').length,
    unknown: counted.filter(({ outcome }) => outcome === 'unknown').length,
    reasons: reasonsOf(counted),
    perSecond: seconds > 0 ? round(done.length / seconds) : 0,
    latencyMs: { p50: percentile(0.5), p95: percentile(0.95), p99: percentile(0.99) },
    fastShare: done.length > 0 ? Math.round((fast / done.length) * 1000) / 1000 : 0,
    recovered: done.filter(({ ballot }) => (ballot ?? 0) > 0).length,
  }
}

/** How often clients got each error code. */
function reasonsOf(seen: readonly ObservedTransfer[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const { error } of seen) if (error !== null) counts[error] = (counts[error] ?? 0) + 1
  return counts
}

function codeOf(answer: PromiseSettledResult<TransactionResult>): string {
  if (answer.status === 'fulfilled') return answer.value.status === 'rejected' ? 'REJECTED' : answer.value.status
  return answer.reason instanceof MusigError ? answer.reason.code : 'INTERNAL'
}

function isRejection(answer: PromiseSettledResult<TransactionResult>): boolean {
  if (answer.status === 'fulfilled') return answer.value.status === 'rejected'
  return answer.reason instanceof MusigError && answer.reason.code === 'REJECTED'
}

function round(value: number): number {
  return Math.round(value * 10) / 10
}
