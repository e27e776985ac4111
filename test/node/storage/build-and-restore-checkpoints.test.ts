// runs in CI
/**
 * Restoring a checkpoint reproduces the receipts, the positions and the history that is sent to
 * other nodes. A checkpoint of another state machine is rejected.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat } from '../../../src/lib/base/bytes.js'
import { bool, id, list, object, text, toCbor, uint } from '../../../src/lib/base/codec.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { captureMachineState, restoreCheckpoint } from '../../../src/lib/node/replica/checkpoints/checkpoint.js'
import { CheckpointFiles } from '../../../src/lib/node/storage/checkpoint-files.js'
import {
  decodeEntry,
  decodeSummary,
  encodeEntry,
  entryOf,
  MAX_HISTORY_ENTRY_BYTES,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { encodeSnapshot, snapshotAfterStateSync } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { Append } from '../../../src/lib/protocol/machines/append-log.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { fullHistoryEntries } from '../../protocol/core/journal/full-history-entries.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'
import { loaded } from '../execution/loaded-machine.js'
import { ListedOutlines } from './listed-summaries.js'

function signerOf(cluster: SmallCluster): Signer {
  const { bls, link } = cluster.keys[0] ?? { bls: new Uint8Array(), link: new Uint8Array() }
  return new Signer({
    self: 0,
    manifest: cluster.manifest,
    crypto: FAKE,
    blsSecretKey: bls,
    linkSecretKey: link,
    check: () => undefined,
  })
}

/**
 * Builds a signer that has executed transactions with and without keys, one of them twice. Returns
 * its executor and the data that it would prune.
 */
function pruned() {
  const cluster = new SmallCluster({ n: 4 })
  const again = cluster.transaction(['a'])
  const keyless = cluster.transaction([])
  const submit = (transaction = cluster.transaction(['a', 'b'])) => {
    const txId = cluster.submit(0, transaction)
    cluster.run(1000)
    return txId
  }
  cluster.submit(1, again)
  const txIds = [submit(again), submit(keyless), submit(), submit()]
  const executor = new Executor(loaded(new MixingMachine()))
  const outlines = new ListedOutlines()
  for (const executed of cluster.executed[0] ?? []) outlines.execute(executor, executed)
  const { journal } = cluster.signers[0] ?? {}
  assert.ok(journal)
  const snapshot = encodeSnapshot(cluster.manifest.clusterId, journal.snapshot())
  return {
    cluster,
    executor,
    txIds,
    base: { summaries: outlines, journal: snapshot, machine: captureMachineState(executor.machine) },
  }
}

function restore(base: Parameters<typeof restoreCheckpoint>[0], follower: Signer, executor: Executor): void {
  restoreCheckpoint(base, { node: follower, executor, restored: () => {} })
}

test('transactions with and without keys keep their positions and receipts', () => {
  const { cluster, executor, base, txIds } = pruned()
  const signer = signerOf(cluster)
  const restored = new Executor(loaded(new MixingMachine()))
  restore(base, signer, restored)
  assert.is(restored.executedTransactions, 4)
  for (const txId of txIds) {
    assert.ok(signer.journal.hasExecuted(txId))
    assert.equal(restored.outcome(txId), executor.outcome(txId))
    assert.ok(restored.outcome(txId)?.batchId)
  }
  assert.is(restored.outcome(txIds[1] ?? '')?.isKeyless, true)
  const heightsIn = (one: Executor) => signer.journal.logs.keys().map((key) => one.heightOf(key))
  assert.equal(
    [restored.machineDigest, restored.executedBatches, heightsIn(restored)],
    [executor.machineDigest, 5, heightsIn(executor)],
  )
  for (let place = 0; place < 5; place++) assert.equal(restored.appliedAt(place), executor.appliedAt(place))
})

