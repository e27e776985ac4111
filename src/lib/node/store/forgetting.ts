/**
 * Forgetting after a renewal (protocol/epochs.md): writes a smaller base, and builds the tables of
 * the journal and of the executor again from it, a little at a time. Then the running signer goes
 * on with these.
 */
import { performance } from 'node:perf_hooks'
import type { Id } from '../../base/bytes.js'
import { asLeft, decodeEntry, decodeOutline, encodeEntry } from '../../core/journal/history-entries.js'
import type { Signer } from '../../core/signer.js'
import { flatLogsIn } from '../../memory/flat-logs.js'
import { flatMemory } from '../../memory/flat-memory.js'
import type { IdTable } from '../../memory/id-table.js'
import { type Renewal, RenewedJournal } from '../../memory/renewed.js'
import type { Executor } from '../execution/executor.js'
import { Outcomes } from '../execution/outcomes.js'
import { entriesIn } from './checkpoint.js'
import type { Outlines } from './checkpoint-files.js'
import { leftBy } from './lasting-past.js'
import type { ListFile } from './list-file.js'
import { type Breath, quietly } from './quiet-work.js'
import type { SignerStore } from './store.js'

/** How long heads are worked out before other work has its turn, in milliseconds. */
const HASHING_MS = 5

export interface ForgettingOptions {
  signer: Pick<Signer, 'journal'>
  executor: Executor
  store: SignerStore
  /** The table of transaction ids for the time after a change. */
  idsBehind: (change: Id) => Promise<IdTable>
}

export class Forgetting {
  readonly #stopping = new AbortController()
  /** The spill file since the latest renewal. */
  #spill: ListFile
  /** The files from before it. Outcomes are read from them until the next renewal. */
  #earlier: ListFile[] = []

  constructor(private readonly options: ForgettingOptions) {
    this.#spill = options.store.spill
  }

  /**
   * Forgets what a renewal allows. `outlined`: how many of the outlines belong to the base, which
   * `prune` writes. `replace`: called with the outlines that are left, once they are all there.
   */
  forget(
    renewal: Renewal,
    outlines: Outlines,
    outlined: number,
    prune: (outlines: Outlines, outlined: number) => Promise<void>,
    replace: (outlines: Outlines) => void,
  ): Promise<void> {
    return quietly(this.#stopping.signal, async (breath) => {
      const { signer, store } = this.options
      const left = store.files.newOutlines()
      this.#earlier.push(left)
      const hashUntil = (end: number) => signer.journal.logs.hash(() => performance.now() >= end)
      while (!this.#isStopped && !hashUntil(performance.now() + HASHING_MS)) await breath()
      const leave = leftBy(signer.journal, renewal)
      for (let number = 0; number < outlined && !this.#isStopped; await breath())
        for (const entry of leave(decodeEntry(outlines.get(number++)))) left.put(encodeEntry(entry))
      if (this.#isStopped) return prune(outlines, outlined)
      await prune(left, left.length)
      await this.#goOnWith(left, { outlines, replaced: outlined - left.length }, renewal.change, breath, replace)
    })
  }

  /** Builds the tables from what is left, to which the later outlines are copied meanwhile. */
  async #goOnWith(
    left: Outlines,
    { outlines, replaced }: { outlines: Outlines; replaced: number },
    change: Id,
    breath: Breath,
    replace: (outlines: Outlines) => void,
  ): Promise<void> {
    const { signer, executor, store, idsBehind } = this.options
    const [ids, spill, batches] = [await idsBehind(change), store.newSpill(), [] as Id[]]
    this.#earlier.push(spill)
    const memory = flatMemory({ ids, keys: flatLogsIn(signer.journal.logs).table, spill })
    const renewed = new RenewedJournal(signer.journal.manifest.clusterId, memory)
    const outcomes = new Outcomes(batches, spill, ids, entriesIn(left))
    let [next, isBefore] = [0, true]
    function* unread() {
      for (; next + replaced < outlines.length; next++) {
        if (next === left.length) left.put(outlines.get(next + replaced))
        yield decodeOutline(left.get(next))
      }
    }
    // While committed batches wait, their order depends on more than the tables say.
    while (next + replaced < outlines.length || signer.journal.waiting.size > 0) {
      for (const entry of asLeft(unread())) {
        renewed.take(entry)
        // Otherwise the first question for a head would wait for all of them.
        renewed.logs.hash(() => false)
        if (isBefore) outcomes.restored(entry)
        if (entry.type === 'before' && entry.id === change) isBefore = false
        if (this.#isStopped) return
        await breath()
      }
      if (this.#isStopped) return
      if (signer.journal.waiting.size > 0) await breath()
    }
    while (renewed.logs.count < signer.journal.logs.count) renewed.append(signer.journal)
    signer.journal.forget(renewed)
    executor.forget({ ids, spill, outcomes, batches })
    replace(left)
    const unused = this.#earlier.slice(0, -2)
    this.#earlier = [outlines, this.#spill]
    this.#spill = spill
    for (const { file } of unused) await file.close()
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Ends the work under way as soon as it can be. */
  stop(): void {
    this.#stopping.abort()
  }

  async close(): Promise<void> {
    for (const { file } of [...this.#earlier, this.#spill]) await file.close()
  }
}
