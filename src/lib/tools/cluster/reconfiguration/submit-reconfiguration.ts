/**
 * Submits an approved reconfiguration to the signers: checks that its step will not stop the
 * cluster, and applies it (`submit-and-await-one-step.ts`).
 * This module does not depend on how the approvals were collected.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import type { Approvals } from '../../../node/keys/manifest-approvals.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { addedSignerOf } from '../../../protocol/model/reconfiguration.js'
import { isMachineStep } from '../../../protocol/model/state-machine-steps.js'
import { refuseWeakeningStep } from '../refuse-weakening-step.js'
import { evictionWarning } from '../sizing-advice.js'
import { checkAgainstFatalTransactions, checkNodesAreReady, peerReminder } from './check-machine-step.js'
import { type Doubt, findDoubtfulSigners } from './find-doubtful-signers.js'
import { openUpgradeCheck, type UpgradeOptions } from './open-upgrade-check.js'
import { isVoting, type Report, type Survey, surveyCluster } from './probe-signers.js'
import { leavingKeysOf, missingApprovals, nextManifestOf, type ProposedStep } from './proposal-file.js'
import { checkQuorum, checkSnapshotConfirmation, mayPassSoon } from './quorum-check.js'
import { type AppliedStep, applyStep, rebaseStep, renewedTo, type StepContext } from './submit-and-await-one-step.js'
import type { UpgradeCheck } from './upgrade-check.js'

/**
 * How long the quorum check is repeated before it fails: briefly in any case, because links are
 * reopened when an epoch begins, and longer while signers are starting or recovering.
 */
const RECHECK_MS = 1_500
const RECOVERY_MS = 15_000
/** The pause between two quorum checks. */
const RECHECK_PAUSE_MS = 200

/** How a caller controls a reconfiguration. */
export interface ReconfigurationOptions {
  signal: AbortSignal
  /** Proceed even if the quorum check fails, or nodes are not ready for a new state machine. */
  force?: boolean | undefined
  /** Receives warnings for the operator. */
  warn?: ((line: string) => void) | undefined
  /** How an upgrade is checked against the present state. Without this, it is not. */
  upgrade?: UpgradeOptions | undefined
}

/** The connection to the signers that apply the reconfiguration. */
export interface ReconfigurationContext extends ReconfigurationOptions, StepContext {
  /**
   * An additional check of the signers' reports before the step. It throws to abort the
   * reconfiguration.
   */
  check?: (reports: readonly Report[]) => void
  /** Fetches the signers' current manifest. */
  fetchManifest: () => Promise<Manifest>
  /** Set if the caller runs the signers itself, and so also starts a signer that joins. */
  local?: { prunes: boolean }
}

/**
 * Applies a reconfiguration. Throws `BAD_INPUT` if approvals are missing or another
 * reconfiguration came first, a definite `NO_QUORUM` if the quorum check fails, the errors of
 * `UpgradeCheck`, and the client's errors.
 */
export async function submitReconfiguration(
  context: ReconfigurationContext,
  proposed: ProposedStep,
  approvals: Approvals,
): Promise<AppliedStep> {
  const { step } = proposed
  const next = nextManifestOf(proposed)
  const { missing, of } = missingApprovals(proposed.manifest, approvals)
  if (missing > 0)
    throw new MusigError(
      'BAD_INPUT',
      `${missing} more ${missing === 1 ? 'approval is' : 'approvals are'} needed, of ${listOf(of)}`,
    )
  let start = performance.now()
  let upgradeCheck: UpgradeCheck | undefined
  for (let round = 0; ; round++) {
    const elapsedMs = performance.now() - start
    const current = await context.fetchManifest()
    const applied = renewedTo(next, current)
    if (applied) return { txId: null, manifest: applied }
    const rebased = rebaseStep(proposed, current)
    if (!rebased) throw obsolete(proposed, current)
    const leaving = leavingKeysOf(step)
    const changesSigners = leaving.length > 0 || addedSignerOf(step) !== undefined
    const [survey, doubts] = await Promise.all([
      surveyCluster(context, current, leaving),
      changesSigners ? findDoubtfulSigners(context, current, leaving) : new Map<string, Doubt>(),
    ])
    context.signal.throwIfAborted()
    if (round === 0) {
      context.check?.(survey.reports)
      if (!context.force) refuseWeakeningStep(proposed.manifest, next)
      const weakness = evictionWarning(proposed.manifest, next)
      if (weakness !== undefined) context.warn?.(weakness)
      if (isMachineStep(step)) {
        const warnings = checkNodesAreReady(step, current, survey, context.force)
        if (!context.force) checkAgainstFatalTransactions(step, current, survey)
        for (const warning of warnings) context.warn?.(warning)
        const reminder = peerReminder(survey.reports, context.local && context.peers.length)
        if (reminder !== undefined) context.warn?.(reminder)
      }
    }
    if (!passesChecks(context, rebased, survey, doubts, elapsedMs)) {
      await sleep(RECHECK_PAUSE_MS, undefined, { signal: context.signal })
      continue
    }
    const hasWaited = upgradeCheck !== undefined
    upgradeCheck ??= checkOfUpgradeIn(proposed, context, current, survey)
    if (hasWaited || !upgradeCheck) {
      await upgradeCheck?.confirm()
      if (isMachineStep(step)) context.upgrade?.progress(`Ordering the ${step.type}`)
      return applyStep(context, rebased, approvals, chooseRecipient(context, proposed, survey, doubts))
    }
    // The preparation can take minutes, so the manifest and the quorum are checked again afterwards.
    await upgradeCheck.awaitPreparation()
    start = performance.now()
  }
}

