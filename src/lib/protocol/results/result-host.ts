/**
 * Defines what the result protocol needs from the node that runs it, and what it reports
 * (protocol/results.md). The protocol has no I/O, clock or randomness of its own.
 */

import type { Bls, SignedBy } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import type { ResultMessage, Subject } from '../model/result-messages.js'
import type { ValueFact } from './facts.js'
import type { ResultCertificate } from './result-certificate.js'
import type { Subtree } from './subjects.js'

/** Another node: the index of a signer in the current epoch, or any name for a connected peer. */
export type NodeAddress = number | string

/** The keys that sign the shares of a certificate. */
export type ShareKeys = 'bls' | 'link'

/**
 * Who gets the proofs from a certificate: readers of everything, one user who gets all requested
 * subjects, or several users who each get some of them. `user:NAME` also says that this user may
 * know all facts of the subjects, so that its calls need no salts among themselves.
 */
export type Audience = 'unrestricted' | 'user' | `user:${string}` | 'users'

/** Signs and verifies shares with link keys. */
export interface LinkSigning {
  sign(digest: Uint8Array): Uint8Array
  verify(linkKey: Uint8Array, digest: Uint8Array, signature: Uint8Array): boolean
}

/** The node that runs the result protocol. Callbacks may be called at once or later. */
export interface ResultHost {
  /** Absent on a peer. */
  readonly link?: LinkSigning | undefined
  /** Used only to add signatures. */
  readonly bls: Pick<Bls, 'aggregate'>
  /**
   * Returns this node's facts about a subject, from executed batches whose decision is durable.
   * Returns `later` if the node may still execute or load them, and `never` if it cannot. The same
   * subject is looked up repeatedly, so recent subtrees should be cached.
   */
  subtreeOf(subject: Subject): Subtree | 'later' | 'never'
  /** Like `subtreeOf`, for callers that need no facts. */
  summaryOf?(subject: Subject): Pick<Subtree, 'size' | 'digest'> | 'later' | 'never'
  /** Returns the facts that `count` random keys have no value, unless the state cannot be read now. */
  newSalts?(count: number): ValueFact[] | undefined
  /**
   * Whether this node stands by its results. It does not while it verifies its log after a restart
   * or is non-voting, and then gives no share and compares nothing.
   */
  isLogVerified(): boolean
  /** Whether a signer is connected. */
  isConnected(signer: number): boolean
  /** Signs a digest with this signer's BLS key. It is never called on a peer. */
  sign(digest: Uint8Array, done: (signature: Uint8Array) => void): void
  verify(parts: readonly SignedBy[], signature: Uint8Array, done: (isValid: boolean) => void): void
  send(to: NodeAddress, message: ResultMessage): void
  /** The time on a monotonic clock, in milliseconds. */
  now(): number
  /** Calls `ring` after a delay, and returns a function that cancels the call. */
  setTimer(delayMs: number, ring: () => void): () => void
  /** Called when this node finds that it has diverged, and again when it knows the first fact. */
  onDiverged(divergence: Divergence): void
}

/** Describes how this node's results differ from a result certificate. */
export interface Divergence {
  subject: Subject
  ownDigest: Id
  certifiedDigest: Id
  /** The epoch of the certificate, and the indexes of its signers in that epoch. */
  epoch: number
  signers: number[]
  /**
   * The first transaction whose receipt differs, or the first key whose value differs. Both are
   * absent until a signer has sent the certified leaves.
   */
  txId?: Id
  key?: string
}

/**
 * Why a node has no certificate:
 * - `not-retained`: this node, or too many signers, cannot supply the facts of a subject;
 * - `too-few-signers`: too few signers gave matching shares in time;
 * - `busy`: too many calls are waiting;
 * - `diverged`: this node's results differ from certified ones;
 * - `closed`: the epoch has ended, or the node is stopping.
 */
export type CertifyFailure = 'not-retained' | 'too-few-signers' | 'busy' | 'diverged' | 'closed'

/** Receives a certificate that covers all requested subjects, or the reason why there is none. */
export type CertifyCallback = (outcome: ResultCertificate | CertifyFailure) => void
