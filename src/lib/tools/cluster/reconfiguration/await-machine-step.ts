/**
 * Waits until the signers have executed an ordered upgrade or repair. Ordering a step takes a
 * moment, but its migration may take minutes or fail, and a repair may uncover further fatal
 * transactions.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { toHex } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import type { FatalTransaction } from '../../../protocol/contract/machine-status.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { confirmedFatalTransactions } from './check-machine-step.js'
import { type ClusterAccess, isVoting, type Report, surveyCluster } from './probe-signers.js'

/** The first polls are frequent. Later ones would take processor time from a long migration. */
const POLL_MS = { first: 200, later: 1000 }
/** The interval between two progress lines. Polls slow down after the first. */
const PROGRESS_MS = 10_000
/** How long the slower signers are awaited once most signers have finished. */
const STRAGGLER_MS = 5000

export interface AwaitOptions {
  timeoutMs: number
  signal: AbortSignal
  /** Receives a line from time to time during a long migration. */
  progress?(line: string): void
}

/**
 * Resolves with no transactions once most of the accessible signers have executed everything before
 * the epoch of `manifest`, or with the fatal transactions at which they have halted instead. Throws
 * `TIMED_OUT`, which is not definite, and `CHECK_FAILED` if the signers' states differ.
 */
export async function awaitMachineStep(
  access: ClusterAccess,
  manifest: Manifest,
  { timeoutMs, signal, progress }: AwaitOptions,
): Promise<FatalTransaction[]> {
  const startedAt = performance.now()
  let deadline = startedAt + timeoutMs
  let reportedAt = startedAt
  for (let hasMajority = false; ; await sleep(reportedAt === startedAt ? POLL_MS.first : POLL_MS.later)) {
    const survey = await surveyCluster(access, manifest, [])
    // A signer that has not ordered the step yet still reports the transactions that it lists.
    const reports = survey.reports.filter(({ epoch = 0 }) => epoch >= manifest.epoch)
    const done = reports.filter(({ machine, health }) => machine?.pendingSteps === 0 && health !== 'halted').length
    const running = survey.reports.filter(({ machine, health }) => machine && isVoting(health)).length
    if (!hasMajority && 2 * done > survey.accessible) {
      hasMajority = true
      deadline = performance.now() + STRAGGLER_MS
    }
    const isOver = signal.aborted || performance.now() > deadline
    if (hasMajority && (isOver || done >= running)) {
      requireAgreement(manifest, reports)
      return []
    }
    const fatal = confirmedFatalTransactions(manifest, { ...survey, reports })
    if (!hasMajority && fatal.length > 0) return fatal
    if (isOver)
      throw new MusigError(
        'TIMED_OUT',
        `epoch ${manifest.epoch} has begun with the new state machine, but only ${done} of ${survey.accessible} signers have finished the change; do not repeat this command, and follow the signers with: musig cluster status`,
        { isMaybe: true },
      )
    if (performance.now() - reportedAt < PROGRESS_MS) continue
    reportedAt = performance.now()
    const seconds = Math.round((reportedAt - startedAt) / 1000)
    progress?.(`  ${done} of ${survey.accessible} signers have finished after ${seconds} s`)
  }
}

/** Compares the states directly after the upgrade, which later transactions do not affect. */
function requireAgreement({ signers, machine: name }: Manifest, reports: readonly Report[]): void {
  const byDigest = new Map<string, string[]>()
  for (const signer of signers) {
    const machine = reports.find(({ publicKey }) => publicKey === toHex(signer.publicKey))?.machine
    if (machine?.pendingSteps === 0 && machine.upgrade?.machine === name)
      getOrAdd(byDigest, machine.upgrade.digest, () => []).push(signer.name)
  }
  if (byDigest.size <= 1) return
  const states = [...byDigest].map(([digest, names]) => `${digest.slice(0, 12)} at ${names.join(', ')}`)
  throw new MusigError(
    'CHECK_FAILED',
    `the upgrade has taken effect, but the signers report different states after it (${states.join('; ')}). The migration is not deterministic, or a signer is faulty. Do not repeat this command; see “When a migration fails” in docs/operating/application-upgrades.md`,
  )
}

/** Returns the error for a step after which the signers have halted. */
export function haltedAgain([first, ...more]: readonly FatalTransaction[], repairCommand: string): MusigError {
  const others = more.length === 0 ? '' : ` and ${more.length} more`
  const isUpgrade = first?.detail === 'upgrade-failed'
  const cancel = isUpgrade ? ' To cancel the upgrade, see musig cluster status.' : ''
  return new MusigError(
    'MACHINE_FAILED',
    `the step was ordered, but the signers have halted at the fatal transaction ${first?.txId}${others}: ${first?.reason}.${cancel} Continue with: ${repairCommand}`,
  )
}