test('consecutive equal receipts are stored once, read back for each transaction, and sent in full', () => {
  const cluster = new SmallCluster({ n: 1 })
  const keys = ['a', 'b', 'c', 'a', 'b', 'a']
  const requests = keys.map((key, requestId) => ({ requestId, transaction: cluster.transaction([key]) }))
  const [signer] = cluster.signers
  assert.ok(signer)
  const [executor, outlines] = [new Executor(loaded(new Append())), new ListedOutlines()]
  const effects = signer.step({ type: 'submit', now: 1, requests, time: 0 })
  for (const effect of [...effects, ...signer.step({ type: 'tick', now: 2 })])
    if (effect.type === 'execute') outlines.execute(executor, effect.executed)
  const receiptsOf = (entry: ReturnType<typeof decodeEntry>) =>
    'transactions' in entry ? entry.transactions.receipts.split('\n') : []
  const [one, two, three] = [1, 2, 3].map((count) => `{"ok":true,"result":{"counts":[${count}]}}`)
  const stored = decodeEntry(outlines.get(0))
  assert.equal(receiptsOf(stored), [one, '', '', two, '', three])
  assert.equal(fullHistoryEntries(stored).flatMap(receiptsOf), [one, one, one, two, two, three])
  const journal = encodeSnapshot(cluster.manifest.clusterId, signer.journal.snapshot())
  const restored = new Executor(loaded(new Append()))
  restore({ summaries: outlines, journal, machine: captureMachineState(executor.machine) }, signerOf(cluster), restored)
  const outcomesIn = (one: Executor) => one.latest(10).map((txId) => one.outcome(txId))
  assert.equal(outcomesIn(restored), outcomesIn(executor))
})

test('the entries of the execution history are released once they are restored', async () => {
  const { cluster, base } = pruned()
  const executor = new Executor(loaded(new MixingMachine()))
  const entries: WeakRef<Uint8Array>[] = []
  const held = (bytes: Uint8Array) => {
    const copy = bytes.slice()
    entries.push(new WeakRef(copy))
    return copy
  }
  const summaries = {
    get: (number: number) => base.summaries.get(number),
    *[Symbol.iterator]() {
      for (const entry of base.summaries) yield held(entry)
    },
  }
  restore({ ...base, journal: held(base.journal), summaries }, signerOf(cluster), executor)
  // An object that is accessed through a weak reference stays alive until the end of the turn.
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.is(entries.filter((entry) => entry.deref()).length, 0)
  assert.is(executor.executedTransactions, 4)
})

test('a large state is written in chunks, as it was when writing began, while other work continues', async () => {
  const cluster = new SmallCluster({ n: 1 })
  const machine = new Append()
  const fill = (from: number, end: number) => {
    for (let i = from; i < end; i++)
      machine.apply(cluster.transaction([`k${i}`]), {
        batchId: '00'.repeat(32),
        txId: '00'.repeat(32),
        index: i,
        heights: new Map(),
      })
  }
  fill(0, 20_000)
  const before = machine.digest()
  const folder = await mkdtemp(join(tmpdir(), 'checkpoint-'))
  const files = new CheckpointFiles(folder, new Uint8Array(32))
  const state = captureMachineState(machine)
  fill(19_000, 21_000)
  /** The number of chunks produced since other work last ran, and the maximum of that number. */
  let [inRow, most, all] = [0, 0, 0]
  function* parts() {
    for (const part of state.parts) {
      if (inRow++ === 0) setImmediate(() => (inRow = 0))
      most = Math.max(most, inRow)
      all++
      yield part
    }
  }
  const journal = encodeSnapshot(
    cluster.manifest.clusterId,
    snapshotAfterStateSync({ records: 0, executed: 0, changes: [] }),
  )
  const [records, outlines] = [{ count: 0, chain: new Uint8Array(32) }, files.newSummaryList()]
  await files.writeBase({
    records,
    summaries: outlines,
    summaryCount: 0,
    journal,
    machine: { ...state, parts: parts() },
  })
  assert.equal([most, all], [1, 20])
  const stored = await files.readBase()
  assert.ok(stored)
  const base = files.openBase(stored)
  const restored = new Append()
  restore(base, signerOf(cluster), new Executor(loaded(restored)))
  for (const list of [outlines, base.summaries]) await list.close()
  await rm(folder, { recursive: true })
  assert.equal(restored.digest(), before)
})

