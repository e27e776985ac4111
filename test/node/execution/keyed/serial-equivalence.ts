/**
 * The property that the keyed runtime must have: with any number of workers and any timing of
 * starts, commits, queries and restarts, its receipts, answers and digests are those of a serial
 * execution. The seed decides the transactions and the steps; the timing of the threads varies.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { BUFFER_SIZES } from '../../../../src/lib/node/storage/buffer-sizes.js'
import type { Receipt } from '../../../../src/lib/protocol/machines/state-machine.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { Bench, codeOf, newFolder, openValues, type Scripted, startPooled, TestBatch } from './runtime-bench.js'
import { randomScript, scriptedMachine, serialMachine } from './scripted-machine.js'

const PATHS = ['a0', 'b😀', 'c3', '*', 'a*', 'b*,b2', 'c*,c\uffee', 'sum:', 'sum:b']

interface Expected {
  transactions: Scripted[]
  receipts: Receipt[]
  digest: string
  /** The answer to each of `PATHS` after the batch, as JSON. */
  answers: Map<string, string | undefined>
}

async function runSerially(source: string, random: SeededRandom, batches: number): Promise<Expected[]> {
  const serial = await serialMachine(source)
  return Array.from({ length: batches }, (_, number) => {
    const transactions = Array.from({ length: random.pick([0, 1, 3, 10, 40]) }, () => randomScript(random))
    const { tasks } = new TestBatch(number, transactions)
    const receipts = tasks.map(({ transaction, position }) => serial.apply(transaction, position))
    const answers = new Map(PATHS.map((path) => [path, JSON.stringify(serial.query(path))]))
    return { transactions, receipts, digest: toHex(serial.digest()), answers }
  })
}

export async function checkSerialEquivalence(seed: number, workers: number, batches: number): Promise<void> {
  const random = new SeededRandom(seed)
  const hasQueries = seed % 2 === 0
  const source = scriptedMachine({ hasQueries })
  const [code, folder, expected] = [await codeOf(source), newFolder(), await runSerially(source, random, batches)]
  const where = (number: number) => `seed ${seed}, ${workers} workers, batch ${number}`
  const limits = random.upTo(2) === 0 ? { uncommittedBytes: 1000 } : {}
  Object.assign(BUFFER_SIZES, { valuePiece: random.pick([30, 100, 2 ** 22]) })
  let stored = 0
  // The first run is cut off while tasks are running, and the second one starts from its store.
  for (const end of [random.upTo(batches), batches]) {
    const bench = new Bench(await startPooled(code, { workers, limits, values: await openValues(folder) }))
    const commitOne = () => {
      const number = bench.committed
      if (!bench.commitOne()) return false
      assert.equal(bench.batches[number]?.receipts, expected[number]?.receipts, where(number))
      if (number >= stored - 1) assert.is(toHex(bench.runtime.digest()), expected[number]?.digest, where(number))
      return true
    }
    const checkQuery = async (path: string, number: number) => {
      const answer = JSON.stringify(await bench.runtime.query(path, undefined, OWN_WORK))
      // If a worker must name the keys first, further batches may have started by then.
      const states = expected.slice(number, hasQueries ? bench.batches.length : number + 1)
      assert.ok(
        states.some(({ answers }) => answers.get(path) === answer),
        `${where(number)}: ${path} is ${answer}`,
      )
    }
    try {
      const queries: Promise<unknown>[] = []
      for (const [number, { transactions }] of expected.slice(0, end).entries()) {
        const batch = bench.start(transactions)
        if (number < stored) assert.ok(batch.isComplete, `${where(number)}: the receipts come from the store`)
        else if (end === batches) queries.push(checkQuery(random.pick(PATHS), number))
        while (random.upTo(2) > 0 && commitOne());
        if (random.upTo(2) === 0) await sleep(random.upTo(8))
      }
      while (end === batches && bench.committed < batches) if (!commitOne()) await sleep(1)
      await Promise.all(queries)
      stored = bench.committed
      await bench.runtime.values.flush()
    } finally {
      await bench.runtime.close()
    }
  }
}
