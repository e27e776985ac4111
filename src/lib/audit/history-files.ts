/** Finds the files of a history in one or more folders. */
import { statSync } from 'node:fs'
import { chmod, copyFile, readdir, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { MusigError, reasonOf } from '../base/errors.js'
import type { Manifest } from '../core/model/manifest.js'
import { GENESIS_FILE } from '../execution/genesis-state.js'
import { machineFileName } from '../execution/machine-code.js'
import { findMachineFile, installMachineFile, listMachineFiles } from '../execution/machine-files.js'
import { isMachineFile, parseMachineName } from '../machines/state-machine-versions.js'
import { epochFileName, epochInFileName } from '../replica/history/epoch-file.js'
import type { EpochFile } from './epoch-reader.js'
import { Refusal } from './refusal.js'

export class HistoryFiles {
  /** The latest epoch that has a file, or −1. */
  lastEpoch = -1
  /** Of several copies of an epoch, the one in the first folder counts. */
  readonly #epochs = new Map<number, string>()

  private constructor(private readonly folders: readonly string[]) {}

  /** Throws `NOT_FOUND` if a folder cannot be read. */
  static async list(folders: readonly string[]): Promise<HistoryFiles> {
    const files = new HistoryFiles(folders)
    for (const folder of folders.toReversed()) {
      const names = await readdir(folder).catch((error: unknown) => {
        throw new MusigError(
          'NOT_FOUND',
          `cannot list ${folder}: ${reasonOf(error)}; give the folder of a history sink`,
        )
      })
      for (const name of names) {
        const epoch = epochInFileName(name)
        if (epoch === undefined) continue
        files.#epochs.set(epoch, join(folder, name))
        files.lastEpoch = Math.max(files.lastEpoch, epoch)
      }
    }
    return files
  }

  /** Throws a `Refusal` if the epoch has no file. */
  fileOf(epoch: number): EpochFile {
    const file = this.#epochs.get(epoch)
    if (file !== undefined) return { epoch, file }
    const missing = `${epochFileName(epoch)} is missing`
    throw new Refusal(
      { epoch, file: null },
      epoch > this.lastEpoch
        ? `${missing}, so the history ends before the head; get the latest files`
        : `${missing}, so the history has a gap; add the folder of a node that has written it`,
    )
  }

  /** Returns the path of the genesis state, or an empty text if there is none. */
  findGenesisState({ genesisState }: Manifest): string {
    return (genesisState && this.folders.map((folder) => join(folder, GENESIS_FILE)).find(isRegularFile)) ?? ''
  }

  /** Copies the file of a version into a store. Returns the refusal if no folder has it intact. */
  async installCode(store: string, version: string, epoch: number): Promise<Refusal | undefined> {
    if (!isMachineFile(version) || (await findMachineFile(store, version))) return undefined
    const { machine: digest, sandbox } = parseMachineName(version)
    const copies = this.folders
      .flatMap(listMachineFiles)
      .filter((file) => file.digest === digest && (!sandbox || file.path.endsWith('.mjs')))
    for (const { path } of copies) {
      if (!isRegularFile(path) || (await machineFileName(path).catch(() => undefined)) !== digest) continue
      // An object store does not keep the permission to execute a program.
      const executable = join(store, basename(path))
      await copyFile(path, executable)
      await chmod(executable, 0o700)
      await installMachineFile(store, executable).finally(() => rm(executable))
      return undefined
    }
    const file = copies[0]?.path ?? null
    return new Refusal(
      { epoch, file },
      file === null
        ? `the application’s file with the digest ${digest} is missing in machines/`
        : `the application’s file was changed: it does not have the digest ${digest}`,
    )
  }
}

function isRegularFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}
