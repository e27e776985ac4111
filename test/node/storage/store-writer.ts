/**
 * A process that appends groups of records to a store until it is killed or fails: `store-writer.ts
 * FOLDER [RECORD_BYTES] [prune]`. After each durable group it prints how many records were
 * acknowledged; a failed append is printed as `failed CODE`, with what a further append says.
 */
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { groupFrom, WRITER_IDENTITY, writerRecord } from './store-writer-records.js'

const [folder = '', bytes = '100', prunes] = process.argv.slice(2)
const store = await openStore(folder, WRITER_IDENTITY)
const kept = (await store.load()).length
const outlines = store.takeBase()?.summaries ?? store.files.newSummaryList()
let pruned = store.first
let count = pruned + kept
process.stdout.write(`open ${process.pid}\n`)
for (;;) {
  const group = groupFrom(count, Number(bytes))
  try {
    await store.append(group)
  } catch (error) {
    const again = await store.append(group).catch((later) => later)
    process.stdout.write(`failed ${(error as { code?: string }).code} ${again === error}\n`)
    break
  }
  count += group.length
  process.stdout.write(`${count}\n`)
  if (prunes === undefined || count - pruned < 100) continue
  const records = count - 50
  // Like a signer, write more batch summaries than are pruned.
  while (outlines.length < count) outlines.put(writerRecord(outlines.length, 10))
  const machine = { isParted: false, parts: [], digest: null }
  await store.prune(records, {
    summaries: outlines,
    summaryCount: records,
    journal: writerRecord(records, 10_000),
    machine,
  })
  pruned = records
}
await store.close()
