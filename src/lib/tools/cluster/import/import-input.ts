/** Reads an input to recognise it: its first rows, the imports with whose rows it begins, and all its fingerprints. */
import { createHash } from 'node:crypto'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { TransactionLine } from '../../../protocol/machines/transaction-file-parser.js'
import type { ImportRecord } from './import-record.js'
import type { ImportSource } from './import-source.js'
import { InputRows, NO_FINGERPRINT } from './input-rows.js'
import { countDistinct, listsOtherKeys } from './row-comparison.js'
import {
  extendDigest,
  extendKeysDigest,
  type Fingerprint,
  type Fingerprinter,
  type Fingerprints,
  fingerprinterFor,
  listsKeys,
  withoutKeyMask,
} from './row-fingerprints.js'
import type { Tracer } from './uncertain-rows.js'

const FIRST_ROWS = 32

export interface InputParts {
  source: ImportSource
  machine: string
  tracer: Pick<Tracer, 'idOf'>
  /** A malformed row among this many first ones refuses the whole input. A later one is where the input ends. */
  checkedFirst: number
  signal: AbortSignal | undefined
}

export class ImportInput {
  readonly fingerprintOf: Fingerprinter
  /** The ids of transactions that can never be executed. A row that has one of them needs a new transaction. */
  readonly voidIds = new Set<Id>()
  /** Set for a file of `--rest`: the ids of the transactions whose effects other records count. */
  countedIds: Set<Id> | undefined
  #digest: string | undefined
  #rows: Promise<InputRows> | undefined

  constructor(private readonly parts: InputParts) {
    this.fingerprintOf = fingerprinterFor(parts.machine, parts.source.unit === 'row')
  }

  /** Whether the row is a complete transaction that is to be sent as it is. */
  keepsItsId({ content }: TransactionLine): boolean {
    return 'nonce' in content && !(this.voidIds.size > 0 && this.voidIds.has(this.parts.tracer.idOf(content)))
  }

  /**
   * Whether the row is a complete transaction that stands for a rejected row of an earlier import. That row counts as
   * new, so its id alone does not keep it from taking effect twice.
   */
  wasRejected({ content }: TransactionLine): boolean {
    return 'nonce' in content && this.countedIds?.has(this.parts.tracer.idOf(content)) === false
  }

  /** Returns the SHA-256 of the input's bytes. */
  async digest(): Promise<string> {
    if (this.#digest !== undefined) return this.#digest
    const hash = createHash('sha256')
    for await (const chunk of this.parts.source.file.chunks()) {
      this.parts.signal?.throwIfAborted()
      hash.update(chunk)
    }
    this.#digest = hash.digest('hex')
    return this.#digest
  }

  /**
   * Whether the keys may decide what a row does: two equal rows list different ones, or a row lists other keys than an
   * equal one among the `earlier` rows.
   */
  async hasRowsThatDifferInKeys(earlier: readonly Fingerprints[]): Promise<boolean> {
    if (listsOtherKeys(await this.rows(), earlier)) return true
    const countAs = async (identify: (fingerprint: Fingerprint, item: TransactionLine) => Fingerprint) => {
      const listed: Fingerprinter = (item) => {
        const fingerprint = this.#comparedAs(item)
        return listsKeys(fingerprint) ? identify(fingerprint, item) : NO_FINGERPRINT
      }
      const rows = await InputRows.collect(this.#mapGroups(listed))
      try {
        return countDistinct(rows)
      } finally {
        await rows.close()
      }
    }
    return (await countAs((row) => row)) < (await countAs((row, item) => extendKeysDigest(row, item, row)))
  }

  /** Whether the input begins with the keys that each of these imports has sent. */
  async beginsWithKeysOf(imports: readonly ImportRecord[]): Promise<boolean> {
    const wanted = imports.flatMap(({ keys }) => keys ?? []).sort((a, b) => b.count - a.count)
    let [count, digest] = [0, '']
    for await (const item of this.items()) {
      if (wanted.length === 0) break
      digest = extendKeysDigest(digest, item, this.fingerprintOf(item))
      for (count++; wanted.at(-1)?.count === count; ) if (wanted.pop()?.digest !== digest) return false
    }
    return wanted.length === 0
  }

  async firstRows(): Promise<Fingerprint[]> {
    const first: Fingerprint[] = []
    for await (const item of this.items()) if (first.push(this.#comparedAs(item)) === FIRST_ROWS) break
    return first
  }

  /** Reads the whole input, but only once. */
  rows(): Promise<InputRows> {
    this.#rows ??= InputRows.collect(this.#mapGroups((item) => this.#comparedAs(item)))
    return this.#rows
  }

  /** Returns the imports whose rows so far are the first rows of the input, in the same order. */
  async findBegun(all: readonly ImportRecord[], [first = '']: readonly Fingerprint[]): Promise<ImportRecord[]> {
    // A rejected row is no longer compared once the import has sent it again.
    const imports = all.filter(
      ({ firstRows }) => first === NO_FINGERPRINT || withoutKeyMask(firstRows[0] ?? first) === withoutKeyMask(first),
    )
    const wanted = Math.max(0, ...imports.map(({ count }) => count))
    const digests = new Set(imports.map(({ digest }) => digest))
    const found = new Set<string>()
    let [count, digest] = [0, '']
    if (wanted > 0)
      for await (const item of this.items()) {
        digest = extendDigest(digest, this.fingerprintOf(item))
        if (digests.has(digest)) found.add(digest)
        if (++count === wanted) break
      }
    return imports.filter((record) => found.has(record.digest))
  }

  async *items(): AsyncGenerator<TransactionLine> {
    for await (const group of this.#mapGroups((item) => item)) yield* group
  }

  /** The next call of `rows` reads the input again. */
  async close(): Promise<void> {
    const rows = await this.#rows?.catch(() => undefined)
    this.#rows = undefined
    await rows?.close()
  }

  #comparedAs(item: TransactionLine): Fingerprint {
    return this.keepsItsId(item) && !this.wasRejected(item) ? NO_FINGERPRINT : this.fingerprintOf(item)
  }

  async *#mapGroups<T>(map: (item: TransactionLine) => T): AsyncGenerator<T[]> {
    const { source, machine, checkedFirst, signal } = this.parts
    let count = 0
    const mapped: T[] = []
    try {
      for await (const group of source.read(machine)) {
        signal?.throwIfAborted()
        for (const item of group) mapped.push(map(item))
        count += mapped.length
        yield mapped.splice(0)
      }
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'BAD_INPUT') throw error
      if (count + mapped.length < checkedFirst) throw error
      yield mapped
    }
  }
}
