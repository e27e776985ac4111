/**
 * Checks the protocol's invariants against the recorded history of a simulated run. The checks
 * share no logic with the core, because a bug in shared logic would go unnoticed. Invariant O1 is
 * checked in `order-checker.ts`, and the message and latency bounds in
 * `performance-bounds-checker.ts`.
 */
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import { valueDigest } from '../protocol/model/signed-statement-digests.js'
import { epochViolations } from './epoch-boundary-checker.js'
import { fairOrderViolations } from './fair-order-checker.js'
import type { Execution, History, SignerHistory, Violation } from './history-of-simulated-run.js'
import { orderViolations } from './order-checker.js'
import { limitViolations } from './performance-bounds-checker.js'
import {
  hostName,
  isAfterRestart,
  isSameSet,
  keyLogsOf,
  logsSeenBy,
  longestLogs,
  predecessorsInValue,
  shortId,
} from './queries-on-simulation-history.js'
import { resultViolations } from './result-checker.js'
import { timeViolations } from './time-checker.js'

/** Returns the invariant violations of a run, or an empty list if all invariants hold. */
export function findViolations(history: History): Violation[] {
  const { n } = history
  const followers = [...history.signers, ...history.peers]
  const historyOfAllNodes = { ...history, signers: followers }
  const all = followers.map((node) => keyLogsOf(history, node))
  const logs = longestLogs(all)
  const forks = followers.flatMap(({ signer }, i) => forkViolations(hostName(signer, n), all[i] ?? new Map(), logs))
  // Values refer to batches by log height, so they can be checked only if no key log has forked.
  const ordered =
    forks.length > 0 ? [] : [...valueViolations(historyOfAllNodes, logs), ...orderViolations(history, logs)]
  return [
    ...forks,
    ...heightViolations(historyOfAllNodes),
    ...ordered,
    ...digestViolations(historyOfAllNodes),
    ...durabilityViolations(historyOfAllNodes),
    ...atMostOnceViolations(historyOfAllNodes),
    ...cycleViolations(all),
    ...acknowledgedFirstViolations(history, logs),
    ...epochViolations(history),
    ...timeViolations(history),
    ...fairOrderViolations(history),
    ...(history.results ? resultViolations(history.results) : []),
    ...falseAccusationViolations(history),
    ...progressViolations(history),
    ...limitViolations(history),
  ]
}

type Logs = ReadonlyMap<string, Id[]>

/** Invariant A1: every node's log of a key is a prefix of the longest log of that key. */
function forkViolations(name: string, logs: Logs, longest: Logs): Violation[] {
  return [...logs].flatMap(([key, log]) => {
    const furthest = longest.get(key) ?? []
    const at = log.findIndex((id, i) => id !== furthest[i])
    return at < 0 ? [] : [fork(name, key, at, log[at] ?? '', furthest[at] ?? '')]
  })
}

function fork(name: string, key: string, at: number, here: Id, other: Id): Violation {
  return {
    id: 'A1',
    text: `${name} executed ${shortId(here)} at height ${at + 1} of key ${key}, another signer ${shortId(other)}`,
  }
}

/**
 * Invariant A1: the height that a signer reports for a batch on a key equals the batch's position
 * in that key's log. A log that has restarted counts on from the number of earlier batches.
 */
function heightViolations(history: History): Violation[] {
  const { n, signers, batches } = history
  return signers.flatMap(({ signer, executed }) => {
    const tops = new Map<string, number>()
    const epochStarts = new Map<number, number>()
    return executed.flatMap(({ batchId, heights }, position) => {
      const { keys = [], epoch = 0 } = batches.get(batchId) ?? {}
      const start = isAfterRestart(history, batchId) ? getOrAdd(epochStarts, epoch, () => position) : 0
      for (const key of keys) tops.set(key, Math.max(start, tops.get(key) ?? 0) + 1)
      if (heights.size === keys.length && keys.every((key) => heights.get(key) === tops.get(key))) return []
      return [
        {
          id: 'A1' as const,
          text: `${hostName(signer, n)} reports heights for batch ${shortId(batchId)} that do not match its execution order`,
        },
      ]
    })
  })
}

/** Invariant A1: a batch has the same predecessors at every node. */
function valueViolations(history: History, logs: Logs): Violation[] {
  const seen = new Map<Id, { digest: Id; before: Set<Id>; signer: number }>()
  const violations: Violation[] = []
  for (const { signer, executed } of history.signers)
    for (const { batchId, value } of executed) {
      const digest = valueDigest(history.clusterId, value)
      const known = seen.get(batchId)
      if (known?.digest === digest) continue
      const before = predecessorsInValue(logsSeenBy(history, logs, batchId), value)
      if (!known) seen.set(batchId, { digest, before, signer })
      else if (!isSameSet(known.before, before))
        violations.push({
          id: 'A1',
          text: `batch ${shortId(batchId)} has different predecessors at ${hostName(signer, history.n)} and at ${hostName(known.signer, history.n)}`,
        })
    }
  return violations
}

