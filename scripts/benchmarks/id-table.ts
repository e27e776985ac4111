/**
 * Measures the table of transaction ids as a signer uses it: batches of new ids, with a checkpoint
 * after every 20,000. Prints the processor time and the pages read and written for each id.
 *
 *   node --import tsx scripts/benchmarks/id-table.ts 2000000
 */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openIndexes } from '../../src/lib/storage/index-file.js'
import { Capture } from '../../src/lib/storage/indexes/catalog.js'

const [PER_BATCH, PER_CHECKPOINT, PER_LINE] = [1000, 20_000, 500_000]

/** Returns the microseconds, reads and writes of this process so far. It needs Linux. */
function usage(): number[] {
  const { user, system } = process.cpuUsage()
  return [user + system, ...(readFileSync('/proc/self/io', 'utf8').match(/(?<=sysc[rw]: )\d+/g) ?? []).map(Number)]
}

function newBatch(): string[] {
  const bytes = randomBytes(32 * PER_BATCH)
  return Array.from({ length: PER_BATCH }, (_, i) => bytes.toString('hex', 32 * i, 32 * i + 32))
}

const folder = mkdtempSync(join(tmpdir(), 'musig-ids-'))
const indexes = openIndexes(folder)
try {
  const group = indexes.newGroup()
  const { ids } = group.generation
  while (ids.size < Number(process.argv[2] ?? 2_000_000)) {
    let sums: number[] = []
    for (let added = 0; added < PER_LINE; added += PER_CHECKPOINT) {
      const batches = Array.from({ length: PER_CHECKPOINT / PER_BATCH }, newBatch)
      const before = usage()
      for (const batch of batches) ids.of(batch)
      const capture = new Capture(indexes.catalog)
      await indexes.finish(capture, { group })
      capture.commit()
      sums = usage().map((value, i) => (sums[i] ?? 0) + value - (before[i] ?? 0))
    }
    const [time, reads, writes] = sums.map((sum) => (sum / PER_LINE).toFixed(3))
    process.stdout.write(`up to ${ids.size} ids: ${time} µs, ${reads} reads and ${writes} writes each\n`)
  }
} finally {
  indexes.close()
  rmSync(folder, { recursive: true })
}
