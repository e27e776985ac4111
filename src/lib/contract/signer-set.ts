/** What one node reports about the other signers, and the faults injected into its links. */

/** The injected faults of the link to one signer. Delay and loss affect only outgoing frames. */
export interface LinkFault {
  signer: number
  cut: boolean
  delayMs: number
  lossPerMille: number
}

/**
 * The signers of an epoch, in the order of its manifest, as one of them sees them. Signers of
 * earlier releases omit the optional fields.
 */
export interface SignerSetResponse {
  signers: {
    publicKey: string
    /** The signer's link address in the responding signer's addresses file; null if it has none. */
    address: string | null
    /**
     * Whether the signer has just responded to a ping on its link. True for the responding signer.
     */
    responds: boolean
    /** False if the responding signer knows that this signer is non-voting. */
    votes: boolean
    /** The capabilities that the signer listed when its link opened; null if there is no link. */
    capabilities?: readonly string[] | null
  }[]
  /** The connected peers that cannot follow a version 2 reconfiguration. */
  outdatedPeers?: { linkKey: string; address: string }[]
  /** The connected peers that cannot follow an upgrade or repair of the state machine. */
  peersWithoutUpgrades?: { linkKey: string; address: string }[]
  /** The connected peers that cannot run a keyed file under the newest rules. */
  peersWithOlderRules?: { linkKey: string; address: string }[]
  /** Why the history is too large for a version 1 reconfiguration; null if it is not. */
  version1Problem?: string | null
}

/** The response to `GET /api/reconfigurations`. */
export interface ReconfigurationsResponse {
  /** The epoch to which the chain leads. */
  epoch: number
  reconfigurations: unknown[]
  /** The height at which the key logs of `epoch` begin. Present only for the current epoch. */
  heightOffset?: number
}

/** The 50th, 95th and 99th percentile of a latency, in milliseconds. */
export interface Percentiles {
  p50: number
  p95: number
  p99: number
}

/** Statistics on how the signers participate in decisions, as one node sees them. */
export interface ParticipationResponse {
  /** This node's votes on recent batches. `missed` counts batches executed without its vote. */
  votes: { given: number; missed: number }
  /**
   * The time from the arrival of a batch at this node until its own vote, the decision and the
   * execution. Null if the node has no recent timings.
   */
  latencyMs: { vote: Percentiles | null; commit: Percentiles | null; execute: Percentiles | null }
  /** How many of the latest decisions of this epoch were counted. */
  decisions: number
  /**
   * How many of these decisions were contested: no quorum of signers voted the same arrival view.
   * Nodes of earlier releases do not report it.
   */
  contested?: number
  /**
   * For each signer, the number of counted certificates that include it, and the number of
   * consecutive latest certificates that do not. A certificate needs only a quorum, so a correct
   * signer may be missing from some.
   */
  signers: { signer: number; counted: number; missingInARow: number }[]
}

/** The maximum injected delay, in milliseconds. */
export const MAX_DELAY_MS = 60_000

/** The denominator of loss rates: they are given in thousandths. */
export const LOSS_DENOMINATOR = 1000
