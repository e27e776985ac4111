/** Starts, and later collects, all that an audit tells about its epochs besides their validity. */
import { MusigError } from '../../base/errors.js'
import type { Replica } from '../../node/replica/replica.js'
import { Answers } from './answers.js'
import type { HistoryOptions, KeyVersion, ValidHistory } from './history-verdict.js'
import { KeyVersions, selectKeys } from './key-versions.js'
import { ListPeriod } from './list-period.js'
import { PendingFile } from './pending-file.js'
import { TransactionList } from './transaction-list.js'

export class Questions {
  list: TransactionList | undefined
  readonly #answers: Answers
  #versions: KeyVersions | undefined
  #listFile: PendingFile | undefined

  constructor(
    private readonly replica: Replica,
    private readonly options: HistoryOptions,
  ) {
    this.#answers = new Answers(replica.executor, options.txId)
  }

  /** The replica must be at the start of `firstEpoch`. Call `close` in any case. */
  async start(firstEpoch: number, mayFollowKeyless: boolean, onVersion: (version: KeyVersion) => void): Promise<void> {
    const { replica, options } = this
    const { key, listFile, signal } = options
    if (key !== undefined) {
      const selection = await selectKeys(key, replica.executor, replica.journal.manifest.machine)
      this.#versions = new KeyVersions(replica.executor, selection, firstEpoch, onVersion, signal)
    }
    if (listFile !== undefined) {
      this.#listFile = new PendingFile(listFile)
      const period = new ListPeriod(replica.journal, options, mayFollowKeyless)
      this.list = await TransactionList.start(replica, this.#listFile, period, options)
    }
  }

  /** Waits until the answers have caught up with the execution. Throws if a part of them is lost. */
  async settle(): Promise<void> {
    this.list?.throwIfFailed()
    await this.#versions?.settle()
  }

  /** Throws `BAD_INPUT` if a question has no complete answer. */
  async answer(): Promise<Pick<ValidHistory, 'transaction' | 'firstTimeMs' | 'lastTimeMs' | 'keyRange'>> {
    await this.settle()
    const selection = this.#versions?.selection
    if (selection !== undefined && !this.replica.executor.machine.values)
      throw new MusigError('BAD_INPUT', 'a whole-state machine has no versions of a key; export its state instead')
    return { ...this.#answers.result(), ...(typeof selection === 'object' && { keyRange: selection }) }
  }

  /** Call this after the replica has stopped, and before it is closed. */
  async close(): Promise<void> {
    this.#listFile?.close()
    await this.#versions?.close()
  }
}
