/**
 * The state machine on which a downloaded snapshot is verified. It applies batches immediately,
 * because none of its state is made durable before the snapshot is confirmed.
 */
import type { Id } from '../../base/bytes.js'
import type { ExecutedBatch } from '../../core/events-and-effects.js'
import type { KeyLogs } from '../../core/ordering/dependency-key-logs.js'

export interface VerificationMachine {
  /**
   * Replaces the whole state with a snapshot. `history` holds the encoded history entries, and
   * `logs` the key logs derived from them. Throws if the state cannot be read.
   */
  restore(history: readonly Uint8Array[], state: Uint8Array, logs: KeyLogs): void
  /** Applies a batch, and returns the encoded history entries that a snapshot would hold for it. */
  execute(executed: ExecutedBatch, usesRetainedHistory: boolean): Uint8Array[]
  /** The digest of the present state. */
  machineDigest(): Id
}