/** Invariant A2: nodes that executed the same order have the same state. */
function digestViolations({ n, signers }: History): Violation[] {
  const states = new Map<Id, { machineDigest: Id; signer: number }>()
  const violations: Violation[] = []
  for (const { signer, executed } of signers)
    for (const { orderDigest, machineDigest, batchId } of executed) {
      const known = states.get(orderDigest)
      if (!known) states.set(orderDigest, { machineDigest, signer })
      else if (known.machineDigest !== machineDigest)
        violations.push({
          id: 'A2',
          text: `after batch ${shortId(batchId)}, ${hostName(known.signer, n)} and ${hostName(signer, n)} have the same order but different states`,
        })
    }
  return violations
}

/**
 * Invariant D1: a restart restores every executed batch. Invariant D2: a signer votes once per
 * batch, accepts one value per ballot, and sends no signed statement before its record is durable.
 */
function durabilityViolations({ n, signers }: History): Violation[] {
  return signers.flatMap((history) => [
    ...restartViolations(history, n),
    ...equivocationViolations(history),
    ...sentBeforeDurableViolations(history, n),
  ])
}

function restartViolations({ signer, restarts }: SignerHistory, n: number): Violation[] {
  return restarts.flatMap(({ before, restored }) => {
    const at = before.findIndex((id, i) => id !== restored[i])
    if (at < 0) return []
    return [
      {
        id: 'D1' as const,
        text: `${hostName(signer, n)} had executed ${shortId(before[at] ?? '')}, but did not restore it after its restart`,
      },
    ]
  })
}

function sentBeforeDurableViolations({ signer, sentBeforeDurable: early }: SignerHistory, n: number): Violation[] {
  return early.map((what) => ({
    id: 'D2',
    text: `${hostName(signer, n)} sent its ${what} before the record was durable`,
  }))
}

function equivocationViolations({ signer, votes, accepts }: SignerHistory): Violation[] {
  const views = new Map<Id, string>()
  const values = new Map<string, Id>()
  const violations: Violation[] = []
  for (const { batchId, view } of votes) {
    const text = JSON.stringify([[...view.heights].sort(), view.pending, view.untimely])
    if ((views.get(batchId) ?? text) !== text)
      violations.push({ id: 'D2', text: `signer ${signer} recorded two views for batch ${shortId(batchId)}` })
    views.set(batchId, text)
  }
  for (const { batchId, ballot, valueDigest, isEndorsement } of accepts) {
    const deed = isEndorsement ? 'endorsed' : 'accepted'
    const key = `${deed}/${batchId}/${ballot}`
    if ((values.get(key) ?? valueDigest) !== valueDigest)
      violations.push({
        id: 'D2',
        text: `signer ${signer} ${deed} two values for batch ${shortId(batchId)} in ballot ${ballot}`,
      })
    values.set(key, valueDigest)
  }
  return violations
}

/**
 * Invariant I1: a transaction is executed at most once, only after it was submitted, and never if
 * it was rejected.
 */
function atMostOnceViolations(history: History): Violation[] {
  return history.signers.flatMap(({ signer, executed }) => {
    const batches = new Set<Id>()
    const applied = new Set<Id>()
    return executed.flatMap((execution) => {
      const texts = batches.has(execution.batchId)
        ? [`${hostName(signer, history.n)} executed batch ${shortId(execution.batchId)} twice`]
        : []
      batches.add(execution.batchId)
      texts.push(
        ...execution.applied.flatMap((txId) => describeInvalidApplication(history, signer, execution, txId, applied)),
      )
      return texts.map((text): Violation => ({ id: 'I1', text }))
    })
  })
}

function describeInvalidApplication(
  { n, transactions }: History,
  signer: number,
  { at }: Execution,
  txId: Id,
  applied: Set<Id>,
): string[] {
  const name = `transaction ${shortId(txId)}`
  const who = hostName(signer, n)
  const known = transactions.get(txId)
  const faults: string[] = []
  if (applied.has(txId)) faults.push(`${who} applied ${name} twice`)
  applied.add(txId)
  if (!known) faults.push(`${who} applied ${name}, which nobody submitted`)
  else if (known.submittedAt > at) faults.push(`${who} applied ${name} before it was submitted`)
  if (known?.rejectedAt !== undefined)
    faults.push(`${who} applied ${name}, which was rejected (${known.rejection ?? ''})`)
  return faults
}

