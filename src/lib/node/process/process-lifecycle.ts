/**
 * The lifecycle that signer and peer processes share. It creates the logger, starts the nodes,
 * stops them on a signal or when one of them fails, and determines the exit code.
 * `run-signers-until-shutdown.ts` and `run-peer-until-shutdown.ts` decide which nodes are started.
 */
import { type Logger, pino } from 'pino'
import { MusigError } from '../../base/errors.js'
import { plainJson } from '../../base/sanitize-output.js'
import { delayOptimization } from '../../system/compiler-budget.js'
import { type LoadedCrypto, loadCrypto } from '../../system/crypto/load-crypto.js'
import { forceExit } from '../../system/force-exit.js'
import { packageVersion } from '../../system/package-folder.js'
import { MIN_DESCRIPTORS, processLimits } from '../../system/process-limits.js'
import { within } from '../../system/within.js'
import { isHanging } from '../storage/leveldb-record-store.js'
import { RepairableDamage } from '../storage/store-errors.js'
import { LogOutput, nonBlockingStdout } from './log-output.js'
import { countDroppedLogLines } from './metrics.js'
import type { NodeSupervisor } from './node-supervisor.js'

export const LOG_LEVELS = ['fatal', 'error', 'warn', 'info', 'debug', 'trace'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]

/** The options that signer and peer processes have in common. */
export interface ProcessOptions {
  logLevel?: LogLevel | undefined
  /**
   * The BLS implementation, `blst` or `noble`. The default is the fastest one that can be loaded.
   */
  bls?: string | undefined
}

/** The resources that a process provides to its nodes. */
export interface ProcessContext {
  crypto: LoadedCrypto
  log: Logger
  version: string
  /** Reports that a node has failed permanently, which ends the process. */
  failed: (error: unknown) => void
}

/** The exit code of a process, or `hangs` if it cannot exit normally. */
type Outcome = number | 'hangs'

/** The time limit for a clean stop. A stop waits for the last store append, which may hang. */
const STOP_TIMEOUT_MS = 5_000

/** Parses the name of a log level. Throws `BAD_INPUT` if it is unknown. */
export function parseLogLevel(name: string): LogLevel {
  const level = LOG_LEVELS.find((known) => known === name)
  if (!level)
    throw new MusigError('BAD_INPUT', `--log-level ${name} is not valid; give one of ${LOG_LEVELS.join(', ')}`)
  return level
}

/**
 * Runs the nodes that `start` creates until SIGTERM, SIGINT or a failure, and resolves with the
 * exit code. The log goes to stdout as JSON lines. If a node cannot start, stops the other nodes
 * and rejects with that error.
 */
export async function runNodes(
  { logLevel = 'info', bls }: ProcessOptions,
  start: (context: ProcessContext) => Promise<NodeSupervisor[]>,
  nodeCount = 1,
): Promise<number> {
  if (bls !== undefined && bls !== 'blst' && bls !== 'noble')
    throw new MusigError(
      'BAD_INPUT',
      `“${bls}” is not a BLS implementation that a node can use; give --bls blst or --bls noble`,
    )
  const { descriptors } = processLimits()
  if (descriptors < MIN_DESCRIPTORS)
    throw new MusigError(
      'BAD_INPUT',
      `this process may open only ${descriptors} files, but a node needs at least ${MIN_DESCRIPTORS}; raise the limit with ulimit -n, or with LimitNOFILE in a systemd unit`,
    )
  delayOptimization(nodeCount)
  const out = new LogOutput(nonBlockingStdout(), countDroppedLogLines)
  const log = pino(
    { level: logLevel, base: null, timestamp: pino.stdTimeFunctions.isoTime, hooks: { streamWrite: plainJson } },
    out,
  )
  let end: (reason: MusigError | NodeJS.Signals) => void = () => {}
  const ended = new Promise<MusigError | NodeJS.Signals>((resolve) => {
    end = resolve
  })
  const onSignal = (signal: NodeJS.Signals) => end(signal)
  const onBug = (error: unknown) => {
    // The replica has been told of the damage before it was thrown, and restarts.
    if (error instanceof RepairableDamage) return
    end(new MusigError('INTERNAL', error instanceof Error ? (error.stack ?? error.message) : String(error)))
  }
  const failed = (error: unknown) => (error instanceof MusigError ? end(error) : onBug(error))
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal).on('uncaughtException', onBug).on('unhandledRejection', onBug)
  let outcome: Outcome
  try {
    const crypto = loadCrypto(bls)
    if (crypto.fallbackReason) log.warn(crypto.fallbackReason)
    const all = await awaitStart(await start({ crypto, log, version: packageVersion, failed }))
    const reason = await ended
    outcome = reason instanceof MusigError ? abort(all, reason, log) : await stopAll(all, reason, log)
  } finally {
    out.flush()
    process
      .off('SIGTERM', onSignal)
      .off('SIGINT', onSignal)
      .off('uncaughtException', onBug)
      .off('unhandledRejection', onBug)
  }
  return outcome === 'hangs' ? forceExit() : outcome
}

/** Waits until all nodes have started. If one fails to start, stops all of them and throws. */
async function awaitStart(all: NodeSupervisor[]): Promise<NodeSupervisor[]> {
  const results = await Promise.allSettled(all.map((supervisor) => supervisor.started))
  const failure = results.find((result) => result.status === 'rejected')
  if (!failure) return all
  await Promise.allSettled(all.map((supervisor) => supervisor.end()))
  throw failure.reason
}

async function stopAll(all: readonly NodeSupervisor[], signal: NodeJS.Signals, log: Logger): Promise<Outcome> {
  log.info({ signal }, 'stopping')
  const stopped = Promise.all(all.map((supervisor) => supervisor.end())).then(
    () => true,
    (error: unknown) => {
      log.error({ err: error }, 'could not stop cleanly')
      return false
    },
  )
  if (await within(stopped, STOP_TIMEOUT_MS)) return 0
  log.error(`did not stop within ${STOP_TIMEOUT_MS} ms; forcing the process to exit`)
  return 'hangs'
}

/**
 * Ends the process without a clean stop, because nothing may be written or sent after a failed
 * append.
 */
function abort(all: readonly NodeSupervisor[], reason: MusigError, log: Logger): Outcome {
  log.fatal({ code: reason.code }, reason.message)
  if (isHanging(reason)) return 'hangs'
  for (const supervisor of all) supervisor.abort()
  return reason.exitCode
}
