/**
 * A history sink records its position twice: in the store, and in a *marker* in the folder. The
 * files cannot show it, because operators move them away. The two records differ if the folder is
 * unmounted or replaced, or if either was restored from a backup.
 */
import { dirname, join } from 'node:path'
import { utf8 } from '../../../base/bytes.js'
import { bool, type Decoded, fromJson, id, mapOf, nullable, object, text, toJson, uint } from '../../../base/codec.js'
import { MusigError, shellWord } from '../../../base/errors.js'
import { diskOf, rename } from '../../../system/disk.js'
import { syncFolder } from '../../../system/fsync-folder.js'
import { readLimitedSync } from '../../../system/size-limited-read.js'
import { type HistoryFolder, ignoreMissing } from './history-folder.js'

const MAX_POSITION_BYTES = 32
const MAX_MARKER_BYTES = 4 * 1024 * 1024

const markerCodec = object({
  /** The earlier epochs are written to this folder or marked as gaps, or precede the history. */
  next: uint(),
  /** The last batch of the epoch before `next`, if the node wrote that epoch. */
  lastBatch: nullable(id),
  /** The start of the interval until the next base, or 0 if one is due. */
  baseAtMs: uint(),
  /** Whether the latest epochs cannot be audited, because no base precedes them. */
  lacksBase: bool,
  /** The stamps of the checked files. That of a faulty file is followed by its fault. */
  stamps: mapOf(text(255), text(64), MAX_MARKER_BYTES),
})

export type MarkerContent = Decoded<typeof markerCodec>

export class FolderMarker {
  content: MarkerContent = { next: 0, lastBatch: null, baseAtMs: 0, lacksBase: false, stamps: new Map() }
  #text: string | undefined

  constructor(
    private readonly folder: HistoryFolder,
    private readonly name: string,
  ) {}

  get shellPath(): string {
    return shellWord(join(this.folder.path, this.name))
  }

  /** An operator accepts another folder by creating a blank marker in it. */
  async load(): Promise<'found' | 'blank' | 'missing'> {
    this.#text = await this.#read().catch(ignoreMissing)
    if (this.#text === undefined) return 'missing'
    try {
      this.content = fromJson(markerCodec, JSON.parse(this.#text))
      return 'found'
    } catch {
      return 'blank'
    }
  }

  /** Throws `BUSY` unless the path still leads to the same folder. */
  async requireUnchanged(): Promise<void> {
    if ((await this.#read().catch(ignoreMissing)) !== this.#text)
      throw new MusigError('BUSY', 'the folder has been unmounted or replaced')
  }

  /** Throws like `requireUnchanged`, so what was written before went to the right folder. */
  async save(changes: Partial<MarkerContent> = {}): Promise<void> {
    const content = { ...this.content, ...changes }
    const text = `${JSON.stringify(toJson(markerCodec, content))}\n`
    await this.requireUnchanged()
    if (text === this.#text) return
    const isSameFolder = () => this.requireUnchanged().then(() => true)
    await this.folder.write(this.name, () => [utf8(text)], isSameFolder)
    this.content = content
    this.#text = text
  }

  async #read(): Promise<string> {
    let text = ''
    for await (const chunk of this.folder.read(this.name)) {
      text += Buffer.from(chunk).toString('latin1')
      if (text.length > MAX_MARKER_BYTES) break
    }
    return text
  }
}

export class StoredPosition {
  /** The first epoch that this store has neither written nor passed over. */
  next = 0
  /** Whether the folder has been given a marker. Release 0.6.0 wrote none. */
  expectsMarker = false

  constructor(private readonly path: string) {
    try {
      const match = /^(\d+)( marked)?\n$/.exec(readLimitedSync(path, MAX_POSITION_BYTES).toString('latin1'))
      this.next = Number(match?.[1] ?? 0)
      this.expectsMarker = match?.[2] !== undefined
    } catch {
      // The sink starts at epoch 0, and checks the files that exist.
    }
  }

  async moveTo(epoch: number): Promise<void> {
    if (epoch === this.next && this.expectsMarker) return
    // If the position moves back, the node must stop pruning at once, and not only after the write.
    this.next = Math.min(this.next, epoch)
    const draft = `${this.path}.new`
    const file = await diskOf(draft).fs.promises.open(draft, 'w', 0o600)
    try {
      await file.writeFile(utf8(`${epoch} marked\n`))
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(draft, this.path)
    await syncFolder(dirname(this.path))
    this.next = epoch
    this.expectsMarker = true
  }
}
