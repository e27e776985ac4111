/**
 * The calls of a machine thread that runs a whole-state machine. If a method throws or returns an
 * invalid value, the failure is reported and replaced by a result that is identical at every node,
 * so that one transaction cannot stop the whole cluster.
 */
import { type Id, shorten, toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import type { MachineCall } from '../../../protocol/contract/machine-status.js'
import { queryFailure } from '../../../protocol/machines/query-answers.js'
import { type Position, type Receipt, withTimeMs } from '../../../protocol/machines/state-machine.js'
import { copyTransaction, messageOf } from '../../../protocol/machines/untrusted-calls.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { MachineHost } from './machine-host.js'
import { type PackedTransactions, unpackTransactions } from './packed-transactions.js'
import { wholeStateMethodsOf } from './whole-state-methods.js'

/** The reason for rejecting a transaction on which `check` fails. */
export const CHECK_FAILED = 'the state machine fails on it'

/**
 * The time per request that may be spent on computing a state digest after each transaction, in
 * milliseconds. Once it is used up, the digest is computed only at the end.
 */
const DIGEST_BUDGET_MS = 20

/** Transactions to apply, in order. */
export interface ApplyRequest {
  transactions: PackedTransactions
  positions: readonly Position[]
  /** Whether `check` runs before `apply`, and its reason becomes a failed receipt. */
  checksFirst: boolean
  /** After which transactions the digest of the state is computed. */
  digests: 'each' | 'last' | 'none'
}

export interface ApplyResult {
  applied: { receipt: Receipt; durationMs: number; digest: Id | undefined }[]
  /** The digest after the last transaction. */
  digest: Uint8Array | undefined
}

/** A snapshot, and the digest that the state must have when the snapshot is restored. */
export interface SavedState {
  snapshot: Uint8Array
  digest: Uint8Array | undefined
}

export interface WholeStateCalls {
  /** The digest of the empty state, or undefined if the state machine failed to compute it. */
  initialDigest(): Uint8Array | undefined
  check(transactions: PackedTransactions): Promise<(string | undefined)[]>
  apply(request: ApplyRequest): Promise<ApplyResult>
  /** Throws `MACHINE_FAILED` if the state machine fails. */
  query(path: string): Promise<unknown>
  keysOf(path: string): Promise<readonly string[] | undefined>
  /** Returns 32 zero bytes if the state machine fails. */
  digest(): Promise<Uint8Array>
  /** Throws `MACHINE_FAILED` if the state machine fails, as does `restore`. */
  snapshot(): Promise<Uint8Array>
  restore(snapshot: Uint8Array): Promise<void>
  /** Converts a snapshot of the previous version. Returns undefined if there is no migration. */
  migrate(snapshot: Uint8Array): Promise<Uint8Array | undefined>
  /** Like `snapshot`, but a failure is not counted, because the node does not depend on it. */
  save(withDigest: boolean): Promise<SavedState>
}

export async function createWholeStateCalls(host: MachineHost): Promise<WholeStateCalls> {
  const machine = await wholeStateMethodsOf(host)

  async function orDefault<T>(call: MachineCall, work: () => T | Promise<T>, fallback: T, index = 0, txId?: Id) {
    host.begin(call, index, txId)
    try {
      return await work()
    } catch (error) {
      host.failed(call, error, txId)
      return fallback
    }
  }

  async function orThrow<T>(
    call: 'query' | 'snapshot' | 'restore' | 'migrate',
    work: () => T | Promise<T>,
  ): Promise<T> {
    host.begin(call)
    try {
      return await work()
    } catch (error) {
      if (call !== 'migrate') host.failed(call, error)
      if (call === 'query') throw queryFailure(error)
      throw new MusigError('MACHINE_FAILED', `the state machine failed in ${call}: ${shorten(messageOf(error), 200)}`)
    }
  }

  const digest = () => orDefault<Uint8Array>('digest', machine.digest, new Uint8Array(32))

  async function receiptOf(transaction: Transaction, position: Position, checksFirst: boolean): Promise<Receipt> {
    const { batchId, index, heights, txId, timeMs } = position
    if (checksFirst) {
      const reason = await orDefault('check', () => machine.check(copyTransaction(transaction)), CHECK_FAILED, 0, txId)
      if (reason !== undefined) return { ok: false, reason }
    }
    const work = () => machine.apply(transaction, withTimeMs({ batchId, index, heights, txId }, timeMs))
    return orDefault<Receipt>('apply', work, { ok: false, reason: 'the state machine failed' }, 0, txId)
  }

  // The first call that a program receives is always `digest`.
  host.begin('digest')
  const initialDigest = await Promise.resolve()
    .then(machine.digest)
    .catch(() => undefined)

  return {
    initialDigest: () => initialDigest,
    async check(packed) {
      const reasons: (string | undefined)[] = []
      for (const transaction of unpackTransactions(packed))
        reasons.push(await orDefault('check', () => machine.check(transaction), CHECK_FAILED, reasons.length))
      return reasons
    },
    async apply({ transactions, positions, checksFirst, digests }) {
      const applied: ApplyResult['applied'] = []
      let digestBudgetMs = digests === 'each' ? DIGEST_BUDGET_MS : 0
      for (const transaction of unpackTransactions(transactions)) {
        const position = positions[applied.length]
        invariant(position, 'each transaction has a position')
        const startedAt = performance.now()
        const receipt = await receiptOf(transaction, position, checksFirst)
        const appliedAt = performance.now()
        const after = digestBudgetMs > 0 && applied.length + 1 < positions.length ? toHex(await digest()) : undefined
        if (after !== undefined) digestBudgetMs -= performance.now() - appliedAt
        applied.push({ receipt, durationMs: appliedAt - startedAt, digest: after })
      }
      return { applied, digest: digests === 'none' ? undefined : await digest() }
    },
    query: (path) => orThrow('query', () => machine.query(path)),
    keysOf: (path) => orDefault('query', () => machine.keysOf(path), undefined),
    digest,
    snapshot: () => orThrow('snapshot', machine.snapshot),
    restore: (snapshot) => orThrow('restore', () => machine.restore(snapshot)),
    migrate: (snapshot) => orThrow('migrate', () => machine.migrate(snapshot)),
    async save(withDigest) {
      host.begin('snapshot')
      const snapshot = await machine.snapshot()
      return { snapshot, digest: withDigest ? await digest() : undefined }
    },
  }
}
