/**
 * The checkpoints of a running signer. It starts from the latest one and the records after it, and
 * writes the outline of each batch that is applied. `memory/pruning.ts` decides when a checkpoint
 * takes the place of records, `keeping.ts` when one is written beside them.
 */
import type { Logger } from 'pino'
import { equalBytes } from '../../base/bytes.js'
import type { MusigError } from '../../base/errors.js'
import { encodeEntry } from '../../core/journal/history-entries.js'
import { decodeRecord, recordCodec, saysForget } from '../../core/model/record.js'
import type { Signer } from '../../core/signer.js'
import type { ExecutedBatch } from '../../core/steppable.js'
import { type Pruned, Pruning } from '../../memory/pruning.js'
import { forgettable } from '../../memory/renewed.js'
import type { Outcome } from '../execution/outcomes.js'
import { type Indexed, outlineOf, restoreCheckpoint, stateOf } from './checkpoint.js'
import type { Checkpoint, Outlines } from './checkpoint-files.js'
import { Forgetting, type ForgettingOptions } from './forgetting.js'
import { Keeping } from './keeping.js'
import type { ListFile } from './list-file.js'
import type { SignerStore } from './store.js'
import type { StoredRecords } from './store-chain.js'

/** What a signer starts from: a checkpoint if it has one, the records after that, and the lists. */
export interface Start {
  checkpoint: Checkpoint | undefined
  records: StoredRecords
  outlines: Outlines
  /** Absent if no checkpoints are written beside the records. */
  index: ListFile | undefined
}

/**
 * Reads what a signer starts from. `isKeeping`: it prunes nothing, and its state machine gives its
 * state at any time. Errors: `STORE_FAILED`, those of the system.
 */
export async function readStart(store: SignerStore, isKeeping: boolean, version: string, log: Logger): Promise<Start> {
  const { files } = store
  const base = store.takeBase()
  const refuse = async (why: string) => {
    log.warn({ why }, 'the checkpoint is of no use, and all records are executed again')
    await files.refuse()
    return undefined
  }
  // With a base the records are gone to which a signer could go back from a later checkpoint.
  const found = isKeeping && !base ? await files.read('checkpoint').catch(({ message }) => refuse(message)) : undefined
  if (found?.kept) {
    const { outlines, kept } = found
    const isOwn = equalBytes((await store.pointAt(found.records.count))?.chain ?? new Uint8Array(), found.records.chain)
    const records = isOwn && kept.version === version ? await store.read(found.records) : undefined
    if (records && forgetRecords(records).length === 0)
      return { checkpoint: found, records, outlines, index: kept.index }
    for (const { file } of [outlines, kept.index]) await file.close()
    if (records) await refuse('some of what was executed by then counts no longer')
    else await refuse(isOwn ? 'another version wrote it' : 'it is not of these records')
  }
  const records = await store.read()
  const outlines = base?.outlines ?? files.newOutlines()
  files.dropAllBut(outlines)
  return { checkpoint: base, records, outlines, index: isKeeping && !base ? files.newIndex() : undefined }
}

export interface CheckpointsOptions extends Pick<ForgettingOptions, 'executor' | 'store'> {
  /** The present signer. */
  signer: Pick<Signer, 'journal' | 'hasLostRecords' | 'isComparing' | 'isHeldByAll' | 'restoreSnapshot'>
  /** Executed batches after which records are pruned; 0: never. */
  every: number
  /** Whether this node's sinks and peers no longer need the first `executed` batches. */
  areTaken: (executed: number) => boolean
  /** Called for each batch that is restored. */
  restored: () => void
  /** The store has failed. */
  failed: (error: MusigError) => void
  /** For checkpoints beside the records. */
  keeping: { version: string; work?: number; failed: (error: unknown) => void }
  /** If absent, nothing is forgotten after a renewal. */
  idsBehind?: ForgettingOptions['idsBehind'] | undefined
}

/** The part of a base that is set down when the state machine has applied its batches. */
type Applied = Pick<Checkpoint, 'machine' | 'outlined'>

export class Checkpoints {
  readonly #pruning: Pruning<Applied>
  readonly #keeping: Keeping | undefined
  readonly #forgetting: Forgetting | undefined
  readonly #index: ListFile | undefined
  #outlines: Outlines
  /** How many outlines were replaced by renewals. With it, later outlines keep their numbers. */
  #replaced = 0
  #writing: Promise<void> | undefined
  #isForgetting = false
  /** How many records the signer has taken in, pruned ones and those on their way included. */
  #records: number

