/**
 * Formats warnings about a cluster's state machine: halts, divergence, failures, timers and slow
 * transactions. The data comes from `state-machine-divergence.ts` and from the nodes' reports.
 */

import { reasonOnOneLine } from '../../../base/sanitize-output.js'
import { SLOW_APPLY_MS } from '../../../node/execution/state-machine-monitor.js'
import { DIVERGENCE_FILE, describeDifference } from '../../../node/replica/results/divergence-state.js'
import type { MachineCall, MachineStatus } from '../../../protocol/contract/machine-status.js'
import { engineIn } from '../../../protocol/machines/state-machine-versions.js'
import { clusterFlagSuffix } from '../cluster-folder.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'
import { isRemoteCluster } from '../remote-cluster.js'
import type { ClusterStatus } from './collect-status.js'
import type { Agreement, ComparedNode, FirstDifference } from './state-machine-divergence.js'

/** The number of transaction id digits to show, which is enough to look the transaction up. */
const SHOWN_ID_DIGITS = 16
/** The number of fatal transactions to show. The JSON output has all of them. */
const SHOWN_FATAL = 5
/** A shorter wait is normal while a burst of timers drains. */
const OVERDUE_TIMER_MS = 60_000

/** For how long the latest failure of a call is shown. */
const FAILURE_SHOWN_MS = 600_000
/** For how long a failed timer makes the cluster degraded, which is as long as its alert fires. */
const FAILED_TIMER_MS = 3_600_000
/** The calls that any client can make fail with its input. */
const CLIENTS_CALLS: readonly MachineCall[] = ['apply', 'check', 'query']

interface NodeReport {
  node: ComparedNode
  report: MachineStatus
}

export type NodeStates = Pick<ClusterStatus, 'cluster' | 'signers' | 'peers' | 'cancelCommands'>

/** Returns the warnings; none if the state machine is healthy. */
export function machineWarnings(status: NodeStates & Pick<ClusterStatus, 'machine'>): string[] {
  const reports = reportsOf(status)
  return [
    ...haltWarnings(status),
    ...divergenceLines(status.machine),
    ...divergedWarnings(status),
    ...(hasTimerFailedLately(reports) ? failedTimerLines(reports) : []),
    ...overdueTimerLines(reports),
    ...failureLines(reports.filter((one) => !isFailureOfClient(one))),
    ...slowLines(reports),
  ]
}

/** Returns what the application's owners should know, although the cluster is healthy. */
export function machineNotes(status: NodeStates): string[] {
  const reports = reportsOf(status)
  return [
    ...(hasTimerFailedLately(reports) ? [] : failedTimerLines(reports)),
    ...failureLines(reports.filter(isFailureOfClient)),
  ]
}

function isFailureOfClient({ report: { lastFailure } }: NodeReport): boolean {
  return CLIENTS_CALLS.some((call) => call === lastFailure?.call)
}

function hasTimerFailedLately(reports: readonly NodeReport[]): boolean {
  return reports.some(({ report }) => report.failedTimers && (report.failedTimerAgeMs ?? 0) <= FAILED_TIMER_MS)
}

/** Tells the owners of an application in `quickjs1` what to check. The cluster is still healthy. */
export function engineWarnings(status: NodeStates & Pick<ClusterStatus, 'machine'>): string[] {
  if (engineIn(status.machine.name) !== 'quickjs1') return []
  const upgrade = isRemoteCluster(status)
    ? 'musig manifest propose --machine FILE'
    : `musig machine upgrade FILE${clusterFlagSuffix(status.cluster)}`
  return [
    'The application runs in the sandbox engine quickjs1, which can give wrong results. Check its code and its values if it compares a negative bigint with a number, or uses BigInt.asUintN, async functions, closures in a loop with continue or catch, localeCompare, toLocale… methods or a library that needs URL (docs/reference/stored-formats.md has the full list).',
    `The next upgrade moves it to quickjs4, even with the same file: ${upgrade}`,
  ]
}

export function reportsOf({ signers, peers }: NodeStates): NodeReport[] {
  return [
    ...signers.map(({ index, machine: report }) => ({ node: { signer: index }, report })),
    ...peers.map(({ index, machine: report }) => ({ node: { peer: index }, report })),
  ].flatMap(({ node, report }): NodeReport[] => (report ? [{ node, report }] : []))
}

