/**
 * A peer, or a signer whose records are gone, that begins from a snapshot. Runs the core's
 * `SnapshotJoin` with a state machine for the trial, which is not the one that readers see. Has the
 * confirmed snapshot written to the store, all at once; then the member starts again from there.
 */
import type { Logger } from 'pino'
import { MusigError } from '../../base/errors.js'
import {
  asLeft,
  decodeEntry,
  encodeEntry,
  lastingEntries,
  outlinesIn,
  toldEntries,
} from '../../core/journal/history-entries.js'
import { begunJournal, encodeSnapshot } from '../../core/journal/snapshot.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { Effect } from '../../core/steppable.js'
import { SnapshotJoin, type SnapshotJoinOptions } from '../../learner/snapshot-join.js'
import type { TrialMachine } from '../../learner/trial-machine.js'
import { flatMemory } from '../../memory/flat-memory.js'
import { Executor } from '../execution/executor.js'
import type { LoadedMachine } from '../execution/machine-file.js'
import { outlineOf, stateOf } from '../store/checkpoint.js'
import type { Begun } from '../store/store.js'

/** What a store begins with. `records`: how many records it takes the place of. */
export type BegunAt = (records: number) => Begun

export interface BeginningOptions extends Omit<SnapshotJoinOptions, 'trialMachine'> {
  manifest: Manifest
  /** The state machine for the trial alone; it ends with it. */
  machine: LoadedMachine
  log: Logger
  /** Makes the confirmed snapshot durable. */
  begin: (begun: BegunAt) => Promise<void>
  /** That is done, and the member can start from it. */
  done: () => void
  /** The snapshot cannot be made durable. */
  failed: (error: MusigError) => void
}

/** How often the log says that nothing is confirmed yet, in milliseconds. */
const REMIND_MS = 60_000

export class Beginning {
  readonly steppable: SnapshotJoin
  readonly #options: BeginningOptions
  readonly #executor: Executor
  #told = ''
  #remindedAt = performance.now()

  constructor(options: BeginningOptions) {
    const { machine } = options
    this.#options = options
    this.#executor = new Executor(machine)
    this.steppable = new SnapshotJoin({
      ...options,
      memory: flatMemory(),
      trialMachine: trialMachineOf(this.#executor),
    })
  }

  close(): void {
    this.#executor.machine.close()
  }

  /** To be called after each step of `steppable`. */
  stepped(effects: readonly Effect[]): void {
    this.#tell()
    for (const effect of effects) if (effect.type === 'begin') this.#begin(effect)
  }

  #tell(): void {
    const { phase, signer, ...progress } = this.steppable.progress
    const { log } = this.#options
    if (phase === 'over') return
    if (`${phase} ${signer}` !== this.#told) log.info({ signer, ...progress }, WORDS[phase])
    else if (performance.now() - this.#remindedAt > REMIND_MS)
      log.warn({ signer, ...progress }, `no snapshot is confirmed yet: ${WORDS[phase]}`)
    else return
    this.#told = `${phase} ${signer}`
    this.#remindedAt = performance.now()
  }

  #begin({ executed, past, changes, confirmedBy }: Effect & { type: 'begin' }): void {
    const { manifest, begin, log, done, failed } = this.#options
    const state = unlessFailed(() => stateOf(this.#executor.machine), undefined)
    if (!state) return
    const machine = { ...state, parts: [...state.parts] }
    const begun: BegunAt = (records) => {
      const journal = begunJournal({ records, executed, changes: [...changes] })
      return { past, journal: encodeSnapshot(manifest.clusterId, journal), machine }
    }
    begin(begun).then(
      () => {
        log.info(
          { executed, confirmedBy, bytes: machine.parts.reduce((sum, { length }) => sum + length, 0) },
          'begins from a snapshot that enough signers have confirmed',
        )
        done()
      },
      (error: unknown) =>
        failed(error instanceof MusigError ? error : new MusigError('STORE_FAILED', String(error), { cause: error })),
    )
  }
}

const WORDS = {
  choosing: 'no signer within reach has a snapshot for it',
  asking: 'asks for a snapshot',
  fetching: 'fetches a snapshot',
  rehearsing: 'compares what follows from a snapshot with what signers say',
} as const

function trialMachineOf(executor: Executor): TrialMachine {
  return {
    restore: (past, state, logs) => {
      const restoring = executor.restoring(state, (number) => decodeEntry(past[number] ?? new Uint8Array()))
      for (const entry of asLeft(outlinesIn(past))) restoring.entry(entry)
      restoring.end(logs, undefined)
    },
    execute: (executed, isLasting) =>
      unlessFailed(() => {
        const outline = outlineOf(executed, executor.execute(executed))
        return (isLasting ? lastingEntries(outline) : toldEntries(outline)).map(encodeEntry)
      }, []),
    // No signer has an empty digest.
    machineDigest: () => unlessFailed(() => executor.statedDigest, undefined) ?? '',
  }
}

/**
 * Runs `work`, or gives `otherwise` if the state machine has failed for good. Its owner hears of
 * that failure and ends this peer.
 */
function unlessFailed<T>(work: () => T, otherwise: T): T {
  try {
    return work()
  } catch (error) {
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED') return otherwise
    throw error
  }
}
