/**
 * The first incarnation of a signer that has neither records nor its cluster's genesis state. It
 * could execute no batch, so it only fetches a snapshot (protocol/execution.md, *Genesis state*).
 * The next incarnation starts from that snapshot.
 */

import { decodeRecord, recordCodec } from '../../protocol/model/write-ahead-log-records.js'
import { systemClock } from '../../system/clock.js'
import type { Incarnation } from '../process/node-supervisor.js'
import { missingGenesisState } from '../replica/genesis-loader.js'
import { type ConfirmedSnapshot, SnapshotFetcher } from '../replica/snapshots/snapshot-fetcher.js'
import { lossRecordsOf } from '../replica/voting/state-loss-handler.js'
import { voting } from '../replica/voting/voting.js'
import { isFirstStore } from '../storage/first-store.js'
import { openStore } from '../storage/leveldb-record-store.js'
import type { RunningSignerOptions } from './running-signer-options.js'
import { SignerNetwork } from './signer-network.js'

/**
 * Starts the state sync if the operator has accepted the loss of the records, now or at an earlier
 * start, or if a new signer has its first store. Otherwise throws `NOT_FOUND`. Returns undefined if
 * the store has other records, which a snapshot must not replace, or has lost the file of its base.
 */
export async function startWithoutGenesisState(options: RunningSignerOptions): Promise<Incarnation | undefined> {
  const { config, log, restart, failed } = options
  const { clusterId } = config.manifest
  const codec = recordCodec(clusterId)
  let acceptsForkRisk = false
  const identity = { clusterId, publicKey: config.key.publicKey }
  const store = await openStore(config.store, identity, { rollbackFile: config.history, onDamage: failed })
  if (store.files.hasBase) return store.close().then(() => undefined)
  try {
    for (const record of await store.read()) {
      const { type } = decodeRecord(codec, record)
      if (type !== 'loss' && type !== 'risk') return store.close().then(() => undefined)
      acceptsForkRisk = type === 'risk'
    }
    if (config.acceptLostHistory) {
      acceptsForkRisk = config.acceptForkRisk
      await store.append(lossRecordsOf(clusterId, acceptsForkRisk))
      store.acceptLoss()
    }
    const isNewcomer = config.self < 0 && isFirstStore(config.store)
    if (store.lost !== undefined || (store.written === 0 && !isNewcomer)) throw missingGenesisState(config)
  } catch (error) {
    await store.close()
    throw error
  }
  log.warn({ file: config.genesisFile }, 'the genesis state is missing, so this signer first fetches a snapshot')
  let snapshot: ConfirmedSnapshot | undefined
  const confirmed = (found: ConfirmedSnapshot) => {
    snapshot = found
    restart()
  }
  const stateSync = new SnapshotFetcher({
    ...options,
    ...voting({ config }),
    clock: systemClock,
    network: new SignerNetwork(options),
    sources: () => config.manifest,
    isNeeded: () => true,
    confirmed,
  })
  stateSync.schedule()
  return {
    removePidFile: () => {},
    async stop() {
      await stateSync.stop()
      if (snapshot) {
        // The record of the accepted loss must follow the snapshot, which replaces all before it.
        const records = store.written
        if (records > 0) await store.append(lossRecordsOf(clusterId, acceptsForkRisk))
        const own = records === 0 && !snapshot.hasOwnBatch ? { open: [], isIntact: true as const } : undefined
        await store.installSnapshot(records, snapshot.makeBase(records, own))
        snapshot.release()
      }
      await store.close()
    },
  }
}