/** Names the fatal transactions, what else halted nodes wait for, and the way out. */
export function haltWarnings(status: NodeStates): string[] {
  const reports = reportsOf(status)
  const repair = isRemoteCluster(status)
    ? 'musig manifest propose --machine FILE --repair'
    : `musig machine repair FILE${clusterFlagSuffix(status.cluster)}`
  const blocked = grouped(
    reports.flatMap(({ node, report }) => (report.blocked ? [{ node, value: report.blocked }] : [])),
  )
  const lines = blocked.map(({ nodes, value }) => `Execution has stopped at ${describeNodes(nodes)}: ${value}`)
  // The reasons may differ between nodes, for example in a path, so only the first one is shown.
  const fatal = reports.flatMap(({ node, report }) => (report.fatal ?? []).map((one) => ({ node, ...one })))
  const groups = grouped(fatal.map(({ node, txId }) => ({ node, value: txId })))
  if (groups.length === 0) return lines
  // Each node's own reason advises a restart, which would change receipts here (UPGRADE-16).
  if (isObsoleteRepair(status))
    return [
      `The state machine has HALTED because a repair lists a transaction that most signers have executed. Restart no node; repair with the running file: ${repair}`,
    ]
  for (const { nodes, value } of groups.slice(0, SHOWN_FATAL)) {
    const reason = reasonOnOneLine(fatal.find(({ txId }) => txId === value)?.reason ?? '')
    lines.push(`The state machine has HALTED at ${describeNodes(nodes)}: transaction ${value} is fatal: ${reason}`)
  }
  if (groups.length > SHOWN_FATAL)
    lines.push(`${groups.length - SHOWN_FATAL} more transactions are fatal; --json lists them`)
  return [
    ...lines,
    `Halted signers keep voting, but accept no transactions. If other signers have executed the transaction, restart the halted nodes. Otherwise fix the state machine and run: ${repair}`,
    ...(status.cancelCommands
      ? ['To cancel the upgrade instead, and go on with the old version, run:', ...status.cancelCommands]
      : []),
  ]
}

/**
 * Whether the cluster has halted at a repair of an executed transaction (UPGRADE-15). Most signers
 * are enough, or one that is down or lies could bring back the advice to restart.
 */
function isObsoleteRepair({ signers }: NodeStates): boolean {
  const current = signers.filter(({ state }) => state !== 'evicted')
  const halted = current.filter(({ machine }) => machine?.fatal?.some((one) => one.detail === 'repair-lists-executed'))
  return halted.length > current.length / 2
}

/** Names the nodes that have found themselves diverged, what differs, and the way out. */
export function divergedWarnings(status: NodeStates): string[] {
  const reports = reportsOf(status).flatMap(({ node, report: { divergence } }) =>
    divergence ? [{ node, value: describeDifference(divergence) }] : [],
  )
  if (reports.length === 0) return []
  return [
    ...grouped(reports).map(
      ({ nodes, value }) =>
        `Results have DIVERGED at ${describeNodes(nodes)}: ${value} differs from the certified one.`,
    ),
    `A diverged node serves no results, but a signer keeps voting. Fix the cause, rebuild the node’s state, and remove ${DIVERGENCE_FILE} from its store (docs/operating/runbook.md).`,
  ]
}

/**
 * Returns one line per distinct failure, because all nodes that applied the transaction report the
 * same failure.
 */
function failureLines(reports: readonly NodeReport[]): string[] {
  const failed = reports.flatMap(
    ({ node, report }): { node: ComparedNode; value: { call: string; txId: string | null; error: string } }[] => {
      const { lastFailure, lastFailureAgeMs = 0, failedTimers } = report
      if (!lastFailure || lastFailureAgeMs > FAILURE_SHOWN_MS) return []
      if (lastFailure.call !== 'apply' || !failedTimers) return [{ node, value: lastFailure }]
      // Nodes count an exception in `onTimer` under `apply`, and name only the last failed timer.
      const isTimer = lastFailure.txId === failedTimers.txId
      if (isTimer && countFailures(report) <= failedTimers.count) return []
      return [{ node, value: { ...lastFailure, call: isTimer ? 'onTimer' : 'apply or onTimer' } }]
    },
  )
  return grouped(failed).map(({ nodes, value: { call, txId, error } }) => {
    const most = Math.max(
      ...reports.flatMap(({ node, report }) => (nodes.includes(node) ? [countFailures(report)] : [])),
    )
    const where = txId === null ? call : `${call} of transaction ${txId.slice(0, SHOWN_ID_DIGITS)}`
    const when = most === 1 ? 'once,' : `${most} times; the last time`
    return `The state machine failed at ${describeNodes(nodes)}, ${when} in ${where}: ${error}`
  })
}

function countFailures({ failures }: MachineStatus): number {
  return Object.values(failures).reduce((sum, count) => sum + count, 0)
}

