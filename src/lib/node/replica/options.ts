/** Everything that a replica receives from outside: from a process, or from a simulation. */
import type { Logger } from 'pino'
import type { Crypto } from '../../base/bls/backend.js'
import type { MusigError } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Clock } from '../../system/clock.js'
import type { openRuntime } from '../execution/open-runtime.js'
import type { Transport } from '../storage/interfaces.js'
import type { openStore } from '../storage/leveldb-record-store.js'
import type { ApplicationConfig } from './application.js'
import type { ReplayProgress } from './checkpoints/restore-progress.js'
import type { LinkTurns } from './link-turns.js'
import type { SinkSpec } from './sinks/sink-flag-parser.js'

/** The links to the signers of one manifest. They are started and stopped once. */
export interface Links extends Transport {
  /** Returns the capabilities of a signer, or undefined if there is no link to it. */
  capabilitiesOf(signer: number): readonly string[] | undefined
  /** Returns the key of the node behind a peer's link, even if the link has a temporary key. */
  ownerOf?(peer: number): string | undefined
  /** The turns that the signers of this process share. */
  readonly turns?: LinkTurns | undefined
}

export interface Network {
  /** Returns the signers that a peer follows, if its operator has limited it to some of them. */
  chosenSigners?(manifest: Manifest): number[] | undefined
  /** Rereads the addresses of the signers, for the links that are created afterwards. */
  refresh(): Promise<void>
  /** Creates the links under the node's own key. Idle links connect to nobody. */
  ownLinks(manifest: Manifest, isIdle: boolean): Links
  /** Creates peer links under a temporary key, which can be open beside the node's own links. */
  temporaryLinks(manifest: Manifest): Links
}

/** The settings that signers and peers have in common. */
export interface ReplicaConfig extends ApplicationConfig {
  /** The path at which the node looks for the genesis state, if it needs it. */
  genesisFile: string
  /** Whether the node keeps everything even under retention. */
  archive: boolean
  sinks: readonly SinkSpec[]
}

export interface ReplicaOptions {
  config: ReplicaConfig
  clock: Clock
  network: Network
  crypto: Crypto
  log: Logger
  version: string
  /** The verified manifest of an epoch that is known to have begun. */
  laterEpoch?: Manifest | undefined
  /** The number of transactions between two checkpoints, if not the default. */
  checkpointWork?: number | undefined
  /** The pause between the background checks of the store's tables, if not the default. */
  scrubPauseMs?: number
  /** These replace the store and the choice of the runtime, in tests. */
  openStore?: typeof openStore | undefined
  openRuntime?: typeof openRuntime | undefined
  /** Called every few seconds while `Replica.open` waits for the state machine. */
  onLongReplay?: (progress: ReplayProgress) => void
  /** Requests that the replica be stopped, closed and opened again from its store. */
  restart: () => void
  /** How often that has happened in this process. */
  restarts?: number
  /** Called when the replica has failed permanently. */
  failed: (error: MusigError) => void
}

/** What a replica must know about its role before it opens the store. */
export interface RoleSettings {
  isSigner: boolean
  /** The key to which the store is bound. */
  publicKey: Uint8Array
  /** The file outside the store by which a signer detects that it has lost records. */
  rollbackFile?: string
  /** Without retention, the number of executed batches between two prunings; 0 disables them. */
  snapshotEvery: number
  /** The records of a Byzantine signer may differ from its state, so nothing may rely on them. */
  isByzantine?: boolean
  /** Whether an empty store is filled from a snapshot instead of the history. */
  fromSnapshot?: boolean
  /** The index of the signer that is first asked for a snapshot. */
  firstSource: number
  /** How many signers must confirm a snapshot, if that is more than the protocol requires. */
  confirm?: number
}
