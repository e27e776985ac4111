/**
 * Compares an upgrade or repair with what the signers report: their state machine files and their
 * fatal transactions. The signers vote on any approved step, so these checks are
 * all that keeps a mistaken step from halting the cluster.
 */

import { compareText, type Id, toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import type { FatalTransaction } from '../../../protocol/contract/machine-status.js'
import { displayName, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { MachineStep } from '../../../protocol/model/state-machine-steps.js'
import type { Report, Survey } from './probe-signers.js'

const INSTALL_COMMAND = 'musig machine install FILE --store DIR'

/**
 * Returns the transactions that a quorum of signers reports as fatal. A repair that lists any other
 * transaction would halt the nodes at which that transaction has a receipt. A caller with access to
 * fewer signers needs the report of all of them; the other operators check their own signers before
 * they approve.
 */
export function confirmedFatalTransactions({ quorum }: Manifest, { reports, accessible }: Survey): FatalTransaction[] {
  const required = Math.min(quorum, accessible)
  const byId = new Map<Id, FatalTransaction[]>()
  for (const { machine } of reports)
    for (const [txId, one] of machine?.fatal ?? []) getOrAdd(byId, txId, () => []).push(one)
  return [...byId.values()].flatMap((all) =>
    // The median, so that one signer does not choose the text.
    all.length >= required ? (all.sort((a, b) => compareText(a.reason, b.reason))[all.length >> 1] ?? []) : [],
  )
}

/** Returns the error for a repair of a cluster in which no transaction is confirmed as fatal. */
export function nothingToRepair(manifest: Manifest, { reports }: Survey): MusigError {
  const halted = namesOf(manifest, reports, ({ machine }) => (machine?.fatal.size ?? 0) > 0)
  const waiting = namesOf(manifest, reports, ({ health }) => health === 'halted')
  if (halted.length === 0 && waiting.length > 0)
    return new MusigError(
      'BUSY',
      `execution has stopped at ${listOf(waiting)}, but no signer names a fatal transaction yet; see why with musig cluster status, and try again`,
    )
  return new MusigError(
    'BAD_INPUT',
    halted.length === 0
      ? `no signer of “${manifest.name}” reports a fatal transaction, so there is nothing to repair; to change a working state machine, upgrade it`
      : `${listOf(halted)} ${halted.length === 1 ? 'reports' : 'report'} a fatal transaction, but a repair needs the same report from ${manifest.quorum} of ${manifest.n} signers; bring back the signers that are down, ask only your own signer with --api, or restart the halted signers if the others have executed the transaction`,
  )
}

/** Throws `BAD_INPUT` if the step does not suit the fatal transactions that the signers report. */
export function checkAgainstFatalTransactions(step: MachineStep, manifest: Manifest, survey: Survey): void {
  const fatal = confirmedFatalTransactions(manifest, survey).map(({ txId }) => txId)
  if (step.type === 'upgrade' && fatal.length > 0)
    throw new MusigError(
      'BAD_INPUT',
      `“${manifest.name}” has halted at the fatal transaction ${fatal[0]}, so an upgrade would never be executed; repair the state machine first, with musig machine repair FILE or musig manifest propose --machine FILE --repair`,
    )
  const unconfirmed = step.type === 'repair' ? step.transactions.find((txId) => !fatal.includes(txId)) : undefined
  if (unconfirmed !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `the repair lists the transaction ${unconfirmed}, which too few signers report as fatal. No step was submitted. Bring back the signers that are down, ask only your own signer with --api, or propose the repair again`,
    )
}

/** Throws `NOT_FOUND` if nodes lack the step's file, unless `force` is set. Returns warnings. */
export function checkNodesAreReady(step: MachineStep, manifest: Manifest, survey: Survey, force = false): string[] {
  const { lacking, unknown } = missingFileLines(step, manifest, survey.reports)
  if (lacking !== undefined && !force)
    throw new MusigError(
      'NOT_FOUND',
      `${lacking}. No step was submitted. To proceed anyway, add --force; a node without the file then votes, but executes nothing until it has the file`,
    )
  return [lacking, unknown].filter((line) => line !== undefined)
}

/** Reminds operators of the peers that follow these signers, unless the command has installed the file there. */
export function peerReminder(reports: readonly Report[], installedPeers = 0): string | undefined {
  if (reports.every(({ peers = 0 }) => peers <= installedPeers)) return undefined
  return `peers follow this cluster, and each halts without the new file; make sure that their operators have run: ${INSTALL_COMMAND}`
}

/** Describes the signers that lack the step's file, and the signers that did not say. */
export function missingFileLines(
  step: MachineStep,
  manifest: Manifest,
  reports: readonly Report[],
): { lacking: string | undefined; unknown: string | undefined } {
  const lacking = namesOf(manifest, reports, (report) => lacksFile(report, step))
  const asked = namesOf(manifest, reports, ({ machine }) => machine !== undefined)
  const unknown = manifest.signers.map(({ name }) => name).filter((name) => !asked.includes(name))
  return {
    lacking:
      lacking.length === 0
        ? undefined
        : `the file ${displayName(step.machine)} is missing at ${listOf(lacking)}; install it there with: ${INSTALL_COMMAND}`,
    unknown:
      unknown.length === 0
        ? undefined
        : `${listOf(unknown.sort())} did not respond or did not accept the token, and will execute nothing after this ${step.type} without the new file`,
  }
}

/**
 * Checks a step against the report of the approving operator's own signer, which is undefined if it
 * did not respond. Returns a warning. Throws `NOT_FOUND`, `UNREACHABLE` or
 * `CHECK_FAILED` if the operator should not approve.
 */
export function checkBeforeApproval(step: MachineStep, own: Report | undefined): string | undefined {
  const advice = 'give its API with --api or --cluster'
  if (!own?.machine) {
    if (step.type === 'upgrade')
      return `your signer was not asked whether it has the new file; ${advice}, or install the file with: ${INSTALL_COMMAND}`
    throw new MusigError(
      'UNREACHABLE',
      `your signer must confirm that the listed transactions are fatal, but it did not respond; ${advice}, or add --force if you have checked its status yourself`,
    )
  }
  const { fatal } = own.machine
  const healthy = step.type === 'repair' ? step.transactions.find((txId) => !fatal.has(txId)) : undefined
  if (healthy !== undefined)
    throw new MusigError(
      'CHECK_FAILED',
      `your signer does not report the transaction ${healthy} as fatal, and a repair that lists a healthy transaction halts the cluster; ask the proposer to propose the repair again`,
    )
  if (lacksFile(own, step))
    throw new MusigError(
      'NOT_FOUND',
      `your signer lacks the file ${displayName(step.machine)}; review the file, install it with “${INSTALL_COMMAND}”, and approve again`,
    )
  return peerReminder([own])
}

function lacksFile({ machine }: Report, step: MachineStep): boolean {
  return machine?.files.includes(parseMachineName(step.machine).machine) === false
}

/** Returns the sorted names of the signers whose reports meet a condition. */
function namesOf({ signers }: Manifest, reports: readonly Report[], holds: (report: Report) => boolean): string[] {
  const keys = new Set(reports.filter(holds).map(({ publicKey }) => publicKey))
  return signers.flatMap(({ name, publicKey }) => (keys.has(toHex(publicKey)) ? [name] : [])).sort()
}
