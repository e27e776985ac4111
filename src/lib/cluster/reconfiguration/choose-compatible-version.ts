/**
 * Chooses the version of a reconfiguration. Version 2 works at any size, but a node of an earlier
 * release stops at it. Version 1 is used only while such nodes run.
 */
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { listOf } from '../../base/normalize-user-input.js'
import { CAPABILITIES } from '../../contract/capabilities.js'
import {
  type ReconfigurationStep,
  type ReconfigurationVersion,
  validateStepVersion,
} from '../../core/model/reconfiguration.js'
import { isMachineStep } from '../../core/model/state-machine-steps.js'
import type { Survey } from './probe-signers.js'
import { capabilityFor, leavingKeysOf, type ProposedSteps } from './proposal-file.js'
import { isTransient } from './quorum-check.js'

/** The most peers outside the cluster's folder that a message names. */
const MAX_NAMED_PEERS = 16
/** The number of hex digits of a peer's link key that a message shows. */
const SHOWN_DIGITS = 12

/** The steps of a reconfiguration in the chosen version, and what the operator should know. */
export interface VersionChoice {
  version: ReconfigurationVersion
  steps: ReconfigurationStep[]
  warning?: string
}

/**
 * Chooses the version for steps of version 2, unless the operator has `requested` one. Throws
 * `UNSUPPORTED`, naming the nodes to upgrade, if neither version can be used.
 */
export function chooseVersion(
  proposed: Omit<ProposedSteps, 'version'>,
  survey: Survey,
  requested?: ReconfigurationVersion,
): VersionChoice {
  const steps = [...proposed.steps]
  if (requested !== undefined) return { version: requested, steps: stepsInVersion(steps, requested) }
  // These steps exist only in version 2, and `check-machine-step.ts` names the outdated nodes.
  if (steps.some(isMachineStep)) return { version: 2, steps }
  const { known, unknown } = outdatedNodes(proposed, survey)
  const names = [...known, ...unknown]
  // Earlier releases cannot read a manifest with retention, so no node that follows it is outdated.
  if (names.length === 0 || proposed.manifest.retentionSeconds !== undefined) return { version: 2, steps }
  const older = stepsInVersion(steps, 1)
  const problem = older.flatMap((step) => validateStepVersion(step, 1) ?? [])[0] ?? version1ProblemOf(proposed, survey)
  if (problem === undefined)
    return { version: 1, steps: older, warning: `using version 1, because ${lackText(names, proposed)}` }
  // Anyone can connect as a peer, including the signer that is to be removed.
  if (known.length === 0 && leavingKeysOf(steps).length > 0) return { version: 2, steps }
  throw new MusigError(
    'UNSUPPORTED',
    `${lackText(names, proposed)}, and version 1 cannot be used: ${problem}. No step was submitted. Upgrade ${pronounOf(names)}, or add --reconfiguration-version 2, at which older nodes stop until they are upgraded`,
  )
}

/** Returns the steps that have the same effect in a version: version 1 has no `replace`. */
export function stepsInVersion(
  steps: readonly ReconfigurationStep[],
  version: ReconfigurationVersion,
): ReconfigurationStep[] {
  return steps.flatMap((step): ReconfigurationStep[] =>
    version === 1 && step.type === 'replace'
      ? [
          { type: 'evict', publicKey: step.publicKey },
          { type: 'admit', signer: step.signer },
        ]
      : [step],
  )
}

/** Returns a warning that names the nodes which will stop at a version 2 reconfiguration. */
export function outdatedNodesWarning(proposed: ProposedSteps, survey: Survey): string | undefined {
  const { known, unknown } = outdatedNodes(proposed, survey)
  const names = [...known, ...unknown]
  if (proposed.version === 1 || names.length === 0) return undefined
  return `${lackText(names, proposed)}, and will stop at this one until you upgrade ${pronounOf(names)}`
}

/** Names the signers, and the peers of the cluster's folder, that cannot follow these steps. */
export function knownOutdatedNodes(proposed: Omit<ProposedSteps, 'version'>, survey: Survey): string[] {
  return outdatedNodes(proposed, survey).known
}

/** Returns what to do if a version 1 reconfiguration is impossible. */
export function upgradeAdvice(proposed: ProposedSteps, survey: Survey): string {
  const { known, unknown } = outdatedNodes(proposed, survey)
  const names = [...known, ...unknown]
  const advice = 'version 2 has no limit on keys or batches'
  return names.length === 0
    ? `${advice}, so propose it again as version 2`
    : `${advice}, but ${lackText(names, proposed)}; upgrade ${pronounOf(names)} and start again`
}

/**
 * Returns why the history is too large for version 1, if at least half of the staying signers that
 * report it say so. Signers of earlier releases do not report it.
 */
export function version1ProblemOf({ steps }: Pick<ProposedSteps, 'steps'>, { reports }: Survey): string | undefined {
  const leaving = leavingKeysOf(steps)
  const reported = reports.flatMap(({ publicKey, version1Problem }) =>
    version1Problem === undefined || leaving.includes(publicKey) ? [] : [version1Problem],
  )
  const problems = reported.filter((problem) => problem !== null)
  return 2 * problems.length >= reported.length ? problems[0] : undefined
}

/**
 * Names the running nodes that cannot follow version 2. `unknown` are peers that only signers have
 * reported. The word of a signer that leaves does not count, and neither does its release unless
 * the quorum needs its vote, which it could withhold anyway.
 */
function outdatedNodes(
  { manifest, steps }: Omit<ProposedSteps, 'version'>,
  { reports, obstacles, outdatedSigners, outdatedPeers }: Survey,
): { known: string[]; unknown: string[] } {
  const leaving = leavingKeysOf(steps)
  const absent = [...obstacles].filter(([key, obstacle]) => !leaving.includes(key) && !isTransient(obstacle))
  const needsLeaver = absent.length === manifest.crashBound
  const signers = manifest.signers.filter(({ publicKey }) => {
    const key = toHex(publicKey)
    return outdatedSigners.has(key) && (needsLeaver || !leaving.includes(key))
  })
  const reported = reports.flatMap((report) => (leaving.includes(report.publicKey) ? [] : (report.outdatedPeers ?? [])))
  const peers = [...new Map(reported.map(({ linkKey, address }) => [linkKey, address]))]
  const unknown = peers
    .slice(0, MAX_NAMED_PEERS)
    .map(([linkKey, address]) => `the peer with the link key ${linkKey.slice(0, SHOWN_DIGITS)}… at ${address}`)
  if (peers.length > MAX_NAMED_PEERS) unknown.push(`${peers.length - MAX_NAMED_PEERS} more peers`)
  return {
    known: [...signers.map(({ name }) => name).sort(), ...outdatedPeers.map((index) => `peer ${index}`)],
    // The signers also report the peers of the cluster's folder.
    unknown: peers.length > outdatedPeers.length ? unknown : [],
  }
}

function lackText(names: readonly string[], { steps }: Pick<ProposedSteps, 'steps'>): string {
  return `${listOf(names)} ${names.length === 1 ? 'does' : 'do'} not support ${CAPABILITIES[capabilityFor(steps)]}`
}

function pronounOf(names: readonly string[]): string {
  return names.length === 1 ? 'it' : 'them'
}
