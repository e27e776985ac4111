/** The export of an epoch's state. It gets its name only once the whole history is verified. */
import { randomBytes } from 'node:crypto'
import { constants, existsSync } from 'node:fs'
import { access, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { Id } from '../../base/bytes.js'
import { MusigError, present, reasonOf } from '../../base/errors.js'
import { findMachineFile } from '../../node/execution/machine-files.js'
import { captureCommittedState } from '../../node/execution/state-capture.js'
import { codeForExport, writeExportFile } from '../../node/execution/state-export-file.js'
import type { Replica } from '../../node/replica/replica.js'
import { syncFolder } from '../../system/fsync-folder.js'
import { settingsOf } from '../cluster/state-export/cluster-settings.js'
import type { ValidHistory } from './history-verdict.js'

export class PendingExport {
  readonly #draft: string
  #digest: Id | undefined

  constructor(
    private readonly file: string,
    readonly epoch: number,
  ) {
    this.#draft = join(dirname(file), `.${basename(file)}.${randomBytes(6).toString('hex')}.unverified`)
  }

  /** Throws `ALREADY_EXISTS` or `BAD_INPUT` unless the file can be created. */
  async checkTarget(): Promise<void> {
    const { file } = this
    if (file === '-') throw new MusigError('BAD_INPUT', 'an export needs a file name, such as state.jsonl')
    if (existsSync(file))
      throw new MusigError('ALREADY_EXISTS', `${file} exists already; remove it, or give another file`)
    await access(dirname(file), constants.W_OK).catch((error: unknown) => {
      throw new MusigError('BAD_INPUT', `cannot write ${file}: ${reasonOf(error)}`)
    })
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
    await this.checkTarget()
    await rename(this.#draft, file)
    await syncFolder(dirname(file))
    return { file, epoch, digest: present(this.#digest, 'the digest of the export') }
  }

  async discard(): Promise<void> {
    await rm(this.#draft, { force: true }).catch(() => {})
  }
}
