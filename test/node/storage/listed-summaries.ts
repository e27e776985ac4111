/** The batch summaries of a signer without a store, for tests of what it sends to other nodes. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Executor } from '../../../src/lib/node/execution/executor.js'
import { summarizeBatch } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { AppendOnlyFile } from '../../../src/lib/node/storage/append-only-file.js'
import type { ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import { encodeEntry } from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { executeNow } from '../execution/execute-now.js'

export class ListedOutlines {
  constructor(readonly all: Uint8Array[] = []) {}

  /** Applies a batch, and lists its summary. */
  execute(executor: Executor, executed: ExecutedBatch): void {
    this.all.push(encodeEntry(summarizeBatch(executed, executeNow(executor, executed))))
  }

  follow(): () => Uint8Array | undefined {
    let next = 0
    return () => (next < this.all.length ? this.all[next++] : undefined)
  }

  get(number: number): Uint8Array {
    return this.all[number] ?? new Uint8Array()
  }

  [Symbol.iterator](): Iterator<Uint8Array> {
    return this.all.values()
  }
}

/** A file that leaves nothing behind. */
export function newFile(): AppendOnlyFile {
  const folder = mkdtempSync(join(tmpdir(), 'nameless-'))
  const file = AppendOnlyFile.anonymous(folder)
  rmSync(folder, { recursive: true })
  return file
}
