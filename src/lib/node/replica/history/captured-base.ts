/** Holds the state at the end of an epoch while the node goes on, and encodes it as a base. */
import { concat } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { captureSnapshotOf } from '../../../protocol/machines/table.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { SnapshotHistory } from '../../../protocol/state-sync/snapshot-history.js'
import type { ReplicaOptions } from '../options.js'
import { type ServedState, ServedValues } from '../snapshots/served-state.js'
import { encodeDescription } from './base-file.js'
import { encodeEpochFile, encodeFrames } from './epoch-file.js'
import { collectPast, type PastSource } from './epoch-past.js'
import type { HeadTracker } from './head-tracker.js'
import type { HistoryHead } from './history-head.js'
import { SpillFile } from './spill-file.js'
import { TimeSlices } from './time-slices.js'

export interface BaseSource extends PastSource {
  readonly heads: HeadTracker
}

export class CapturedBase {
  readonly #executed: number
  readonly #head: Promise<HistoryHead | undefined>
  readonly #state: Promise<ServedState | undefined>
  readonly #slices: TimeSlices
  #isClosed = false

  /** The last executed batch must be the end of the epoch. Errors wait for `encode`. */
  constructor(
    private readonly source: BaseSource,
    readonly epoch: number,
    private readonly options: Pick<ReplicaOptions, 'config' | 'clock'>,
  ) {
    this.#executed = source.executor.executedBatches
    this.#slices = new TimeSlices(options.clock, () => this.#isClosed)
    this.#head = source.heads.capture(epoch)
    this.#state = this.#captureState()
    void Promise.allSettled([this.#head, this.#state])
  }

  /** Fixes the state before its first `await`. */
  async #captureState(): Promise<ServedState | undefined> {
    const { machine } = this.source.executor
    if (machine.values) return new ServedValues(machine.values)
    const steps = captureSnapshotOf(machine)
    const bytes = steps
      ? await this.#slices.run(steps)
      : (machine.offer ? machine.offer() : machine.snapshot())?.slice()
    if (!bytes || bytes.length > LIMITS.snapshotBytes) return undefined
    return { length: bytes.length, slice: (from, to) => bytes.subarray(from, to), close: async () => {} }
  }

  /** Yields the file in pieces, once the node has entered the next epoch. */
  async *encode(): AsyncGenerator<Uint8Array> {
    const { source, epoch } = this
    const { manifest, store } = this.options.config
    const [head, state] = [await this.#head, await this.#state]
    if (!head || !state)
      throw new MusigError('UNSUPPORTED', 'the application gives no digest, or no snapshot of at most 1 GiB')
    const newHistory = () => new SnapshotHistory(manifest.clusterId, () => new SpillFile(store))
    const past = await this.#slices.run(collectPast(source, epoch, newHistory, this.#slices.isOver))
    try {
      const pastDigest = past && (await this.#slices.run(past.entries.digest.capture()))
      if (!past || !pastDigest) throw new MusigError('BUSY', 'this node is stopping')
      const { file } = past.entries
      const description = {
        ...{ changes: past.chain, executed: this.#executed, pastBytes: file.length, machineBytes: state.length },
        ...{ orderDigest: head.orderDigest, machineDigest: head.stateDigest, pastDigest },
      }
      yield* encodeEpochFile({ clusterId: manifest.clusterId, epoch }, [encodeDescription(description)], 'base')
      for (let at = 0; at < file.length + state.length; at += LIMITS.partBytes) {
        const end = Math.min(at + LIMITS.partBytes, file.length + state.length)
        const pieces = [file.slice(Math.min(at, file.length), Math.min(end, file.length))]
        if (end > file.length) pieces.push(await state.slice(Math.max(0, at - file.length), end - file.length))
        yield* encodeFrames([concat(...pieces)])
      }
    } finally {
      past?.entries.close()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#state.catch(() => undefined))?.close()
  }
}