  /** Restores the checkpoint, before the records after it. Errors: `STORE_FAILED`. */
  constructor(
    private readonly options: CheckpointsOptions,
    { checkpoint, outlines, index }: Start,
  ) {
    const { signer, executor, store, every, idsBehind, restored } = options
    this.#outlines = outlines
    this.#index = index
    this.#records = checkpoint?.records.count ?? 0
    this.#keeping = index && new Keeping({ signer, executor, store, outlines, index, ...options.keeping })
    this.#forgetting = idsBehind && new Forgetting({ signer, executor, store, idsBehind })
    const restore = (kept?: Iterator<Indexed>) =>
      checkpoint && restoreCheckpoint(checkpoint, { follower: signer, executor, restored }, kept)
    if (checkpoint?.kept) this.#keeping?.restore(checkpoint.kept.heads, restore)
    else restore()
    this.#pruning = new Pruning(
      signer,
      signer.journal.manifest.clusterId,
      every,
      this.#setDown.bind(this),
      options.areTaken,
    )
  }

  #setDown(): Applied {
    return { machine: stateOf(this.options.executor.machine), outlined: this.#replaced + this.#outlines.length }
  }

  /**
   * Takes back records from before a restart. Each is decoded when its turn comes, for all together
   * take many times the memory of what stays. `stepped`: the signer, or a liar around it.
   */
  replay(records: StoredRecords, stepped: Pick<Signer, 'restore'>): void {
    const { signer, executor, restored } = this.options
    const codec = recordCodec(signer.journal.manifest.clusterId)
    const { pruned } = signer.journal
    /** How many batches stood, each time that the signer took back part of its order. */
    const stood = forgetRecords(records).map((encoded) => {
      const record = decodeRecord(codec, encoded)
      return Math.max(pruned, record.type === 'forget' ? record.stands : 0)
    })
    let place = signer.journal.logs.count
    let standing = Math.min(...stood)
    for (const encoded of records) {
      for (const executed of stepped.restore([decodeRecord(codec, encoded)])) {
        // Batches that are taken back later must not reach the state machine.
        if (place++ < standing) this.applied(executed, executor.execute(executed))
        restored()
      }
      if (stood.length === 0 || !saysForget(encoded)) continue
      place = stood.shift() ?? 0
      standing = Math.min(...stood)
    }
    this.#records += records.length
    this.#keeping?.replayed()
  }

  /** The state machine has applied a batch. `outcomes`: of transactions executed first in it. */
  applied(executed: ExecutedBatch, outcomes: readonly Outcome[]): void {
    this.#outlines.put(encodeEntry(outlineOf(executed, outcomes)))
    this.#keeping?.applied(executed.batch)
    this.#pruning.applied()
  }

  /** To be called after each step of the signer. `records`: how many it wrote. */
  stepped(now: number, records: number): void {
    this.#records += records
    this.#keeping?.look(now, this.#records)
    const pruned = !this.#writing && this.#pruning.look(now, this.#records, this.options.store.written)
    if (!pruned) return
    this.#writing = this.#prune(pruned).then(() => {
      this.#writing = undefined
    }, this.options.failed)
  }

  /** Writes a base: a smaller one, if there was a renewal since the last time. */
  async #prune({ records, journal, machine: { machine, outlined } }: Pruned<Applied>): Promise<void> {
    const { signer, store } = this.options
    const prune = (outlines: Outlines, count: number) =>
      store.prune(records, { outlines, outlined: count, journal, machine })
    const renewal = forgettable(signer.journal, signer.journal.pruned)
    if (!renewal || !this.#forgetting) return prune(this.#outlines, outlined - this.#replaced)
    this.#isForgetting = true
    await this.#forgetting.forget(renewal, this.#outlines, outlined - this.#replaced, prune, (outlines) => {
      this.#replaced += this.#outlines.length - outlines.length
      this.#outlines = outlines
    })
    this.#isForgetting = false
  }

  /**
   * Returns a function that gives all outlines one by one, also those that come later, and
   * undefined while there are no more. Undefined while the first outlines are being replaced.
   */
  follow(): (() => Uint8Array | undefined) | undefined {
    if (this.#isForgetting) return undefined
    let next = this.#replaced
    return () =>
      next - this.#replaced < this.#outlines.length ? this.#outlines.get(next++ - this.#replaced) : undefined
  }

  /** To be called at the end, after the last step. */
  async end(): Promise<void> {
    this.#forgetting?.stop()
    await this.#keeping?.end(this.#records)
    await this.#writing
  }

  /** Closes the files, once nobody asks for outcomes any more. */
  async close(): Promise<void> {
    await this.#forgetting?.close()
    for (const list of [this.#outlines, this.#index]) await list?.file.close()
  }
}

function forgetRecords(records: StoredRecords): Uint8Array[] {
  const found: Uint8Array[] = []
  for (const record of records) if (saysForget(record)) found.push(record)
  return found
}
