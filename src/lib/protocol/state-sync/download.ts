/** Downloads one snapshot from one signer into a temporary file, a part at a time. */
import { concat, fromUtf8, type Id, toHex } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import type { Manifest } from '../model/manifest.js'
import type { MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import { stateDigest } from '../model/signed-statement-digests.js'
import type { BlockCache } from './blocks.js'
import { framesIn, type TemporaryFile } from './frames.js'
import { SnapshotHistory } from './snapshot-history.js'
import { type EntryValidator, SnapshotParser } from './snapshot-parser.js'

export class Download {
  /** The name of the snapshot in requests. */
  readonly snapshot: Id
  readonly history: SnapshotHistory
  readonly parser: SnapshotParser
  /** The number of bytes that came from an earlier download instead of the signer. */
  reusedBytes = 0
  /** Whether to request lists of blocks instead of whole parts. */
  usesBlocks: boolean
  readonly #file: TemporaryFile
  /** The blocks of the next part once they are listed, with undefined for each missing one. */
  #blocks: (Uint8Array | undefined)[] | undefined

  constructor(
    manifest: Manifest,
    readonly offer: MessageOf<'snapshot'>,
    private readonly cache: BlockCache,
    newFile: () => TemporaryFile,
    validateEntry?: EntryValidator,
  ) {
    this.snapshot = toHex(stateDigest(manifest, offer))
    this.history = new SnapshotHistory(manifest.clusterId, newFile)
    this.parser = new SnapshotParser(offer, this.history, validateEntry)
    this.usesBlocks = cache.covers(0)
    this.#file = newFile()
  }

  /** The next request. Once the download is complete, it only keeps the snapshot in use. */
  get request(): MessageOf<'part-request' | 'blocks-request'> {
    const part = { snapshot: this.snapshot, at: this.parser.at }
    if (!this.usesBlocks || this.parser.isComplete) return { type: 'part-request', ...part }
    return { type: 'blocks-request', ...part, wanted: this.#blocks?.flatMap((block, i) => (block ? [] : i)) ?? [] }
  }

  /** Returns whether the response advanced the download. Throws `BAD_ENCODING`. */
  receive(response: MessageOf<'part' | 'blocks'>): boolean {
    if (response.type === 'blocks') this.usesBlocks = this.cache.covers(this.parser.at)
    if (response.at !== this.parser.at) return false
    if (response.type === 'part') this.#addPart(response.bytes)
    else if (!this.#blocks) this.#findBlocks(response.listed)
    else if (response.contents.length > 0) this.#assemble(this.#blocks, response.contents)
    else return false
    return true
  }

  #findBlocks(listed: MessageOf<'blocks'>['listed']): void {
    const bytes = listed.reduce((sum, { length }) => sum + length, 0)
    if (bytes > LIMITS.partBytes) rejectValue('snapshot', `a part of ${bytes} bytes`)
    this.cache.indexAhead(this.parser.at)
    this.#blocks = listed.map((block) => this.cache.find(block))
    if (!this.#blocks.includes(undefined)) this.#assemble(this.#blocks, [])
  }

  #assemble(blocks: readonly (Uint8Array | undefined)[], contents: readonly Uint8Array[]): void {
    const missing = blocks.filter((block) => !block).length
    if (contents.length !== missing) rejectValue('snapshot', `${contents.length} blocks instead of ${missing}`)
    let next = 0
    this.#addPart(concat(...blocks.map((block) => block ?? (contents[next++] as Uint8Array))))
    for (const block of blocks) if (block) this.reusedBytes += block.length
  }

  #addPart(part: Uint8Array): void {
    this.#blocks = undefined
    this.parser.addPart(part)
    this.#file.append(part)
    this.usesBlocks &&= this.cache.covers(this.parser.at)
  }

  /** Reads the state of a whole-state machine. */
  readState(): Uint8Array {
    return this.#file.slice(this.offer.pastBytes, this.#file.length)
  }

  /** Reads the state of a keyed state machine, which the parser has checked. */
  *readEntries(): Iterable<[key: string, value: string]> {
    let key: string | undefined
    for (const frame of framesIn(this.#file, this.offer.pastBytes)) {
      const text = fromUtf8(frame) as string
      if (key !== undefined) yield [key, text]
      key = key === undefined ? text : undefined
    }
  }

  /** Deletes the downloaded bytes, or leaves them to the next download. The history stays open. */
  close(keepsBlocks: boolean): void {
    if (keepsBlocks) this.cache.keep(this.#file)
    else void this.#file.close()
  }
}