/** Operators use `--force` for a signer that is down, so that flag alone must not order an upgrade that would fail. */
function checkOfUpgradeIn(
  { step }: ProposedStep,
  context: ReconfigurationContext,
  manifest: Manifest,
  survey: Survey,
): UpgradeCheck | undefined {
  const { upgrade, force } = context
  if (step.type !== 'upgrade' || !upgrade || (force && upgrade.skipRehearsal)) return undefined
  return openUpgradeCheck(context, upgrade, step, manifest, survey)
}

function obsolete({ manifest }: ProposedStep, current: Manifest): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `this proposal is for epoch ${manifest.epoch}, but another reconfiguration has moved “${current.name}” to epoch ${current.epoch}; propose it again`,
  )
}

/**
 * Returns true if the step may be submitted, and false if the checks should be repeated. Throws a
 * definite `NO_QUORUM` otherwise.
 */
function passesChecks(
  { force, warn, local }: ReconfigurationContext,
  proposed: ProposedStep,
  { reports, obstacles }: Survey,
  doubts: ReadonlyMap<string, Doubt>,
  elapsedMs: number,
): boolean {
  const known = reports.filter(({ hasPruned }) => hasPruned !== undefined)
  const prunes =
    local?.prunes ||
    proposed.manifest.retentionSeconds !== undefined ||
    (known.length > 0 && known.every(({ hasPruned }) => hasPruned))
  const snapshot = prunes ? checkSnapshotConfirmation(proposed) : {}
  const { problem, advice, warning } =
    snapshot.problem === undefined ? checkQuorum(proposed, obstacles, doubts) : snapshot
  if (problem === undefined || force) {
    const line = problem ?? (local ? undefined : warning)
    if (line !== undefined) warn?.(line)
    return true
  }
  if (
    snapshot.problem === undefined &&
    elapsedMs <= (mayPassSoon(proposed, obstacles, doubts) ? RECOVERY_MS : RECHECK_MS)
  )
    return false
  throw new MusigError('NO_QUORUM', `${problem}. No step was submitted. ${advice} To proceed anyway, add --force`, {
    isMaybe: false,
  })
}

/**
 * Returns the client's index of a signer to submit to. A signer that leaves or is in doubt could drop
 * or reject the step. The choice is random, so that no other Byzantine signer receives the step every
 * time that the command is repeated.
 */
function chooseRecipient(
  { endpoints }: StepContext,
  { step }: ProposedStep,
  { reports }: Survey,
  doubts: ReadonlyMap<string, Doubt>,
): number | undefined {
  const avoided = [...leavingKeysOf(step), ...doubts.keys()]
  const suitable = endpoints.flatMap(({ publicKey, withholdsVotes }, index) => {
    const report = reports.find((one) => one.publicKey === publicKey)
    // A signer that rejected the caller's token has reported only its health.
    return report?.machine && isVoting(report.health) && !withholdsVotes && !avoided.includes(report.publicKey)
      ? [index]
      : []
  })
  return suitable[Math.floor(Math.random() * suitable.length)]
}
