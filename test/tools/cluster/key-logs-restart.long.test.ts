// time limit: 600 s
/**
 * Under retention, failing transactions on new keys and deleted documents leave nothing in a
 * signer's checkpoint, while sinks and a subscriber follow the cluster across its epochs.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import {
  createPayload,
  deletePayload,
  putPayload,
  updatePayload,
} from '../../../src/lib/protocol/machines/json-document-store.js'
import type { Draft } from '../../../src/lib/protocol/machines/parse-operation-payloads.js'
import { until } from '../../until.js'
import { bench, clientOf, cluster, ready } from './reconfiguration-fixture.js'

const NAME = 'restart'
const SIGNERS = 5
const KEYS_PER_ROUND = 400
const ROUNDS = 3
const LIMIT_MS = 120_000
/**
 * The size of the file `checkpoint` with almost no history, mostly the names of the index tables. A
 * signer writes its first one only after enough work or a pause, so a round may end without it.
 */
const EMPTY_NEWEST_BYTES = 10_000

let close = () => {}

test.after(async () => {
  close()
  await bench.musig(['cluster', 'rm', '--cluster', NAME])
  bench.remove()
})

const storeOf = (signer: number) => join(bench.home, 'clusters', NAME, 'signers', String(signer), 'store')

/** Returns a signer's checkpoint with the summaries of its batches, or undefined while it changes. */
function checkpointOf(signer: number): { content: string; hasNewest: boolean } | undefined {
  try {
    const files = readdirSync(storeOf(signer), { recursive: true, encoding: 'utf8' })
    const own = files.filter((name) => /(^|\/)(base|checkpoint|outlines-\d+)$/.test(name))
    const content = own.map((name) => readFileSync(join(storeOf(signer), name), 'latin1')).join('')
    return own.length > 1 ? { content, hasNewest: own.some((name) => name.endsWith('checkpoint')) } : undefined
  } catch {
    return undefined
  }
}

const lineIn = ({ txId, position }: Pick<TransactionResult, 'txId' | 'position'>) =>
  `${txId} ${JSON.stringify(position)}`

test('rounds of failing transactions on new keys leave the checkpoint level', async () => {
  const sink = join(bench.home, 'executed.jsonl')
  const flags = ['--retention', '3s', '--machine', 'documents/3', '--peers', '1', '--sink', `jsonl:${sink}`]
  await cluster('up', '-n', String(SIGNERS), '--tolerance', '1/2', '--cluster', NAME, ...flags)
  const client = clientOf(NAME)
  close = () => client.close()
  const manifest = await client.manifest()
  const [results, received] = [[] as TransactionResult[], [] as TransactionResult[]]
  let missed = 0
  await client.subscribe((result) => received.push(result), { missed: () => missed++ })
  const submit = async (draft: Draft) => {
    const result = await client.submit(newTransaction(manifest, { ...draft, expiresIn: 25 }), {
      to: 0,
      timeoutMs: LIMIT_MS,
    })
    results.push(result)
    return result
  }
  const tick = () => submit(putPayload('steady', results.length))
  const sizes: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const ids = Array.from({ length: KEYS_PER_ROUND }, (_, i) => `junk-${round}-${i}-${'x'.repeat(80)}`)
    const failed = await Promise.all(ids.map((id) => submit(updatePayload(id, 1))))
    assert.ok(failed.every(({ receipt }) => receipt?.ok === false))
    const created = await Promise.all(ids.slice(0, 100).map((id) => submit(createPayload(id, 1))))
    assert.ok(created.every(({ receipt }) => receipt?.ok))
    await Promise.all(ids.slice(0, 100).map((id) => submit(deletePayload(id))))
    await until(
      'the checkpoint lists the new keys',
      async () => (await tick()) && checkpointOf(0)?.content.includes('junk') === true,
      LIMIT_MS,
      100,
    )
    if (round === 0) {
      await cluster('kill', '1', '--cluster', NAME)
      await cluster('restart', '1', '--cluster', NAME)
    }
    if (round === 1) {
      await cluster('kill', '2', '--cluster', NAME)
      rmSync(storeOf(2), { recursive: true })
      await cluster('restart', '2', '--accept-lost-history', '--cluster', NAME)
    }
    // The ids of the transactions stay until they expire, so wait for the last one to go as well.
    const lastId = Buffer.from(results.findLast(({ position }) => !('doc:steady' in position))?.txId ?? '', 'hex')
    const isCollected = async () => {
      await tick()
      const { content, hasNewest } = checkpointOf(0) ?? {}
      if (!content || content.includes('junk') || content.includes(lastId.toString('latin1'))) return false
      return sizes.push(content.length + (hasNewest ? 0 : EMPTY_NEWEST_BYTES)) > 0
    }
    await until(`the keys of round ${round} are collected`, isCollected, LIMIT_MS, 500)
  }
  console.log(`checkpoint bytes after each round: ${sizes.join(', ')}`)
  // One round's keys alone would take 130 bytes each.
  assert.ok(Math.max(...sizes) - Math.min(...sizes) < 30 * KEYS_PER_ROUND, String(sizes))

  const heights = results.flatMap(({ position }) => position['doc:steady'] ?? [])
  assert.ok(
    heights.every((height, i) => height > (heights[i - 1] ?? 0)),
    'heights increase',
  )
  assert.ok((heights.at(-1) ?? 0) > heights.length, 'the logs have restarted')
  const isOrdinary = ({ position }: Pick<TransactionResult, 'position'>) => !('musig:epoch' in position)
  // The first line of the file is a header.
  const inSink = (): TransactionResult[] =>
    existsSync(sink)
      ? readFileSync(sink, 'utf8')
          .split('\n')
          .slice(1, -1)
          .map((line) => JSON.parse(line))
      : []
  for (const [name, read] of [
    ['subscriber', () => received],
    ['sink', inSink],
  ] as const) {
    await until(`the ${name} has everything`, () => read().filter(isOrdinary).length >= results.length, LIMIT_MS)
    assert.equal(read().filter(isOrdinary).map(lineIn).sort(), results.map(lineIn).sort(), name)
    assert.equal(
      read().flatMap(({ position }) => position['doc:steady'] ?? []),
      heights,
      name,
    )
  }
  assert.is(missed, 0)
  const agree = async () => {
    const { signers, peers } = await ready(NAME)
    const states = await Promise.all(signers.map((_, from) => client.status({ from })))
    const sizesOf = (values: unknown[]) => new Set(values).size
    return (
      signers.every(({ state }) => state === 'ready') &&
      sizesOf(states.map(({ orderDigest }) => orderDigest)) === 1 &&
      sizesOf([...signers, ...peers].map(({ machineDigest }) => machineDigest)) === 1
    )
  }
  await until('all nodes have the same digests', agree, LIMIT_MS)
})

test.run()
