/** The state and the limits that the parts of the result protocol share. */
import type { Manifest } from '../model/manifest.js'
import type { Divergence, ResultHost } from './result-host.js'
import type { ResultRules } from './result-rules.js'

/** What the parts of the result protocol share during one epoch. */
export interface ResultContext {
  readonly host: ResultHost
  readonly manifest: Manifest
  /** This node's index among the signers, or undefined if it is not a signer. */
  readonly self: number | undefined
  readonly rules: ResultRules
  divergence: Divergence | undefined
  /** Set when the protocol has stopped. Signatures and verdicts that arrive later are dropped. */
  isClosed: boolean
}

/** Whether this node may sign its results, and regard a different certificate as divergence. */
export function standsByResults({ host, rules, divergence, isClosed }: ResultContext): boolean {
  return !isClosed && !divergence && (host.isLogVerified() || !rules.resultsAwaitVerifiedLog)
}

/** The limits of the result protocol (protocol/results.md, *Limits*). */
export const RESULT_LIMITS = {
  /** The maximum number of calls that wait for a certificate. */
  waitingCalls: 16_384,
  /** The maximum number of requests that a node has in flight, including overdue ones. */
  requestsInFlight: 8,
  /** The maximum number of messages that wait for their subjects, per sender and in all. */
  jobsPerSender: 16,
  jobsOfPeers: 256,
  /** The fractions of its time that a signer spends on all other signers, and on all peers. */
  timeForSigners: 0.5,
  timeForPeers: 0.1,
  /** The interval between the audits of a node's recent batches, in milliseconds. */
  auditIntervalMs: 1000,
  /** The same in a large cluster, where an audit takes many signatures and few batches are decided in a second. */
  largeAuditIntervalMs: 5000,
  /** The maximum number of subjects in one audit. */
  subjectsPerAudit: 2048,
} as const
