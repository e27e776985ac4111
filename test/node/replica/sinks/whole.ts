/**
 * Checks the contents of a sink after a cluster has run: every transaction once, in a valid order,
 * and no unexplained gap in the heights.
 */
import { existsSync, readFileSync } from 'node:fs'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../src/lib/client/client.js'
import type { SinkRecord } from '../../../../src/lib/node/replica/sinks/sink-interface.js'

/** The fields of a record that are checked. */
export type Judged = Pick<SinkRecord, 'index' | 'txId' | 'batchId' | 'indexInBatch' | 'position'>

/** A batch, as reported by a node that executed it. */
export interface ToldBatch {
  batchId: string
  /** The height of the batch on each of its keys. */
  position: Record<string, number>
  transactions: readonly { txId: string; keys: readonly string[] }[]
}

/** Returns a signer's report of a batch. The position is empty if the batch is not executed yet. */
export async function toldBatch(client: Client, id: string, from: number): Promise<ToldBatch> {
  const { batchId, position, transactions } = await client.batch(id, { from })
  return {
    batchId,
    position,
    transactions: transactions.map(({ txId, transaction }) => ({
      txId,
      keys: (transaction as { deps: string[] }).deps,
    })),
  }
}

/** Returns the records in the complete lines of a file, or none if the file does not exist. */
export function recordsOf(path: string): SinkRecord[] {
  if (!existsSync(path)) return []
  const [, ...lines] = readFileSync(path, 'utf8').split('\n').slice(0, -1)
  return lines.map((line) => JSON.parse(line))
}

/**
 * Asserts that there are `count` transactions, each once, and in the order of consecutive heights
 * on each key. `leftOut` is the number of heights whose batch has only duplicates on that key,
 * because a transaction was submitted to two signers.
 */
export function assertWhole(records: readonly Judged[], count: number, leftOut = 0): void {
  assertOnce(records, count)
  const tops = new Map<string, { height: number; batchId: string }>()
  let missing = 0
  for (const { batchId, position } of records) {
    for (const [key, height] of Object.entries(position)) {
      const top = tops.get(key) ?? { height: 0, batchId: '' }
      const isNext = height > top.height || (height === top.height && batchId === top.batchId)
      assert.ok(isNext, `${key} comes to ${height} after ${top.height}`)
      missing += Math.max(0, height - top.height - 1)
      tops.set(key, { height, batchId })
    }
  }
  assert.is(missing, leftOut, 'heights that are missing')
}

/**
 * Asserts that the records match the batches that a node has executed exactly. Each height of each
 * key must have those transactions of its batch that are in no lower batch, in batch order. Returns
 * the number of heights without a record.
 */
export function assertExact(records: readonly Judged[], batches: readonly ToldBatch[], count: number): number {
  assertOnce(records, count)
  const logs = logsOf(batches)
  const first = new Map<string, ToldBatch>()
  const expected = new Map<string, [height: number, indexInBatch: number, txId: string][]>()
  let leftOut = 0
  for (const [key, log] of logs) {
    const lines: [number, number, string][] = []
    for (const batch of log) {
      const height = batch.position[key] ?? 0
      const before = lines.length
      for (const [index, { txId, keys }] of batch.transactions.entries()) {
        if (!keys.includes(key)) continue
        const stands = first.get(txId)
        // All batches that contain a transaction conflict on each of its keys, so their order is
        // the same on all these keys.
        if (stands)
          assert.ok(
            stands === batch || (stands.position[key] ?? 0) < height,
            `${txId} stands first in one batch on all of its keys`,
          )
        if (stands && stands !== batch) continue
        first.set(txId, batch)
        lines.push([height, index, txId])
      }
      if (lines.length === before) leftOut++
    }
    expected.set(key, lines)
  }
  const found = new Map<string, [number, number, string][]>()
  for (const { txId, batchId, indexInBatch, position } of records) {
    if (Object.keys(position).length > 0) assert.is(batchId, first.get(txId)?.batchId, `the batch of ${txId}`)
    for (const [key, height] of Object.entries(position)) {
      const lines = found.get(key) ?? []
      found.set(key, lines)
      lines.push([height, indexInBatch, txId])
    }
  }
  for (const [key, lines] of expected) assert.equal(found.get(key) ?? [], lines, key)
  assert.is(found.size, [...expected.values()].filter(({ length }) => length > 0).length, 'keys')
  return leftOut
}

/** Returns the log of each key, which must have no gaps or duplicates. */
function logsOf(batches: readonly ToldBatch[]): Map<string, ToldBatch[]> {
  const logs = new Map<string, ToldBatch[]>()
  for (const batch of batches) {
    for (const [key, height] of Object.entries(batch.position)) {
      const log = logs.get(key) ?? []
      logs.set(key, log)
      assert.is(log[height - 1], undefined, `two batches at height ${height} of ${key}`)
      log[height - 1] = batch
    }
  }
  for (const [key, log] of logs)
    for (let i = 0; i < log.length; i++) assert.ok(log[i], `no batch was told of at height ${i + 1} of ${key}`)
  return logs
}

function assertOnce(records: readonly Judged[], count: number): void {
  assert.equal(
    records.map(({ index }) => index),
    Array.from({ length: count }, (_, i) => i),
  )
  assert.is(new Set(records.map(({ txId }) => txId)).size, count)
}
