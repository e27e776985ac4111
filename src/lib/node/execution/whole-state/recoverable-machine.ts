/**
 * A whole-state machine whose state survives the end of its thread. This class keeps a snapshot and
 * the transactions applied since, and rebuilds the state from them in a new thread. The state is
 * then as if the call that ended the old thread had never been made.
 */
import { equalBytes } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { MachineCode } from '../machine-code.js'
import { MachineEnded, MachineThread, type MachineThreadOptions } from '../threads/machine-thread.js'
import type { ApplyRequest, ApplyResult, SavedState, WholeStateCalls } from '../threads/whole-state-calls.js'

/** When the snapshot is renewed, and how much is kept if it cannot be. */
export const RECOVERY_LIMITS = {
  /** The snapshot is renewed when the log reaches this size, and at least the snapshot's size. */
  logBytes: 8 * 1024 * 1024,
  /** It is also renewed when applying the log took this long, in milliseconds. */
  logMs: 2_000,
  /** If snapshots fail, the log is dropped at this size, and the state cannot be rebuilt. */
  maxLogBytes: 128 * 1024 * 1024,
}
/** Renewals take at most this fraction of the time that is spent on applying transactions. */
const SNAPSHOT_TIME_SHARE = 0.05
/** Estimates of the memory that the log needs for a transaction and for a key, in bytes. */
const TRANSACTION_BYTES = 300
const KEY_BYTES = 100

export interface RecoverableMachineOptions extends MachineThreadOptions {
  recovery?: Partial<typeof RECOVERY_LIMITS> | undefined
}

export class RecoverableMachine {
  /** Called when the state machine has ended a thread. */
  onEnded: (() => void) | undefined
  readonly #limits: typeof RECOVERY_LIMITS
  #thread: MachineThread<WholeStateCalls>
  /** The state before the log, or undefined for the empty state. */
  #base: SavedState | undefined
  /** The requests since `#base`, or undefined if they were dropped. */
  #log: ApplyRequest[] | undefined = []
  #logCost = { bytes: 0, ms: 0 }
  #renewAt: { bytes: number; ms: number }
  /** Whether the thread repeats calls whose failures were already reported. */
  #isRebuilding = false
  /** False once `digest` has ended a thread. It is then no longer called. */
  #hasDigests = true
  #isClosed = false

  constructor(
    readonly code: MachineCode,
    private readonly options: RecoverableMachineOptions,
  ) {
    this.#limits = { ...RECOVERY_LIMITS, ...options.recovery }
    this.#renewAt = { bytes: this.#limits.logBytes, ms: this.#limits.logMs }
    this.#thread = this.#startThread()
  }

  /** The current thread, for calls that do not change the state. */
  get thread(): MachineThread<WholeStateCalls> {
    return this.#thread
  }

  get hasDigests(): boolean {
    return this.#hasDigests
  }

  /** Returns the digest of the state, or 32 zero bytes if the state machine fails. */
  async digest(): Promise<Uint8Array> {
    const failed = new Uint8Array(32)
    return this.#hasDigests ? this.#thread.call('digest').catch(() => failed) : failed
  }

  /** Applies transactions. If this rejects, none of them is part of the state. */
  async apply(request: ApplyRequest): Promise<ApplyResult> {
    const startedAt = performance.now()
    const withoutDigests: ApplyRequest = { ...request, digests: 'none' }
    const result = await this.#thread.call('apply', this.#hasDigests ? request : withoutDigests)
    this.#log?.push(withoutDigests)
    this.#logCost.bytes += sizeOf(request)
    this.#logCost.ms += performance.now() - startedAt
    return request.digests === 'none' || result.digest ? result : { ...result, digest: new Uint8Array(32) }
  }

  /** Records that the thread's state was replaced by a snapshot. */
  onRestored(snapshot: Uint8Array): void {
    this.#setBase({ snapshot, digest: undefined }, 0)
  }

  /**
   * Makes sure that a thread has the current state. Rejects with `MACHINE_FAILED` or `BAD_INPUT` if
   * the state cannot be rebuilt.
   */
  async revive(): Promise<void> {
    if (!this.#thread.isEnded || this.#isClosed) return
    this.#isRebuilding = true
    try {
      await this.#rebuild().catch((error: unknown) => {
        if (!(error instanceof MachineEnded) || this.#isClosed) throw error
        return this.#rebuild()
      })
    } finally {
      this.#isRebuilding = false
    }
  }

  /** Replaces the log by a new snapshot if the log has grown long. The thread may end in that. */
  async renewSnapshotIfDue(): Promise<void> {
    const { bytes, ms } = this.#logCost
    // Without a log, a snapshot that ends the thread would lose the state.
    if (!this.#log || (bytes < this.#renewAt.bytes && ms < this.#renewAt.ms)) return
    const startedAt = performance.now()
    try {
      this.#setBase(await this.#thread.call('save', this.#hasDigests), performance.now() - startedAt)
    } catch (error) {
      if (this.#isClosed) return
      this.options.log?.warn({ err: error }, 'cannot take the snapshot from which a lost state would be rebuilt')
      this.#renewAt = { bytes: Math.max(this.#renewAt.bytes, 2 * bytes), ms: Math.max(this.#renewAt.ms, 2 * ms) }
      await this.revive()
      if (bytes >= this.#limits.maxLogBytes) this.#log = undefined
    }
  }

  close(): void {
    this.#isClosed = true
    this.#thread.close()
  }

  #setBase(base: SavedState, durationMs: number): void {
    this.#base = base
    this.#log = []
    this.#logCost = { bytes: 0, ms: 0 }
    this.#renewAt = {
      bytes: Math.max(this.#limits.logBytes, base.snapshot.length),
      ms: Math.max(this.#limits.logMs, durationMs / SNAPSHOT_TIME_SHARE),
    }
  }

  async #rebuild(): Promise<void> {
    if (!this.#log) throw new MusigError('MACHINE_FAILED', 'the state machine provided no recent snapshot')
    const thread = this.#startThread()
    this.#thread = thread
    await thread.ready
    if (this.#base) await this.#restore(this.#base)
    const startedAt = performance.now()
    for (const request of this.#log) await thread.call('apply', request)
    // Repeated rebuilds thus lead to a new snapshot, after which they are short.
    this.#logCost.ms += performance.now() - startedAt
  }

  async #restore({ snapshot, digest }: SavedState): Promise<void> {
    await this.#thread.call('restore', snapshot)
    if (digest && this.#hasDigests && !equalBytes(await this.#thread.call('digest'), digest))
      throw new MusigError('MACHINE_FAILED', 'the state machine has another digest after restoring its own snapshot')
  }

  #startThread(): MachineThread<WholeStateCalls> {
    const { log, limits, onFailure, onEnded } = this.options
    return new MachineThread<WholeStateCalls>(this.code, 'whole-state', {
      ...{ log, limits },
      onFailure: (...failure) => this.#isRebuilding || onFailure?.(...failure),
      onEnded: (error) => {
        if (error.step?.call === 'digest') this.#hasDigests = false
        onEnded?.(error)
        this.onEnded?.()
      },
    })
  }
}

function sizeOf({ transactions: { bytes, keys, keyCounts } }: ApplyRequest): number {
  return bytes.length + TRANSACTION_BYTES * keyCounts.length + KEY_BYTES * keys.length
}
