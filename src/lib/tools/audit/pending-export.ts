/** The export of an epoch's state. It gets its name only once the whole history is verified. */
import type { Id } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import { findMachineFile } from '../../node/execution/machine-files.js'
import { captureCommittedState } from '../../node/execution/state-capture.js'
import { codeForExport } from '../../node/execution/state-export-file.js'
import type { Replica } from '../../node/replica/replica.js'
import { encodeExport } from '../../protocol/contract/state-export.js'
import { settingsOf } from '../cluster/state-export/cluster-settings.js'
import type { ValidHistory } from './history-verdict.js'
import { PendingFile } from './pending-file.js'

export class PendingExport {
  readonly #file: PendingFile
  #captured: { headerLine: string; digest: Id } | undefined

  /** Throws `BAD_INPUT`. */
  constructor(
    path: string,
    readonly epoch: number,
  ) {
    this.#file = new PendingFile(path)
  }

  /** Writes the replica's state. `head` is the trusted head that the history has to reach. */
  async capture({ executor, journal, options }: Replica, head: string | undefined): Promise<void> {
    const state = await captureCommittedState(executor, journal.manifest, false, () => undefined)
    const header = {
      ...state.header,
      source: { ...state.header.source, epoch: this.epoch },
      settings: settingsOf(journal.manifest),
      history: { head: head ?? null },
    }
    try {
      const code = await codeForExport(header.machine, await findMachineFile(options.config.store, header.machine))
      for await (const text of encodeExport({ ...state, header, code })) {
        if (this.#captured) this.#file.append(text)
        else this.#captured = { headerLine: text, digest: header.digest }
      }
    } finally {
      await state.close()
    }
  }

  async publish(signal: AbortSignal | undefined): Promise<NonNullable<ValidHistory['export']>> {
    const { headerLine, digest } = present(this.#captured, 'the state of the export')
    await this.#file.publish(headerLine, [], signal)
    return { file: this.#file.path, epoch: this.epoch, digest }
  }

  close(): void {
    this.#file.close()
  }
}