test('a state machine gets its state in a buffer of its own, not as a part of the file', () => {
  const { cluster, base } = pruned()
  const [state = new Uint8Array()] = base.machine.parts
  const parts = [concat(new Uint8Array(9), state).subarray(9)]
  class ByBuffer extends MixingMachine {
    override restore({ buffer }: Uint8Array): void {
      super.restore(new Uint8Array(buffer))
    }
  }
  const executor = new Executor(loaded(new ByBuffer()))
  restore({ ...base, machine: { ...base.machine, parts } }, signerOf(cluster), executor)
  assert.equal(executor.machine.digest(), base.machine.digest)
})

test('a batch summary with more receipts than other nodes may send is read back', () => {
  const executed = Array.from({ length: 76 }, (_, index) => {
    const receipt = `"${index}${'x'.repeat(900_000)}"`
    return { txId: String(index).padStart(64, '0'), index, isKeyless: true, expiry: null, receipt }
  })
  const encoded = encodeEntry(entryOf({ id: 'cd'.repeat(32), initiator: 0, keys: [] }, true, executed))
  assert.ok(encoded.length > MAX_HISTORY_ENTRY_BYTES)
  assert.is(decodeSummary(encoded).type, 'batch')
  assert.is(fullHistoryEntries(decodeEntry(encoded)).length, 77)
})

test('a state machine that restores a different state is detected', () => {
  const { cluster, base } = pruned()
  class Forgetful extends MixingMachine {
    override restore(): void {}
  }
  try {
    restore(base, signerOf(cluster), new Executor(loaded(new Forgetful())))
    assert.unreachable()
  } catch (error) {
    assert.ok(error instanceof MusigError)
    assert.match(error.message, /digest after restoring the snapshot differs/)
  }
})

test('a batch summary with receipts, as another version stored it, is rejected with advice', () => {
  const { cluster, base, executor } = pruned()
  const outline = object({
    id,
    initiator: uint(),
    isFast: bool,
    keys: list(text(9), 9),
    transactions: list(id, 9),
    receipts: list(text(9), 9),
  })
  const past = [
    toCbor(outline, { id: 'ab'.repeat(32), initiator: 0, isFast: true, keys: ['a'], transactions: [], receipts: [] }),
  ]
  try {
    restore({ ...base, summaries: new ListedOutlines(past) }, signerOf(cluster), executor)
    assert.unreachable()
  } catch (error) {
    assert.ok(error instanceof MusigError && error.code === 'STORE_FAILED')
    assert.match(error.message, /pruned by another version of musig.*; start the version that wrote it$/)
  }
})

test('a receipt is sent to other nodes in one canonical form, however it was built, with or without keys', () => {
  const receipt = JSON.stringify({ result: { b: 1, a: [undefined, 2], c: undefined }, ok: true })
  const executed = [false, false, true].map((isKeyless, index) => {
    return { txId: String(index).padStart(64, '0'), index, isKeyless, expiry: null, receipt }
  })
  for (const count of [2, 3]) {
    const told = fullHistoryEntries(
      entryOf({ id: 'cd'.repeat(32), initiator: 0, keys: ['k'] }, true, executed.slice(0, count)),
    )
    const receipts = told.flatMap((one) =>
      'transactions' in one ? one.transactions.receipts.split('\n') : 'receipt' in one ? one.receipt : [],
    )
    assert.equal(receipts, Array(count).fill('{"ok":true,"result":{"a":[null,2],"b":1}}'))
  }
})

test('a snapshot in another format is rejected', () => {
  const { cluster } = pruned()
  const base = {
    summaries: new ListedOutlines(),
    journal: Uint8Array.of(0xa0),
    machine: captureMachineState(new MixingMachine()),
  }
  assert.throws(
    () => restore(base, signerOf(cluster), new Executor(loaded(new MixingMachine()))),
    /pruned by another version of musig.*; start the version that wrote it$/,
  )
})

test.run()
