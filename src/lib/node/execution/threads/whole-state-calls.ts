/**
 * The calls of a machine thread that runs a whole-state machine. If a method throws or returns an
 * invalid value, the failure is reported and replaced by a result that is identical at every node,
 * so that one transaction cannot stop the whole cluster.
 */
import { type Id, shorten } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import type { Position, Receipt } from '../../../state-machines/state-machine.js'
import type { MachineCall } from '../state-machine-monitor.js'
import { type MachineHost, messageOf } from './machine-host.js'
import { type PackedTransactions, unpackTransactions } from './packed-transactions.js'
import { wholeStateMethodsOf } from './whole-state-methods.js'

/** The reason for rejecting a transaction on which `check` fails. */
export const CHECK_FAILED = 'the state machine fails on it'

/** What one transaction did. */
export interface Applied {
  receipt: Receipt
  durationMs: number
}

export interface WholeStateCalls {
  /** The digest of the empty state, or undefined if the state machine failed to compute it. */
  initialDigest(): Uint8Array | undefined
  check(transactions: PackedTransactions): Promise<(string | undefined)[]>
  apply(transactions: PackedTransactions, positions: readonly Position[]): Promise<Applied[]>
  query(path: string): Promise<unknown>
  keysOf(path: string): Promise<readonly string[] | undefined>
  /** Returns 32 zero bytes if the state machine fails. */
  digest(): Promise<Uint8Array>
  /** Throws `MACHINE_FAILED` if the state machine fails, as does `restore`. */
  snapshot(): Promise<Uint8Array>
  restore(snapshot: Uint8Array): Promise<void>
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

  async function orThrow<T>(call: MachineCall, work: () => T | Promise<T>): Promise<T> {
    host.begin(call)
    try {
      return await work()
    } catch (error) {
      host.failed(call, error)
      throw new MusigError('MACHINE_FAILED', `the state machine failed in ${call}: ${shorten(messageOf(error), 200)}`)
    }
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
    async apply(packed, positions) {
      const applied: Applied[] = []
      for (const transaction of unpackTransactions(packed)) {
        const given = positions[applied.length]
        invariant(given, 'each transaction has a position')
        const { batchId, index, heights, txId } = given
        const failed: Receipt = { ok: false, reason: 'the state machine failed' }
        const startedAt = performance.now()
        const work = () => machine.apply(transaction, { batchId, index, heights, txId })
        const receipt = await orDefault<Receipt>('apply', work, failed, applied.length, txId)
        applied.push({ receipt, durationMs: performance.now() - startedAt })
      }
      return applied
    },
    query: (path) => orDefault('query', () => machine.query(path), undefined),
    keysOf: (path) => orDefault('query', () => machine.keysOf(path), undefined),
    digest: () => orDefault<Uint8Array>('digest', machine.digest, new Uint8Array(32)),
    snapshot: () => orThrow('snapshot', machine.snapshot),
    restore: (snapshot) => orThrow('restore', () => machine.restore(snapshot)),
  }
}
