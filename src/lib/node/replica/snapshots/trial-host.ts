/**
 * Provides a trial with what a replica has: a value store, a runtime, tables and records. All of
 * them are disposable, except for the values of a snapshot that is confirmed.
 */
import { MusigError, present } from '../../../base/errors.js'
import type { ReconfigurationChain } from '../../../protocol/following/chain-verification.js'
import { Learner } from '../../../protocol/following/learner.js'
import { compactMemory, type Indexes } from '../../../protocol/indexes/indexes.js'
import { isKeyedMachine } from '../../../protocol/machines/state-machine-versions.js'
import { encodeRecord, recordCodec } from '../../../protocol/model/write-ahead-log-records.js'
import type { Download } from '../../../protocol/state-sync/download.js'
import type { TrialHandle } from '../../../protocol/state-sync/state-sync.js'
import { Executor } from '../../execution/executor.js'
import type { MachineRuntime } from '../../execution/machine-runtime.js'
import type { AppendOnlyFile } from '../../storage/append-only-file.js'
import { inGroups, LazyValueStore } from '../../storage/checkpoint-values.js'
import { deleteIncomingValues, incomingPath, sealIncomingValues } from '../../storage/incoming-values.js'
import { openIndexes } from '../../storage/index-file.js'
import { ListFile } from '../../storage/length-prefixed-list.js'
import { DISK_ADVICE, storeError } from '../../storage/store-errors.js'
import { makeFolder } from '../../storage/store-folder.js'
import { openVersion } from '../application.js'
import { captureCheckpointState } from '../checkpoints/checkpoint.js'
import type { ReplicaOptions } from '../options.js'
import { SnapshotTrial, type TrialResult } from './snapshot-trial.js'

export interface TrialHostOptions extends Pick<ReplicaOptions, 'config' | 'clock' | 'crypto' | 'log' | 'failed'> {
  confirm: number
  newFile: () => AppendOnlyFile
  /** Called once the confirmed state is ready to be installed. */
  confirmed: (result: TrialResult) => void
}

export class TrialHost implements TrialHandle {
  trial: SnapshotTrial | undefined
  error: Error | undefined
  /** Resolves when the work so far has ended: after `confirm` or `discard`, nothing is open. */
  settled: Promise<void>
  readonly #values: LazyValueStore
  readonly #records: ListFile
  readonly #indexes: Indexes
  #runtime: MachineRuntime | undefined
  #executor: Executor | undefined
  #isDiscarded = false

  /** The trials of a node use the same folder, so this one starts once `previous` has settled. */
  constructor(
    private readonly download: Download,
    chain: ReconfigurationChain,
    previous: TrialHost | undefined,
    private readonly options: TrialHostOptions,
  ) {
    this.#values = new LazyValueStore(incomingPath(options.config.store), { failed: this.#fail })
    this.#records = new ListFile(options.newFile())
    this.#indexes = openIndexes(incomingPath(options.config.store), this.#fail)
    this.settled = this.#open(chain, previous?.settled).catch(this.#fail)
  }

  readonly #fail = (error: Error): void => {
    this.error ??= error
  }

  async #open(chain: ReconfigurationChain, previous: Promise<void> | undefined): Promise<void> {
    const { config, log } = this.options
    const { machine: name } = chain.manifest
    const openValues = () => this.#values.open()
    await previous
    await makeFolder(incomingPath(config.store))
    if (isKeyedMachine(name)) await (await openValues()).startFrom(this.download.snapshot, () => this.#entryGroups())
    this.#runtime = (await openVersion(config, { name, openValues, log, failed: this.#fail })).runtime
    if (!this.#isDiscarded) this.trial = this.#newTrial(chain, this.#runtime)
  }

  *#entryGroups(): ReturnType<typeof inGroups> {
    for (const group of inGroups(this.download.readEntries())) {
      if (this.#isDiscarded) return
      yield group
    }
  }

  #newTrial(chain: ReconfigurationChain, runtime: MachineRuntime): SnapshotTrial {
    const { config, crypto, confirm, newFile } = this.options
    const { manifest } = config
    const codec = recordCodec(manifest.clusterId)
    const indexes = this.#indexes
    const records = { first: 0, durable: 0, recordAt: (number: number) => this.#records.get(number) }
    this.#executor = new Executor(runtime, { indexes })
    this.#executor.queue.clock = this.options.clock
    // Only a later batch needs the index. No signer confirms a history that repeats an id.
    this.#executor.ids.deferIndex()
    return new SnapshotTrial(this.download, chain, {
      learner: new Learner({ manifest, crypto, confirm, memory: compactMemory({ indexes, records }) }),
      executor: this.#executor,
      persist: (record) => {
        records.durable = this.#records.put(encodeRecord(codec, record)) + 1
      },
      newFile,
      failed: this.#fail,
    })
  }

  confirm(confirmedBy: readonly number[]): void {
    const { config, log, confirmed } = this.options
    const [trial, executor] = [present(this.trial, 'the confirmed trial'), present(this.#executor, 'its executor')]
    const { parser, reusedBytes } = this.download
    this.download.close(false)
    this.#finish(async () => {
      const captured = captureCheckpointState(executor, true)
      await captured.beforeWrite?.()
      const { kind, isParted, digest } = captured
      const machine = { ...(kind && { kind }), isParted, digest, parts: [...captured.parts] }
      const result = trial.result(machine)
      await this.#close()
      if (kind === 'value-store') await sealIncomingValues(config.store, machine)
      log.info(
        { executed: executor.executedBatches, confirmedBy, bytes: parser.bytes, reusedBytes },
        'enough signers have confirmed the snapshot',
      )
      confirmed(result)
    })
  }

  discard(error?: Error): void {
    if (error) this.options.log.warn({ reason: error.message }, 'the snapshot is discarded, because its trial failed')
    this.#isDiscarded = true
    this.trial?.close()
    this.#finish(() => this.#close())
  }

  #finish(work: () => Promise<void>): void {
    const { config, failed } = this.options
    this.settled = this.settled
      .then(work)
      .then(() => deleteIncomingValues(config.store))
      .catch((error: unknown) =>
        failed(error instanceof MusigError ? error : storeError(`a snapshot cannot be stored; ${DISK_ADVICE}`, error)),
      )
  }

  async #close(): Promise<void> {
    await this.#runtime?.close()
    await this.#values.close()
    await this.#records.file.close()
    this.#indexes.close()
  }
}
