/** What the verdict on a cluster is made from: the nodes' reports, and the manifests that the user has. */

import type { Id } from '../../base/bytes.js'
import type { Duties } from '../../protocol/diagnostics/omission-report.js'
import type { EvidenceKind } from '../../protocol/model/evidence.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { NodeSuspicions } from './observations.js'

/** A node's report on faults. */
export interface Report {
  readonly name: string
  /**
   * Signer indexes in the suspicions refer to the manifest of `epoch`, or to the current manifest
   * if `epoch` is missing.
   */
  readonly status: {
    readonly suspicion: NodeSuspicions['suspicion']
    readonly epoch?: number
    readonly health?: unknown
    readonly diskWaitMs?: unknown
    readonly backstop?: unknown
    readonly rootUsage?: unknown
    readonly clock?: { readonly skewMs: readonly (number | null)[] }
  } | null
  readonly conduct: {
    readonly decisions: number
    readonly contested?: number
    readonly signers: NodeSuspicions['missing']
    readonly duties?: Duties
  } | null
  /** The proofs that the node claims to hold. */
  readonly proofs: readonly Claim[]
}

/** A proof as described by the node that holds it. The description is not yet verified. */
export interface Claim {
  readonly kind: EvidenceKind
  readonly signers: readonly number[]
  readonly batchIds: readonly Id[]
  readonly file: string
  readonly since: string
}

/** The interface for fetching fault reports and proofs from nodes. */
export interface FaultReportSource<R extends Report> {
  reports(): Promise<R[]>
  /** Fetches a proof from a node. Returns undefined if the node does not provide the file. */
  proof(name: string, file: string, timeoutMs: number): Promise<unknown>
  /** Fetches a node's chain of reconfigurations from the epoch `after` to the epoch `until`, if it provides one. */
  chain?(name: string, until: number, after: number): Promise<unknown>
  /** The clock by which the time for proofs is limited, in milliseconds. The default is `Date.now`. */
  now?(): number
}

/** The data that is needed to verify evidence and to identify signers. */
export interface EvidenceContext {
  /** The latest manifest that the user has, with verified proofs of possession. */
  readonly manifest: Manifest
  /** The manifests of earlier epochs, because evidence from those epochs remains valid. */
  readonly earlier?: readonly Manifest[]
  /**
   * Each signer's stable number, keyed by its public key in hex, because indexes change between
   * epochs. If missing, the indexes in `manifest` are used.
   */
  readonly numbers?: ReadonlyMap<string, number>
  /** The signers whose accusations do not count, by number. */
  readonly distrusted?: readonly number[]
  /** The flags that select the cluster in suggested commands. */
  readonly at?: string
}
