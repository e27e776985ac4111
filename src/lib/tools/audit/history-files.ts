/** Finds the files of a history in one or more folders. */
import { accessSync, constants, readdirSync, readFileSync, statSync } from 'node:fs'
import { chmod, copyFile, readdir, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { MusigError, reasonOf } from '../../base/errors.js'
import { sha256Id } from '../../base/hash.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { GENESIS_FILE } from '../../node/execution/genesis-state.js'
import { machineFileName } from '../../node/execution/machine-code.js'
import { findMachineFile, installMachineFile, listMachineFiles } from '../../node/execution/machine-files.js'
import { epochInBaseName } from '../../node/replica/history/base-file.js'
import { epochFileName, epochInFileName } from '../../node/replica/history/epoch-file.js'
import { isMachineFile, parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { systemCode } from '../../system/private-files.js'
import type { EpochFile } from './epoch-reader.js'
import { Inconclusive, Refusal, unreadable } from './refusal.js'

/** Limits on the search for the cause of a refusal. */
const MAX_SEARCHED_SUBFOLDERS = 100
const MAX_CONVERTED_CODE_BYTES = 64 * 1024 * 1024

export class HistoryFiles {
  /** The latest epoch that has a file, or −1. */
  lastEpoch = -1
  /** Of several copies of an epoch, the one in the first folder counts. */
  readonly #epochs = new Map<number, string>()
  readonly #bases = new Map<number, string>()
  /** The files whose names have lost their `.gz`. */
  readonly #decompressed = new Map<number, string>()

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
      for (const name of names) files.#add(name, join(folder, name))
    }
    return files
  }

  #add(name: string, path: string): void {
    const [epoch, base, decompressed] = [epochInFileName(name), epochInBaseName(name), epochInFileName(`${name}.gz`)]
    if (epoch !== undefined) this.#epochs.set(epoch, path)
    if (base !== undefined) this.#bases.set(base, path)
    if (decompressed !== undefined) this.#decompressed.set(decompressed, path)
    this.lastEpoch = Math.max(this.lastEpoch, epoch ?? decompressed ?? -1)
  }

  /** Throws `NOT_FOUND` if the folders hold nothing of a history. */
  requireAny(): void {
    if (this.lastEpoch >= 0 || this.#bases.size > 0) return
    const advice =
      this.#suggestSubfolder() ?? 'a node writes one after the epoch has closed (docs/operating/backups.md)'
    throw new MusigError('NOT_FOUND', `there is no file of an epoch in ${this.folders.join(', ')}; ${advice}`)
  }

  #suggestSubfolder(): string | undefined {
    for (const folder of this.folders)
      for (const name of namesIn(folder).slice(0, MAX_SEARCHED_SUBFOLDERS))
        if (namesIn(join(folder, name)).some((file) => epochInFileName(file) !== undefined))
          return `its subfolder “${excerpt(name)}” has such files, so give that one`
    return undefined
  }

  /** Throws `Inconclusive` if the epoch has no file. */
  fileOf(epoch: number): EpochFile {
    const file = this.#epochs.get(epoch)
    if (file !== undefined) return { epoch, file }
    // If all files are decompressed, the audit has missed its base, and asks for too early an epoch.
    const [decompressed] = this.#epochs.size > 0 ? [this.#decompressed.get(epoch)] : this.#decompressed.values()
    if (decompressed !== undefined)
      throw new Inconclusive(
        { epoch, file: decompressed },
        'the file has been decompressed; compress the epochs and bases again with gzip',
      )
    const [nextBase] = [...this.#bases.keys()].filter((base) => base >= epoch).sort((a, b) => a - b)
    const cause =
      epoch > this.lastEpoch
        ? 'the history ends before the head; get the latest files'
        : `the history ${epoch === 0 ? 'begins late' : 'has a gap'}; add the folder of a node that has written it`
    const later =
      nextBase === undefined
        ? ''
        : `, or audit the later epochs with --from and the full head of epoch ${nextBase} or later`
    throw new Inconclusive({ epoch, file: null }, `${epochFileName(epoch)} is missing, so ${cause}${later}`)
  }

  /** Returns the latest base of this epoch or an earlier one. */
  findBase(latest: number): EpochFile | undefined {
    const [found] = [...this.#bases].filter(([epoch]) => epoch <= latest).sort(([a], [b]) => b - a)
    return found && { epoch: found[0], file: found[1] }
  }

  /** Returns the path of the genesis state, or an empty text. Throws if it is unreadable. */
  findGenesisState({ genesisState }: Manifest): string {
    const file = genesisState && this.folders.map((folder) => join(folder, GENESIS_FILE)).find(isRegularFile)
    const refusal = file && findUnreadable([file], 0)
    if (refusal) throw refusal
    return file ?? ''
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
    const paths = copies.map(({ path }) => path)
    const folders = this.folders.map((folder) => join(folder, 'machines'))
    return findUnreadable([...paths, ...folders], epoch) ?? explainCode(digest, epoch, paths[0])
  }
}

function explainCode(digest: string, epoch: number, file: string | undefined): Refusal {
  if (file === undefined || !isRegularFile(file))
    return new Inconclusive(
      { epoch, file: null },
      `the application’s file with the digest ${digest} is missing in machines/`,
    )
  const text = statSync(file).size <= MAX_CONVERTED_CODE_BYTES ? readFileSync(file, 'latin1') : ''
  const isOriginal = (ending: string) =>
    digest.endsWith(sha256Id(Buffer.from(text.replace(/\r?\n/g, ending), 'latin1')))
  if (['\n', '\r\n'].some(isOriginal))
    return new Inconclusive(
      { epoch, file },
      'the line endings of the application’s file were converted (CRLF), as Git and FTP can do; copy it again as a binary file',
    )
  return new Refusal({ epoch, file }, `the application’s file was changed: it does not have the digest ${digest}`)
}

function findUnreadable(paths: readonly string[], epoch: number): Refusal | undefined {
  for (const file of paths)
    try {
      accessSync(file, constants.R_OK)
    } catch (error) {
      if (systemCode(error) !== 'ENOENT') return unreadable({ epoch, file }, error)
    }
  return undefined
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}

function isRegularFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}
