// runs in CI
/**
 * The digests of a status describe one point of the execution, although the node keeps executing
 * while it computes them.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { encode as encodeCbor } from 'cborg'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compareText, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { sha256Id, statementId } from '../../../src/lib/base/hash.js'
import { StatusDigests } from '../../../src/lib/node/api/status/status-digests.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import { slicedDigestOf } from '../../../src/lib/protocol/machines/table.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { until } from '../../until.js'

const clusterId = sha256Id(utf8('cluster'))
const KEYS_PER_BATCH = 500

/** The parts of a node that its digests are computed from. Every batch has old and new keys. */
function nodeWith(machineName: string, batches: number) {
  const journal = { logs: new KeyLogs(clusterId), epochStartPosition: 0 }
  const executor = { machine: machineByName(machineName), executedBatches: 0, executedTransactions: 0 }
  const execute = () => {
    const number = executor.executedBatches++
    const batchId = sha256Id(utf8(`batch ${number}`))
    const deps = Array.from({ length: KEYS_PER_BATCH }, (_, i) => `k${i % 10 === 0 ? 0 : number}.${i}`).sort()
    journal.logs.append(batchId, deps)
    const position = { batchId, txId: batchId, index: 0, heights: new Map() }
    executor.machine.apply({ deps, payload: Uint8Array.of(1) } as unknown as Transaction, position)
  }
  while (executor.executedBatches < batches) execute()
  const state = { manifest: { clusterId, machine: machineName }, journal, executor }
  const start = () => new StatusDigests(state as unknown as ConstructorParameters<typeof StatusDigests>[0])
  return { journal, executor, execute, start }
}

/** The digests by their definitions, after this many batches. */
function expectedAfter(batches: number) {
  const { journal, executor } = nodeWith('append/2', batches)
  const keys = journal.logs.keys().sort(compareText)
  const heads = encodeCbor(keys.map((key) => [key, journal.logs.headOf(key)]))
  return [statementId('musig/v1/order-digest', clusterId, heads), toHex(executor.machine.digest())]
}

test('the digests of a stored cluster keep their values while batches are executed between the slices', async () => {
  const node = nodeWith('append/2', 30)
  const digests = node.start()
  // Let every slice end after a few steps, however fast this machine is.
  const now = performance.now
  let clock = 0
  performance.now = () => (clock += 0.4)
  let result: Awaited<ReturnType<StatusDigests['read']>> | undefined
  const reading = digests.read(false).then((value) => (result = value))
  for (let turn = 0; !result; await yieldToEventLoop()) if (++turn % 2 === 0) node.execute()
  performance.now = now
  await reading
  digests.stop()
  assert.ok(node.executor.executedBatches > result.executed + 1, 'batches were executed meanwhile')
  assert.equal([result.orderDigest, result.machineDigest], expectedAfter(result.executed))
})

test('the orderDigest starts over if the logs are replaced, and an incremental request reads no key', async () => {
  const node = nodeWith('append/2', 3)
  const digests = node.start()
  const { logs } = node.journal
  logs.store.keys = () => {
    node.journal.logs = nodeWith('append/2', 3).journal.logs
    return ['read from a closed file']
  }
  assert.is((await digests.read(true)).orderDigest, undefined)
  assert.is(node.journal.logs, logs)
  assert.is((await digests.read(false)).orderDigest, expectedAfter(3)[0])
  digests.stop()
})

test('a new cluster hashes in the background, and its full status reads no key', async () => {
  const node = nodeWith('append/3', 3)
  node.journal.logs.store.keys = () => assert.unreachable('the keys were listed') as never
  const digests = node.start()
  await until('the hash tree is complete', async () => slicedDigestOf(node.executor.machine)?.unhashed === 0)
  const [one, other] = await Promise.all([digests.read(true), digests.read(false)])
  assert.equal(other, { ...one, orderDigest: one.epochOrderDigest })
  assert.is(one.machineDigest, toHex(node.executor.machine.digest()))
  digests.stop()
})

test.run()
