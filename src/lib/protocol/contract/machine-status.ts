/** The section `machine` of a node's status. */
import type { Id } from '../../base/bytes.js'

/** The methods that every state machine must implement. */
export const MACHINE_CALLS = ['check', 'apply', 'query', 'digest', 'snapshot', 'restore'] as const

/** The name of a state machine method. */
export type MachineCall = (typeof MACHINE_CALLS)[number]

/** What a keyed file says about its data. */
export interface DataFormat {
  /** Its `dataVersion`; null if it states none. */
  version: number | null
  /** Whether it has the function `migrate` or `migrateTimer`. */
  hasMigration: boolean
}

/** The state directly after an upgrade, which must be the same at every node. */
export interface UpgradeResult {
  /** The name of the state machine that took over. */
  machine: string
  /** The digest of the state. */
  digest: Id
}

/** An entry of the present state on which a migration fails. */
export interface FailedEntry {
  /** Its key. */
  key: string
  /** Why the migration fails. It can quote values. */
  reason: string
}

/** How far a node has prepared an upgrade. */
export interface PreparationStatus {
  /** The digest of the new file, as in `sha256:HEX`. */
  file: string
  /**
   * The state of the preparation.
   *
   * - `preparing`: entries remain, or the node is more than a second behind the writes.
   * - `ready`: the node has migrated all entries, and follows the writes.
   * - `failing`: the upgrade would fail on the present state.
   * - `unable`: the node has given up, and will migrate at the upgrade.
   * - `unneeded`: the file has no migration for the present data.
   */
  state: 'preparing' | 'ready' | 'failing' | 'unable' | 'unneeded'
  /** The share of the state that has been migrated, from 0 to 100. */
  percent: number
  /** The number of entries in that share on which the migration fails. */
  failedCount: number
  /** Up to ten of these entries. */
  failedEntries: FailedEntry[]
  /** Why the node is unable to prepare. */
  reason?: string
}

/** The state machine section of a signer's status. */
export interface MachineReport {
  /** The name of the state machine that runs, without the version of its rules. */
  name: string
  /** The number of failures of each method. Methods that never failed are omitted. */
  failures: Partial<Record<MachineCall, number>>
  /** The latest failure. */
  lastFailure: {
    /** The method. */
    call: MachineCall
    /** The transaction, if the call was about one. */
    txId: Id | null
    /** The error. */
    error: string
  } | null
  /** The milliseconds since that failure. Nodes of release 0.10.0 omit it. */
  lastFailureAgeMs?: number
  /** The transactions that took over 250 ms. Null after ten minutes without one. */
  slow: {
    /** Their number. */
    count: number
    /** The slowest one. */
    txId: Id
    /** Its duration. @schema number */
    ms: number
  } | null
  /** The timers whose handler has failed since the node's start or the last upgrade, if any. */
  failedTimers?: {
    /** Their number. */
    count: number
    /** The name of the latest one. */
    name: string
    /** Its firing. */
    txId: Id
    /** Why it failed. */
    error: string
  }
  /** The milliseconds since the latest of these timers failed. Nodes of release 0.10.0 omit it. */
  failedTimerAgeMs?: number
  /** The timer that has been due for longest, if any. Only signers report it. */
  overdueTimer?: {
    /** Its name. */
    name: string
    /** For how long it has been due. */
    overdueMs: number
    /** False if the application has no `onTimer`, or the cluster has no time bound. */
    canFire: boolean
  }
}

/** A transaction on which the state machine exited, timed out or broke its protocol. */
export interface FatalTransaction {
  /** Its id. */
  txId: Id
  /** What it did to the state machine. */
  reason: string
  /**
   * `upgrade-failed` if the new state machine of an upgrade has failed, and `repair-lists-executed` if
   * a repair lists a transaction that this node has executed. Absent otherwise.
   */
  detail?: 'upgrade-failed' | 'repair-lists-executed'
}

/** Why a node has stopped executing. A node that executes normally has neither reason. */
export interface Halt {
  /**
   * Up to 256 transactions that have [halted the
   * node](docs/operating/runbook.md#a-node-is-halted).
   */
  fatal: FatalTransaction[]
  /** What else execution waits for, such as the file of an upgrade. */
  blocked: string | null
}

/** The first difference that a node found between its own results and certified ones. */
export interface DivergenceReport {
  /** The batch whose results differ; null if the difference was found by reading a key. */
  batchId: Id | null
  /**
   * The first transaction of that batch whose receipt differs, or its last transaction on `key`.
   * Null until a signer has sent the certified leaves.
   */
  txId: Id | null
  /** The key whose value differs. Null if a receipt differs. */
  key: string | null
  /** When the node found the difference, in ISO 8601. @schema dateTime */
  since: string
}

/** The state machine section of a status. */
export interface MachineStatus extends MachineReport, Partial<Halt> {
  /** The number of ordered batches whose execution has not finished. */
  lag?: number
  /** The number of upgrades and repairs among these batches. */
  pendingSteps?: number
  /** What the running file says about its data. Absent unless it is a user's keyed file. */
  data?: DataFormat
  /** The latest upgrade that the node has executed since it started. */
  upgrade?: UpgradeResult
  /** The upgrade that the node is preparing, if any. */
  preparation?: PreparationStatus
  /** How the node's results differ from certified ones; null if no difference is known. */
  divergence?: DivergenceReport | null
}
