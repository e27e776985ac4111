/** The export of an epoch's state. It gets its name only once the whole history is verified. */
import { rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Id } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import { findMachineFile } from '../../node/execution/machine-files.js'
import { captureCommittedState } from '../../node/execution/state-capture.js'
import { codeForExport, writeExportFile } from '../../node/execution/state-export-file.js'
import type { Replica } from '../../node/replica/replica.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { settingsOf } from '../cluster/state-export/cluster-settings.js'
import type { ValidHistory } from './history-verdict.js'
import { checkOutputFiles, newDraftPath } from './output-files.js'

export class PendingExport {
  readonly #draft: string
  #digest: Id | undefined

  constructor(
    private readonly file: string,
    readonly epoch: number,
  ) {
    this.#draft = newDraftPath(file)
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
      await writeExportFile(this.#draft, { ...state, header, code })
    } finally {
      await state.close()
    }
    this.#digest = header.digest
  }

  async publish(): Promise<NonNullable<ValidHistory['export']>> {
    const { file, epoch } = this
    checkOutputFiles({ exportFile: file })
    await rename(this.#draft, file)
    await syncFolder(dirname(file))
    return { file, epoch, digest: present(this.#digest, 'the digest of the export') }
  }

  async discard(): Promise<void> {
    await rm(this.#draft, { force: true }).catch(() => {})
  }
}
