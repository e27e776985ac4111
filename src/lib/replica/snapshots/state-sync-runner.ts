/**
 * Runs state sync for a peer, or for a signer that has lost its records. It drives `StateSync`
 * with a separate state machine, which verifies the snapshot and is not visible to readers. The
 * confirmed snapshot is written to the store atomically, and the node then restarts from it.
 */
import type { Logger } from 'pino'
import { MusigError } from '../../base/errors.js'
import type { Effect } from '../../core/events-and-effects.js'
import {
  decodeEntry,
  decodeSummaries,
  encodeEntry,
  fullHistoryEntries,
  retainedHistoryEntries,
  toRestorableSummaries,
} from '../../core/journal/execution-history-entries.js'
import { encodeSnapshot, type Snapshot, snapshotAfterStateSync } from '../../core/journal/snapshot.js'
import type { Manifest } from '../../core/model/manifest.js'
import { decodeReconfiguration } from '../../core/model/reconfiguration.js'
import { Executor } from '../../execution/executor.js'
import type { LoadedMachine } from '../../execution/loaded-machine.js'
import { StateSync, type StateSyncOptions } from '../../protocols/state-sync/state-sync.js'
import type { VerificationMachine } from '../../protocols/state-sync/verifying-machine.js'
import { compactMemory } from '../../storage/indexes/indexes.js'
import type { StateSyncBase } from '../../storage/leveldb-record-store.js'
import { captureMachineState, summarizeBatch } from '../checkpoints/checkpoint.js'

/**
 * Builds the initial content of a store from a confirmed snapshot. `records` is the number of
 * existing records that the snapshot replaces. `own` is what a signer carries over from them.
 */
export type SnapshotBaseFactory = (records: number, own?: Pick<Snapshot, 'open' | 'isIntact'>) => StateSyncBase

/** The epoch of a confirmed snapshot, and the root signers of its batches in that epoch. */
export interface SnapshotEpoch {
  epoch: number
  rootSigners: ReadonlySet<number>
}

export interface StateSyncRunnerOptions extends Omit<StateSyncOptions, 'trialMachine'> {
  manifest: Manifest
  /** The state machine that verifies the snapshot. It is closed when the state sync ends. */
  machine: LoadedMachine
  log: Logger
  /** Makes the confirmed snapshot durable. */
  persistSnapshot: (makeBase: SnapshotBaseFactory, epoch: SnapshotEpoch) => Promise<void>
  /** Called when the snapshot is durable, so that the node can restart from it. */
  done: () => void
  /** Called if the snapshot cannot be made durable. */
  failed: (error: MusigError) => void
}

/** The interval between warnings that no snapshot is confirmed yet, in milliseconds. */
const REMIND_MS = 60_000

export class StateSyncRunner {
  readonly steppable: StateSync
  readonly #options: StateSyncRunnerOptions
  readonly #executor: Executor
  #loggedProgress = ''
  #remindedAt = performance.now()

  constructor(options: StateSyncRunnerOptions) {
    const { machine } = options
    this.#options = options
    this.#executor = new Executor(machine)
    this.steppable = new StateSync({
      ...options,
      memory: compactMemory(),
      trialMachine: verificationMachineOf(this.#executor),
    })
  }

  close(): void {
    this.#executor.machine.close()
  }

  /** Logs progress and installs a confirmed snapshot. Call this after each step of `steppable`. */
  stepped(effects: readonly Effect[]): void {
    this.#logProgress()
    for (const effect of effects) if (effect.type === 'begin') this.#installSnapshot(effect)
  }

  #logProgress(): void {
    const { phase, signer, ...progress } = this.steppable.progress
    const { log } = this.#options
    if (phase === 'over') return
    if (`${phase} ${signer}` !== this.#loggedProgress) log.info({ signer, ...progress }, PHASE_MESSAGES[phase])
    else if (performance.now() - this.#remindedAt > REMIND_MS)
      log.warn({ signer, ...progress }, `no snapshot is confirmed yet: ${PHASE_MESSAGES[phase]}`)
    else return
    this.#loggedProgress = `${phase} ${signer}`
    this.#remindedAt = performance.now()
  }

  #installSnapshot({
    executed,
    past: history,
    changes: reconfigurations,
    confirmedBy,
  }: Effect & { type: 'begin' }): void {
    const { manifest, persistSnapshot: begin, log, done, failed } = this.#options
    const state = unlessFailed(() => captureMachineState(this.#executor.machine), undefined)
    if (!state) return
    const machine = { ...state, parts: [...state.parts] }
    const makeBase: SnapshotBaseFactory = (records, own) => {
      const journal = { ...snapshotAfterStateSync({ records, executed, changes: [...reconfigurations] }), ...own }
      return { history, journal: encodeSnapshot(manifest.clusterId, journal), machine }
    }
    const [rootSigners, latest] = [new Set<number>(), reconfigurations.at(-1)]
    for (const entry of decodeSummaries(history, false)) {
      if (entry.type !== 'batch') continue
      if (entry.id === latest?.batchId) rootSigners.clear()
      else rootSigners.add(entry.initiator)
    }
    const { epoch } = latest ? decodeReconfiguration(latest.transaction) : manifest
    begin(makeBase, { epoch, rootSigners }).then(
      () => {
        log.info(
          { executed, confirmedBy, bytes: machine.parts.reduce((sum, { length }) => sum + length, 0) },
          'starting from a snapshot that enough signers have confirmed',
        )
        done()
      },
      (error: unknown) =>
        failed(error instanceof MusigError ? error : new MusigError('STORE_FAILED', String(error), { cause: error })),
    )
  }
}

const PHASE_MESSAGES = {
  choosing: 'no reachable signer offers a snapshot',
  asking: 'requesting a snapshot',
  fetching: 'downloading a snapshot',
  rehearsing: 'verifying the snapshot against the state that the signers report',
} as const

function verificationMachineOf(executor: Executor): VerificationMachine {
  return {
    restore: (history, state, logs) => {
      const restoring = executor.beginRestore(state, (number) => decodeEntry(history[number] ?? new Uint8Array()))
      for (const entry of toRestorableSummaries(decodeSummaries(history))) restoring.entry(entry)
      restoring.end(logs, undefined)
    },
    execute: (executed, usesRetainedHistory) =>
      unlessFailed(() => {
        const summary = summarizeBatch(executed, executor.execute(executed))
        return (usesRetainedHistory ? retainedHistoryEntries(summary) : fullHistoryEntries(summary)).map(encodeEntry)
      }, []),
    // If the machine has no digest, return an empty one, which matches no signer's digest.
    machineDigest: () => unlessFailed(() => executor.reportedDigest, undefined) ?? '',
  }
}

/**
 * Returns the result of `work`, or `fallback` if the state machine has failed permanently. The
 * machine reports that failure separately, to the node that loaded it.
 */
function unlessFailed<T>(work: () => T, fallback: T): T {
  try {
    return work()
  } catch (error) {
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED') return fallback
    throw error
  }
}