/** Nodes that started at different times have different counts, so only the highest is shown. */
function failedTimerLines(reports: readonly NodeReport[]): string[] {
  const failed = reports.flatMap(({ node, report }) => (report.failedTimers ? [{ ...report.failedTimers, node }] : []))
  const [most] = failed.toSorted((a, b) => b.count - a.count)
  if (!most) return []
  const { count, name, txId, error } = most
  const nodes = describeNodes(failed.map(({ node }) => node))
  const which = count === 1 ? 'A timer has' : `${count} timers have`
  return [
    `${which} failed at ${nodes}, and will not fire again; the last was “${reasonOnOneLine(name)}”, in transaction ${txId.slice(0, SHOWN_ID_DIGITS)}: ${reasonOnOneLine(error)}`,
    'The log names each failed timer. Correct the application, and set these timers again (docs/building/timers.md).',
  ]
}

function overdueTimerLines(reports: readonly NodeReport[]): string[] {
  const [longest] = reports
    .flatMap(({ node, report }) => (report.overdueTimer ? [{ ...report.overdueTimer, node }] : []))
    .filter(({ canFire, overdueMs }) => !canFire || overdueMs >= OVERDUE_TIMER_MS)
    .sort((a, b) => b.overdueMs - a.overdueMs)
  if (!longest) return []
  const { name, overdueMs, canFire, node } = longest
  const advice = canFire
    ? 'watch whether musig_timer_overdue_seconds falls'
    : 'no timer fires unless the application is sandboxed and exports onTimer, and the cluster has a time bound'
  return [
    `The timer “${reasonOnOneLine(name)}” is overdue by ${Math.ceil(overdueMs / 1000)} s at ${describeNodes([node])}; ${advice}`,
  ]
}

function slowLines(reports: readonly NodeReport[]): string[] {
  const slow = reports
    .flatMap(({ node, report }) => (report.slow ? [{ member: node, ...report.slow }] : []))
    .sort((a, b) => b.ms - a.ms)
  const [longest] = slow
  if (!longest) return []
  const { member: node, txId, ms } = longest
  const total = slow.reduce((sum, { count }) => sum + count, 0)
  const others =
    total > 1
      ? `; ${total} took more than ${SLOW_APPLY_MS} ms in all, at ${describeNodes(slow.map((one) => one.member))}`
      : ''
  return [
    `The state machine is slow: transaction ${txId.slice(0, SHOWN_ID_DIGITS)} took ${ms} ms at ${describeNodes([node])}${others}`,
  ]
}

function divergenceLines({ majority, differing }: Agreement): string[] {
  if (differing.length === 0) return []
  const lines = grouped(differing.map(({ since, ...node }) => ({ node: node as ComparedNode, value: since }))).map(
    ({ nodes, value }) => {
      const differ =
        majority.length === 0
          ? `${describeNodes(nodes)} do not agree`
          : `${describeNodes(nodes)} ${nodes.length === 1 ? 'differs' : 'differ'} from ${describeNodes(majority)}`
      return `The state machine DIVERGES: ${differ} ${sinceText(value)}.`
    },
  )
  return [
    ...lines,
    'A state machine must be deterministic: it must not use clocks, random numbers, I/O, or state outside the dependency keys of the transaction (docs/reference/outside-the-sandbox.md#rules).',
  ]
}

function sinceText({ txId, in: what, isExact }: FirstDifference): string {
  if (txId === null) return `on the ${what} from before the oldest transaction that is kept`
  const where = `transaction ${txId.slice(0, SHOWN_ID_DIGITS)}`
  if (!isExact) return `on the ${what} after ${where}, or since one before it`
  return what === 'receipt' ? `since ${where}, on its receipt` : `since ${where}, on the state after it`
}

/** Groups the nodes that have equal values, keeping their order. */
export function grouped<T>(items: readonly { node: ComparedNode; value: T }[]): { nodes: ComparedNode[]; value: T }[] {
  const groups = new Map<string, { nodes: ComparedNode[]; value: T }>()
  for (const { node, value } of items) {
    const name = JSON.stringify(value)
    const group = groups.get(name) ?? { nodes: [], value }
    group.nodes.push(node)
    groups.set(name, group)
  }
  return [...groups.values()]
}

/** Names nodes by index: “signers 0-1,3 and peer 0”. */
export function describeNodes(nodes: readonly ComparedNode[]): string {
  const listed = (word: string, indices: readonly number[]) =>
    indices.length === 0 ? [] : [`${word}${indices.length > 1 ? 's' : ''} ${formatSignerRanges(indices)}`]
  return [
    ...listed(
      'signer',
      nodes.flatMap((node) => ('signer' in node ? [node.signer] : [])),
    ),
    ...listed(
      'peer',
      nodes.flatMap((node) => ('peer' in node ? [node.peer] : [])),
    ),
  ].join(' and ')
}
