/**
 * One incarnation of signer 0 of a small cluster on a real store, fed with the records that it
 * produced in that cluster.
 */
import { pino } from 'pino'
import * as assert from 'uvu/assert'
import { QUEUE_LIMITS } from '../../../src/lib/node/execution/execution-queue.js'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { openRuntime } from '../../../src/lib/node/execution/open-runtime.js'
import { Checkpointer } from '../../../src/lib/node/replica/checkpoints/checkpointer.js'
import { readStartupState } from '../../../src/lib/node/replica/checkpoints/startup.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { Learner } from '../../../src/lib/protocol/following/learner.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { newestName } from '../../../src/lib/protocol/machines/state-machine-versions.js'
import {
  type DurableRecord,
  encodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { systemClock } from '../../../src/lib/system/clock.js'
import { FAKE, type SmallCluster } from '../../protocol/core/small-cluster.js'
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

export interface LifeOptions {
  work?: number
  /** The node prunes after this many batches, as if all other signers held them. */
  every?: number
  archive?: boolean
  areTaken?: (executed: number) => boolean
  /** Tasks wait for `lagging.proceed`, and the execution queue has room for three batches. */
  lags?: boolean
  /** A built-in state machine. */
  machine?: string
  /** Returns the Unix time in seconds. */
  time?: () => number
  /** Makes the node a peer. */
  confirm?: number
}

export async function live(cluster: SmallCluster, folder: string, options: LifeOptions = {}) {
  const { work = 100, every = 0, archive = false, lags = false, time = () => 0, confirm } = options
  const { manifest } = cluster
  const { bls, link } = cluster.keys[0] ?? { bls: new Uint8Array(), link: new Uint8Array() }
  const store = await openStore(folder, { clusterId: manifest.clusterId, publicKey: new Uint8Array(48) })
  const said: string[] = []
  const log = pino({ level: 'warn' }, { write: (line: string) => said.push(line) })
  const start = await readStartupState(store, manifest.clusterId, true, log)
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
  const { indexes } = store
  const common = { manifest, crypto: FAKE, memory: compactMemory({ indexes, records: reader }) }
  const signer = Object.assign(
    confirm === undefined
      ? new Signer({ ...common, self: 0, blsSecretKey: bls, linkSecretKey: link, check: () => undefined })
      : Object.assign(new Learner({ ...common, confirm }), { hasLostRecords: false, isVerifyingLog: false }),
    { isHeldByAll: () => true },
  )
  let hasEnded = false
  const failed = (error: unknown) => hasEnded || assert.unreachable(String((error as Error).stack))
  const machine = loaded(new PartedMixing())
  const lagging = lags ? new LaggingRuntime(machine, () => new PartedMixing()) : undefined
  const name = options.machine && newestName(options.machine)
  const builtIn = name
    ? await openRuntime({ name, file: undefined, folder, openValues: () => store.values.open(), log, failed })
    : undefined
  const executor = new Executor(builtIn ?? lagging ?? machine, {
    indexes,
    queueLimits: { ...QUEUE_LIMITS, batches: 3 },
  })
  const clock = { ...systemClock, wallMs: () => 1000 * time() }
  const checkpoints = new Checkpointer(
    {
      node: signer,
      executor,
      store,
      clock,
      log,
      every,
      archive,
      work,
      failed,
      areTaken: options.areTaken ?? (() => true),
    },
    start,
  )
  const replay = async (records: typeof start.records) => {
    checkpoints.replay(records, signer, confirm === undefined)
    if (!lags) await executor.queue.settle()
  }
  await replay(start.records)
  let now = 0
  return {
    ...{ signer, executor, store, checkpoints, said, lagging },
    replayed: start.records.length,
    async take(more: readonly DurableRecord[]): Promise<void> {
      const encoded = more.map((record) => encodeRecord(recordCodec(manifest.clusterId), record))
      await store.append(encoded)
      await replay(encoded)
      now += 1000
      checkpoints.onStep(now, 0)
    },
    /** Ends the incarnation. If `isClean` is false, this simulates kill -9. */
    async end(isClean: boolean): Promise<void> {
      if (isClean) await checkpoints.end()
      hasEnded = true
      // A process that is killed writes nothing any more.
      const killed = () => Promise.reject(new Error('killed'))
      Object.assign(store.files, { writeBase: killed, writeNewest: killed, writeCandidate: killed, dropNewest: killed })
      await checkpoints.close()
      await store.close()
    },
  }
}

export type Life = Awaited<ReturnType<typeof live>>
