/**
 * Creates all sinks of a node from its configuration, and starts and stops them together. Also
 * reports which sinks still need the batches that are about to be pruned.
 * `sink-delivery.ts` delivers transactions to a sink, `history-sink.ts` writes whole epochs, and
 * `state-mirror.ts` writes values.
 */
import { join } from 'node:path'
import type { Logger } from 'pino'
import { invariant, unreachable } from '../../../base/errors.js'
import type { SinkStatus } from '../../../protocol/contract/status.js'
import type { DiskSpace } from '../../../system/disk-space.js'
import type { ExecutedLog } from '../../execution/executed-transaction-log.js'
import type { BaseSource } from '../history/captured-base.js'
import type { ReplicaConfig, ReplicaOptions } from '../options.js'
import { HistorySink } from './history-sink.js'
import { JsonlSink } from './jsonl-sink.js'
import { PostgresSink } from './postgres-sink.js'
import { SinkFeeder } from './sink-delivery.js'
import type { SinkSpec } from './sink-flag-parser.js'
import type { Sink } from './sink-interface.js'
import { type MirrorSource, StateMirror } from './state-mirror.js'
import { WebhookSink } from './webhook-sink.js'

/**
 * How long the sinks may take to finish when the node stops, in milliseconds. A write that
 * completes later is detected at the next start.
 */
const STOP_MS = 2_000

export class Sinks {
  readonly #feeds: readonly (SinkFeeder | HistorySink | StateMirror)[]
  readonly #log: ExecutedLog | undefined

  /** The executor must keep its log if a sink needs the history. */
  constructor(
    source: BaseSource & MirrorSource,
    { config, clock, log: logger }: ReplicaOptions,
    publicKey: Uint8Array,
  ) {
    const { log } = source.executor
    const changed = (status: SinkStatus): void => logStatus(logger, status)
    this.#log = log
    this.#feeds = config.sinks.map((spec) => {
      if (spec.type === 'history') return new HistorySink({ spec, source, config, clock, publicKey, changed })
      const { name, type, target } = spec
      const { clusterId, name: cluster } = config.manifest
      const label = { name, type, target }
      if (spec.type === 'postgres-state')
        return new StateMirror(source, { ...spec, clusterId, cluster, label, changed })
      invariant(log, 'an executor that feeds sinks keeps its log')
      return new SinkFeeder({
        sink: createSink(spec, config),
        log,
        clusterId,
        label,
        changed,
      })
    })
  }

  /** Starts delivering to the sinks. Call this after the stored records have been replayed. */
  start(): void {
    for (const feed of this.#feeds) feed.start()
  }

  async stop(): Promise<void> {
    await Promise.all(this.#feeds.map((feed) => feed.stop(STOP_MS)))
  }

  /** Stops delivering until the node is restarted. It may be called before `start`. */
  suspend(reason: string): void {
    for (const feed of this.#feeds) feed.suspend(reason)
  }

  /** The space on the disks of the histories. */
  get disks(): (DiskSpace & { name: string })[] {
    return this.#feeds.flatMap((feed) =>
      feed instanceof HistorySink && feed.space ? { ...feed.space, name: feed.status.name } : [],
    )
  }

  get status(): SinkStatus[] {
    return this.#feeds.map(({ status }) => status)
  }

  /**
   * Returns the names of the sinks that still need some of the first `batches` batches, which must
   * therefore not be pruned. Under retention, a sink with a gap needs none, because only an archive
   * node can fill it.
   */
  waitingFor(batches: number): string[] {
    const transactions = this.#log?.countOf(batches) ?? 0
    return this.#feeds
      .filter((feed) =>
        feed instanceof HistorySink
          ? feed.needs(batches)
          : feed instanceof SinkFeeder &&
            feed.deliveredCount < transactions &&
            !(feed.hasGap && this.#log?.hasRetention),
      )
      .map(({ status }) => status.name)
  }
}

function createSink(
  spec: Exclude<SinkSpec, { type: 'history' | 'postgres-state' }>,
  { manifest: { clusterId, name: cluster }, store }: ReplicaConfig,
): Sink {
  switch (spec.type) {
    case 'jsonl':
      return new JsonlSink(spec.path, { clusterId, cluster })
    case 'postgres':
      return new PostgresSink({ ...spec, clusterId, cluster })
    case 'webhook':
      return new WebhookSink({ ...spec, positionFile: join(store, 'sinks', `${spec.name}.json`), clusterId })
    default:
      return unreachable(spec)
  }
}

function logStatus(logger: Logger, { name, type, target, state, position, behind, lastError }: SinkStatus): void {
  const fields = { sink: name, type, target, state, position, behind }
  const content = type === 'postgres-state' ? 'the state' : 'executed transactions'
  if (state === 'ready') logger.info(fields, `the sink is receiving ${content}`)
  else if (state === 'stopped') logger.error(fields, `the sink has stopped until this node is restarted: ${lastError}`)
  else if (type === 'history') logger.warn(fields, `the history is incomplete: ${lastError}`)
  else logger.warn(fields, `the sink is not receiving ${content}: ${lastError}`)
}
