/**
 * A replica in a process. This class starts and stops it together with what a process adds: the
 * listeners, the API, the metrics, the background services and the PID file.
 */

import { rmSync } from 'node:fs'
import type { Server } from 'node:http'
import { join } from 'node:path'
import { reuseResult } from '../../system/reuse-result.js'
import { findMachineFile, listMachineFiles } from '../execution/machine-files.js'
import { codeForExport } from '../execution/state-export-file.js'
import type { Replica } from '../replica/replica.js'
import type { Role } from '../replica/role.js'
import { diskUsageOf } from '../storage/store-folder.js'
import { writePidFile } from './bind-server.js'
import type { LimitMonitor } from './capacity-limit-monitor.js'
import { DiskLatency } from './disk-latency.js'
import { droppedMessageLog } from './dropped-message-log.js'
import type { MeasuredNode, WatchOccupancy } from './measure-node-capacity-limits.js'
import type { Metrics } from './metrics.js'
import type { Incarnation } from './node-supervisor.js'
import { reportCommits } from './report-commits.js'

/** How long the size of the store is reused, because measuring it looks at every file. */
const STORE_BYTES_MAX_AGE_MS = 5_000

export abstract class RunningNode<R extends Role> implements Incarnation {
  protected abstract readonly kind: 'signer' | 'peer'
  protected abstract readonly api: { close(): void; readonly watchOccupancy: WatchOccupancy }
  protected abstract readonly servers: readonly Pick<Server, 'close' | 'closeAllConnections'>[]
  protected readonly services: { start(): void; stop(): void }[] = []
  readonly #disk = new DiskLatency()
  readonly #storeBytes = reuseResult(STORE_BYTES_MAX_AGE_MS, () => diskUsageOf(this.replica.options.config.store))

  /** Creates and starts a node around an open replica. After a failure, nothing stays open. */
  protected static async launch<N extends RunningNode<Role>>(replica: Replica, create: () => N): Promise<N> {
    let node: N | undefined
    try {
      node = create()
      await node.#start()
      return node
    } catch (error) {
      await (node ? node.#release() : replica.stop().then(() => replica.close()))
      throw error
    }
  }

  protected constructor(
    readonly replica: Replica<R>,
    private readonly address: URL,
    protected readonly metrics: Metrics,
  ) {
    const { log } = replica.options
    replica.observe(metrics, this.#disk, droppedMessageLog(log))
    reportCommits(replica.executor, metrics, log)
  }

  /** Binds the servers. Returns the fields that the log reports about the started node. */
  protected abstract listen(): Promise<object>

  /** Resolves when the node's own files in the store are written. */
  protected async flush(): Promise<void> {}

  get url(): string {
    return this.address.origin
  }

  protected get measured(): MeasuredNode & Pick<Replica, 'checkpoints'> {
    const { executor, checkpoints, options } = this.replica
    return {
      folder: options.config.store,
      storeBytes: this.#storeBytes,
      executor,
      checkpoints,
      disk: this.#disk,
      sinks: this.replica.sinks,
      journal: () => this.replica.journal,
      watchOccupancy: () => this.api.watchOccupancy,
    }
  }

  /** Returns the sources of the status that do not depend on the role. */
  protected commonStatus(limits: LimitMonitor) {
    const { executor, results, sinks, options } = this.replica
    const { config, crypto, version } = options
    return {
      executor,
      results,
      lifeCycle: () => this.replica.state,
      sinks: () => sinks.status,
      head: () => this.replica.heads.latest,
      fullHead: () => this.replica.heads.latestFull,
      storeBytes: this.#storeBytes,
      diskWaitMs: () => this.#disk.currentWaitMs,
      machineFiles: () => listMachineFiles(config.store).map(({ digest }) => digest),
      codeOf: async (machine: string) => codeForExport(machine, await findMachineFile(config.store, machine)),
      limits: () => limits.usage(),
      bls: crypto.bls.name,
      version,
      startedAt: performance.now(),
    }
  }

  async #start(): Promise<void> {
    const { replica, url } = this
    const fields = await this.listen()
    writePidFile(this.#pidFile, this.address)
    await replica.start()
    const { replayedRecords: records, executor, journal, options } = replica
    const progress = { records, executed: executor.executedBatches, pruned: journal.pruned }
    options.log.info({ url, ...fields, ...progress }, `${this.kind} started`)
    for (const service of this.services) service.start()
  }

  /** Stops cleanly: pending records are made durable, and waiting clients get a response. */
  async stop(): Promise<void> {
    const { executor, options } = this.replica
    await this.#release()
    options.log.info({ executed: executor.executedBatches, store: options.config.store }, `${this.kind} stopped`)
  }

  async #release(): Promise<void> {
    this.api.close()
    for (const service of this.services) service.stop()
    await this.replica.stop()
    for (const server of this.servers) {
      server.close()
      server.closeAllConnections()
    }
    await this.flush()
    await this.replica.close()
    this.removePidFile()
  }

  /** This is the last step of every stop, including an unclean one. */
  removePidFile(): void {
    rmSync(this.#pidFile, { force: true })
  }

  get #pidFile(): string {
    return join(this.replica.options.config.store, `${this.kind}.pid`)
  }
}
