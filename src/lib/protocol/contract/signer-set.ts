/** What one node reports about the other signers, and the faults injected into its links. */
import type { Duties } from '../diagnostics/omission-report.js'

/** The injected faults of the link to one signer. Delay and loss affect only outgoing frames. */
export interface LinkFault {
  /** The signer at the other end. */
  signer: number
  /** Whether nothing is sent or received. */
  cut: boolean
  /** The delay of each outgoing message. @schema delay */
  delayMs: number
  /** How many of 1,000 outgoing messages are lost. @schema perMille */
  lossPerMille: number
}

/** The signers of an epoch, in the order of its manifest, as one of them sees them. */
export interface SignerSetResponse {
  /** The signers, in the order of the manifest. */
  signers: {
    /** The BLS public key. @schema hex48 */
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
}

/** The response to `GET /api/reconfigurations`. */
export interface ReconfigurationsResponse {
  /** The epoch to which the chain leads. */
  epoch: number
  /** The steps, oldest first. @schema Reconfiguration */
  reconfigurations: unknown[]
  /** The height at which the key logs of `epoch` begin. Present only for the current epoch. */
  heightOffset?: number
}

/** The 50th, 95th and 99th percentile of a latency, in milliseconds. */
export interface Percentiles {
  /** The median. @schema number */
  p50: number
  /** The 95th percentile. @schema number */
  p95: number
  /** The 99th percentile. @schema number */
  p99: number
}

/** Statistics on how the signers participate in decisions, as one node sees them. */
export interface ParticipationResponse {
  /** This node’s votes on recent batches. */
  votes: {
    /** The batches on which it voted. */
    given: number
    /** The batches that were executed without its vote. */
    missed: number
  }
  /** The time from the arrival of a batch at this node. A field is null without recent timings. */
  latencyMs: {
    /** Until its own vote. */
    vote: Percentiles | null
    /** Until the decision. */
    commit: Percentiles | null
    /** Until the execution. */
    execute: Percentiles | null
  }
  /** How many of the latest certificates were counted, at most 32. */
  decisions: number
  /** How many of these batches were [contested](docs/glossary.md#votes-and-the-order). */
  contested?: number
  /** A certificate needs only a quorum, so an honest signer may be missing from some. */
  signers: {
    /** The signer. */
    signer: number
    /** The number of certificates that include it. */
    counted: number
    /** The number of consecutive latest certificates that do not. */
    missingInARow: number
  }[]
  /** What this signer’s neighbours in the trees of the latest batches still owe it. Peers omit it. */
  duties?: Duties
}

/** The maximum injected delay, in milliseconds. */
export const MAX_DELAY_MS = 60_000

/** The longest duration of temporary link faults, in milliseconds. */
export const MAX_FAULT_DURATION_MS = 3_600_000

/** The denominator of loss rates: they are given in thousandths. */
export const LOSS_DENOMINATOR = 1000
