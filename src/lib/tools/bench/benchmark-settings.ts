/** The settings of a benchmark, and their defaults. */

export interface BenchSettings {
  /** The durations of the measurement and of the warm-up before it, in seconds. */
  seconds: number
  warmUp: number
  /** The number of closed-loop clients. Each sends its next request when it receives a response. */
  clients: number
  /** The open-loop rate in transactions per second, or null for a closed loop. */
  rate: number | null
  /** The number of transactions in a request. */
  group: number
  /** The payload size in bytes. Some state machines need larger payloads. */
  payload: number
  /** The number of dependency keys per transaction, if the state machine accepts arbitrary keys. */
  keys: number
  /** The fraction of transactions that use a hot key, from 0 to 1. */
  conflicts: number
  hotKeys: number
  /** The skew in choosing hot keys: 0 is uniform, 1 follows Zipf's law. */
  zipf: number
  /** The number of signers that transactions are submitted to. */
  entries: number
  /**
   * Whether requests go to the signers round-robin. Otherwise the client chooses the signer as
   * usual.
   */
  inTurn: boolean
  seed: string
  /** The module that produces the transactions. It replaces the settings of payloads and keys. */
  workload?: string
}

/**
 * The settings before the cluster's size is known. If `entries` is missing, all signers are used.
 */
export type RequestedBenchSettings = Omit<BenchSettings, 'entries'> & { entries?: number | undefined }

export const BENCH_DEFAULTS: Omit<BenchSettings, 'entries' | 'seed'> = {
  seconds: 10,
  warmUp: 3,
  clients: 64,
  rate: null,
  group: 1,
  payload: 128,
  keys: 1,
  conflicts: 0,
  hotKeys: 1,
  zipf: 0,
  inTurn: false,
}

/** The maximum value of each benchmark setting. */
export const BENCH_LIMITS = {
  seconds: 86_400,
  clients: 4096,
  rate: 1_000_000,
  group: 1024,
  payload: 64 * 1024,
  keys: 16,
  hotKeys: 100_000,
  zipf: 5,
} as const