/** Invariant O2: the relation "executed before" has no cycle across all keys and nodes. */
function cycleViolations(all: readonly Logs[]): Violation[] {
  const after = new Map<Id, Set<Id>>()
  const before = new Map<Id, number>()
  for (const logs of all)
    for (const log of logs.values())
      for (const [i, id] of log.entries()) {
        const followers = getOrAdd(after, id, () => new Set())
        if (!before.has(id)) before.set(id, 0)
        const next = log[i + 1]
        if (next === undefined || followers.has(next)) continue
        followers.add(next)
        before.set(next, (before.get(next) ?? 0) + 1)
      }
  const free = [...before].filter(([, count]) => count === 0).map(([id]) => id)
  let left = before.size
  for (let id = free.pop(); id !== undefined; id = free.pop()) {
    left--
    for (const next of after.get(id) ?? []) {
      const count = (before.get(next) ?? 0) - 1
      before.set(next, count)
      if (count === 0) free.push(next)
    }
  }
  return left === 0
    ? []
    : [{ id: 'O2', text: `the relation “executed before” has a cycle that involves ${left} batches` }]
}

/**
 * Invariant R1 (real-time order): if a transaction was acknowledged before another transaction on
 * the same key was submitted, the acknowledged transaction is executed first.
 */
function acknowledgedFirstViolations(history: History, logs: Logs): Violation[] {
  const violations: Violation[] = []
  const executions = [...history.signers, ...history.peers].flatMap(({ executed }) => executed)
  const untimely = new Set(executions.flatMap(({ batchId, value }) => (value.untimely ? batchId : [])))
  for (const [key, log] of logs) {
    const timely = log.filter((batchId) => !untimely.has(batchId))
    const applied = timely.flatMap((batchId) => history.batches.get(batchId)?.transactions ?? [])
    const onKey = [...new Set(applied)]
      .flatMap((txId) => history.transactions.get(txId) ?? [])
      .filter((transaction) => transaction.keys.includes(key))
    // Scan the log backwards, looking for a transaction that was acknowledged before an earlier
    // entry of the log was submitted.
    let earliest: { acknowledgedAt: number; txId: Id } | undefined
    for (const { txId, submittedAt, acknowledgedAt, isAcknowledgementInvalid: isDisowned } of onKey.reverse()) {
      if (earliest && earliest.acknowledgedAt < submittedAt)
        violations.push({
          id: 'R1',
          text: `on key ${key}, ${shortId(txId)} was executed before ${shortId(earliest.txId)}, which was acknowledged at ${earliest.acknowledgedAt} ms, before ${shortId(txId)} was submitted`,
        })
      if (acknowledgedAt !== undefined && !isDisowned && (!earliest || acknowledgedAt < earliest.acknowledgedAt))
        earliest = { acknowledgedAt, txId }
    }
  }
  return violations
}

/**
 * Invariant L1 (liveness): if enough honest signers were running, no work is pending when the run
 * ends.
 */
function progressViolations({ pending, isProgressRequired: progressOwed }: History): Violation[] {
  return progressOwed ? pending.map((text) => ({ id: 'L1', text })) : []
}

/**
 * Invariant K2: all evidence verifies against the manifest alone and accuses only Byzantine
 * signers. Peers also never suspect an honest signer.
 */
function falseAccusationViolations({ accusations, peerSuspicions, byzantineSigners }: History): Violation[] {
  const wronglySuspected = peerSuspicions
    .filter(({ signer }) => !byzantineSigners.has(signer))
    .map(
      ({ by, signer, reason }): Violation => ({
        id: 'K2',
        text: `peer ${by} suspects honest signer ${signer}: ${reason}`,
      }),
    )
  const accused = accusations.flatMap(({ by, kind, judgement }): Violation[] => {
    if (judgement.type === 'fault')
      return [
        {
          id: 'K2' as const,
          text: `${describeEvidenceSource(by)} evidence of ${kind} that is invalid: ${judgement.fault}`,
        },
      ]
    const honest = judgement.signers.filter((signer) => !byzantineSigners.has(signer))
    if (honest.length === 0) return []
    return [
      {
        id: 'K2' as const,
        text: `${describeEvidenceSource(by)} evidence of ${kind} against honest signers: ${honest.join(', ')}`,
      },
    ]
  })
  return [...wronglySuspected, ...accused]
}

const describeEvidenceSource = (by: number | null): string =>
  by === null ? 'the combined records yield' : `signer ${by} reported`
