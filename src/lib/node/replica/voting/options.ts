/** What a replica needs in order to vote. */
import type { Signer, SignerOptions } from '../../../protocol/core/signer.js'
import type { Signing } from '../../storage/interfaces.js'
import type { ReplicaConfig } from '../options.js'
import type { SharedSettings } from '../signer-settings.js'

export interface VotingConfig extends ReplicaConfig, SharedSettings {
  /** The signer's index in the genesis manifest, or −1 if it was added later. */
  self: number
  key: { publicKey: Uint8Array; secretKey: Uint8Array; linkSecretKey: Uint8Array }
  /** The path of the rollback-protection file. */
  history: string
  acceptLostHistory: boolean
  /** With `acceptLostHistory`: whether the signer may resume within the epoch (LOSS-35). */
  acceptForkRisk?: boolean
  /** Whether the acceptance comes from a file, which is removed after this start. */
  hasAcceptanceFile?: boolean
}

/** What the driver steps: a signer, or its Byzantine wrapper. */
export type SteppedSigner = Pick<Signer, 'step' | 'wakeAt' | 'restore' | 'connected'>

/** What a signer has found out. It outlives the replica's restarts within one process. */
export interface Findings {
  /** The epoch that evicted the signer, if it has learned that from the signers of a later one. */
  evictedIn?: number
  /**
   * Whether the signer has stopped for a snapshot since it was last level, so that it now replays.
   */
  hasTriedSnapshot?: boolean
  /** How many snapshots the signer has installed while its records were lost. */
  snapshotsAfterLoss?: number
}

export interface VotingOptions {
  config: VotingConfig
  findings?: Findings | undefined
  /** Signs and verifies on a worker thread. */
  signing?: Signing | undefined
  /** Makes the signer Byzantine, in a test cluster. */
  corrupt?: ((signer: Signer, options: SignerOptions) => SteppedSigner) | undefined
}
