/**
 * One incarnation of signer 0 of a small cluster on a real store, fed with the records that it
 * produced in that cluster.
 */
import { pino } from 'pino'
import * as assert from 'uvu/assert'
import { type DurableRecord, encodeRecord, recordCodec } from '../../src/lib/core/model/write-ahead-log-records.js'
import { Signer } from '../../src/lib/core/signer.js'
import { QUEUE_LIMITS } from '../../src/lib/execution/execution-queue.js'
import { Executor } from '../../src/lib/execution/executor.js'
import { CheckpointManager, readStartupState } from '../../src/lib/replica/checkpoints/restart-replay-and-pruning.js'
import { MixingMachine } from '../../src/lib/simulator/order-sensitive-state-machine.js'
import { IdTable } from '../../src/lib/storage/indexes/id-table.js'
import { compactMemory } from '../../src/lib/storage/indexes/indexes.js'
import { openStore } from '../../src/lib/storage/leveldb-record-store.js'
import { FAKE, type SmallCluster } from '../core/small-cluster.js'
import { LaggingRuntime } from '../execution/lagging-runtime.js'
import { loaded } from '../execution/loaded-machine.js'

class PartedMixing extends MixingMachine {
  parts(): Uint8Array[] {
    return [this.snapshot().slice()]
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    for (const part of parts) this.restore(part)
  }
}

/**
 * The signer prunes after each `every` batches, as if all other signers held them. With `lags`, its
 * tasks wait for `lagging.proceed`, and its execution queue has room for three batches.
 */
export async function live(
  cluster: SmallCluster,
  folder: string,
  { version = '1', work = 100, every = 0, lags = false } = {},
) {
  const { manifest } = cluster
  const { bls, link } = cluster.keys[0] ?? { bls: new Uint8Array(), link: new Uint8Array() }
  const store = await openStore(folder, { clusterId: manifest.clusterId, publicKey: new Uint8Array(48) })
  const said: string[] = []
  const log = pino({ level: 'warn' }, { write: (line: string) => said.push(line) })
  const start = await readStartupState(store, every === 0, version, log)
  const ids = new IdTable()
  // No executed batch stays in memory: every incarnation reads them from the records.
  const reader = {
    get first() {
      return store.first
    },
    get durable() {
      return store.durable
    },
    recordAt: (number: number) => store.recordAt(number),
    room: { transactions: 0, bytes: 0 },
  }
  const signer = new Signer({
    self: 0,
    manifest,
    crypto: FAKE,
    blsSecretKey: bls,
    linkSecretKey: link,
    check: () => undefined,
    memory: compactMemory({ ids, spill: store.spill, records: reader }),
  })
  signer.isHeldByAll = () => true
  const machine = loaded(new PartedMixing())
  const lagging = lags ? new LaggingRuntime(machine, () => new PartedMixing()) : undefined
  const executor = new Executor(lagging ?? machine, {
    ids,
    spill: store.spill,
    queueLimits: { ...QUEUE_LIMITS, batches: 3 },
  })
  let hasEnded = false
  const failed = (error: unknown) => hasEnded || assert.unreachable(String(error))
  const checkpoints = new CheckpointManager(
    {
      ...{ signer, executor, store, every, failed },
      keeping: { version, work, failed },
      areTaken: () => true,
      restored: () => {},
      idsBehind: async () => new IdTable(),
    },
    start,
  )
  checkpoints.replay(start.records, signer)
  const write = store.files.write.bind(store.files)
  let writing: Promise<unknown> | undefined
  store.files.write = (...what) => {
    const written = write(...what)
    writing = written.catch(() => {})
    return written
  }
  let now = 0
  return {
    ...{ signer, executor, store, checkpoints, said, lagging },
    replayed: start.records.length,
    async take(more: readonly DurableRecord[]): Promise<void> {
      const encoded = more.map((record) => encodeRecord(recordCodec(manifest.clusterId), record))
      await store.append(encoded)
      checkpoints.replay(encoded, signer)
      now += 1000
      checkpoints.onStep(now, 0)
    },
    /** Ends the incarnation. If `isClean` is false, this simulates kill -9. */
    async end(isClean: boolean): Promise<void> {
      if (isClean) await checkpoints.end()
      hasEnded = true
      // A process that is killed writes nothing any more.
      store.files.write = () => Promise.reject(new Error('killed'))
      await writing
      await checkpoints.close()
      await store.close()
    },
  }
}

export type Life = Awaited<ReturnType<typeof live>>
