// runs in CI
/** The checkpoints of signers and peers under retention, on a real store. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type DurableRecord,
  encodeRecord,
  recordCodec,
} from '../../../../src/lib/protocol/model/write-ahead-log-records.js'
import { BATCHES_PER_EPOCH, History, PERIOD, START } from './epochs.js'

const home = mkdtempSync(join(tmpdir(), 'checkpointer-'))
let folders = 0
const freshFolder = () => join(home, String(folders++))
const history = new History(3, true)
const { records } = history
const lastEpoch = records.findLastIndex(({ type }) => type === 'epoch')
let expected: unknown
/** A store with a base, a candidate for the last epoch, and a checkpoint at its end. */
const original = freshFolder()

test.before(async () => {
  expected = await history.expected(freshFolder())
  const life = await history.open(original, { work: 1 })
  const earlier = records.slice(0, lastEpoch - 10)
  await history.feed(life, earlier)
  await history.prune(life, earlier)
  history.time = START + 2 * PERIOD
  await history.feed(life)
  await life.end(true)
})
test.before.each(() => {
  history.time = START + 2 * PERIOD
})
test.after(() => rmSync(home, { recursive: true, force: true }))

function copy(): string {
  const folder = freshFolder()
  cpSync(original, folder, { recursive: true })
  return folder
}

function flip(path: string, at: number): void {
  writeFileSync(
    path,
    readFileSync(path).map((byte, i) => (i === at ? byte ^ 1 : byte)),
  )
}

test('a restart replays nothing before the newest checkpoint, and the epoch is still pruned on time', async () => {
  const folder = copy()
  const life = await history.open(folder)
  const { journal } = life.signer
  assert.equal([life.replayed, life.said, history.answers(life)], [0, [], expected])
  history.time += PERIOD - 1
  await life.take([])
  assert.ok(journal.pruned < journal.epochStartPosition)
  history.time++
  await life.take([])
  assert.is(journal.pruned, journal.epochStartPosition)
  await history.prune(life)
  await life.end(false)
  const next = await history.open(folder)
  assert.equal([next.replayed, next.said, history.answers(next)], [0, [], expected])
  assert.is(next.signer.journal.logs.first, journal.epochStartPosition)
  await next.end(false)
})

test('a rollback behind the newest checkpoint falls back to the base, and undoes the values', async () => {
  const folder = copy()
  const life = await history.open(folder)
  const rollback: DurableRecord = { type: 'forget', stands: life.signer.journal.logs.count - 3 }
  await life.store.append([encodeRecord(recordCodec(history.cluster.manifest.clusterId), rollback)])
  await life.end(false)
  const rolledBack = await history.expected(freshFolder(), [...records, rollback])
  assert.not.equal(rolledBack, expected)
  const next = await history.open(folder)
  assert.match(next.said.join(), /later rolled back/)
  assert.ok(next.store.first > 0)
  assert.equal([next.replayed, history.answers(next)], [records.length + 1 - next.store.first, rolledBack])
  await history.prune(next)
  await next.end(true)
  const last = await history.open(folder)
  assert.equal([last.replayed, last.said, history.answers(last)], [0, [], rolledBack])
  await last.end(false)
})

test('a damaged candidate costs neither the checkpoint nor any record', async () => {
  const folder = copy()
  flip(join(folder, `candidate-${lastEpoch + 1}`), 50)
  const life = await history.open(folder)
  assert.match(life.said.join(), /candidate-\d+ is truncated or altered/)
  assert.equal([life.replayed, life.store.files.candidates, history.answers(life)], [0, [], expected])
  await life.end(false)
})

test('a node that becomes an archive node drops its candidates', async () => {
  const life = await history.open(copy(), { archive: true })
  const { first } = life.store
  history.time += 10 * PERIOD
  await life.take([])
  await life.end(true)
  assert.equal([life.store.first, life.store.files.candidates], [first, []])
})

test('a start does not read old summaries; damage in one stops the store, and the next start repairs it', async () => {
  const [long, folder] = [new History(9, false), freshFolder()]
  const first = await long.open(folder)
  await first.take(long.records)
  const answers = long.answers(first)
  await first.end(true)
  flip(join(folder, 'outlines-1'), 50)
  const second = await long.open(folder)
  assert.equal([second.replayed, second.said], [0, []])
  assert.throws(() => second.checkpoints.followSummaries()(), /outlines-1 or its offsets are damaged/)
  assert.match(await second.store.append([]).then(String, String), /damaged/)
  await second.end(true)
  const third = await long.open(folder)
  assert.equal([third.replayed, long.answers(third)], [long.records.length, answers])
  await third.end(false)
})

/** The records of a peer that gets the confirmations of each pair of batches in reverse order. */
function confirmedOutOfOrder(): DurableRecord[] {
  const unconfirmed: DurableRecord[] = []
  return records.flatMap((record): DurableRecord[] => {
    if (record.type === 'epoch') return [record, ...unconfirmed.splice(0)]
    if (record.type === 'batch' || record.type === 'closing') return [record]
    if (record.type !== 'certificate') return []
    unconfirmed.unshift({ type: 'confirm', batchId: record.certificate.batchId })
    return [record, ...(unconfirmed.length === 2 ? unconfirmed.splice(0) : [])]
  })
}

test('a peer that applies batches in another order than its log restarts, prunes and collects', async () => {
  const [all, folder, options] = [confirmedOutOfOrder(), freshFolder(), { confirm: 1, work: 1 }]
  const answers = await history.expected(freshFolder(), all, options)
  history.time = START
  const first = await history.open(folder, options)
  // The log has one more batch when a checkpoint is due, and the peer then applies a different one.
  await first.take(all.slice(0, -4))
  await first.take(all.slice(-4, -1))
  await first.end(true)
  const second = await history.open(folder, options)
  await second.take(all.slice(-1))
  assert.equal(history.answers(second), answers)
  await history.prune(second, all)
  assert.equal(history.answers(second), answers)
  await second.end(true)
  const last = await history.open(folder, options)
  assert.equal([last.replayed, last.said, history.answers(last)], [0, [], answers])
  assert.is(last.signer.journal.logs.count - last.signer.journal.logs.first, BATCHES_PER_EPOCH)
  await last.end(false)
})

test.run()
