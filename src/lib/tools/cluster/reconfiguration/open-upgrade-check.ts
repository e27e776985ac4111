/** Connects an `UpgradeCheck` to the signers of a cluster, and to the rehearsal. */
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import { RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import { hasGrants, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { MachineStep } from '../../../protocol/model/state-machine-steps.js'
import { byzantineBoundOf } from '../../../protocol/model/witnesses.js'
import { readSignerStatus } from '../validate-status-responses.js'
import { rehearseAgain } from './prepare-machine-step.js'
import type { ClusterAccess, Survey } from './probe-signers.js'
import { type SignerPreparation, UpgradeCheck } from './upgrade-check.js'

/** How a command checks an upgrade before it submits it. */
export interface UpgradeOptions {
  /** The new state machine, if this host has it. */
  file: string | undefined
  skipRehearsal: boolean
  timeoutMs: number
  progress(line: string): void
}

interface Context extends ClusterAccess {
  signal: AbortSignal
  warn?: ((line: string) => void) | undefined
}

export function openUpgradeCheck(
  context: Context,
  { file, skipRehearsal, timeoutMs, progress }: UpgradeOptions,
  step: MachineStep,
  manifest: Manifest,
  survey: Survey,
): UpgradeCheck {
  const { signal, warn = () => {} } = context
  const digest = parseMachineName(step.machine).machine
  const names = new Map(manifest.signers.map(({ publicKey, name }) => [toHex(publicKey), name]))
  // Nodes prepare only for the newest engine. Waiting for a signer that is down would let the other answers age.
  const responding = hasGrants(step.machine) ? survey.reports.filter(({ machine }) => machine) : []
  const idle = responding.filter(({ machine }) => machine?.preparedFile !== digest)
  if (idle.length > 0 && digest !== parseMachineName(manifest.machine).machine)
    warn(
      `the upgrade is not being prepared at ${listOf(idle.flatMap(({ publicKey }) => names.get(publicKey) ?? []).sort())}, so a migration will pause execution there. A node prepares after musig machine install`,
    )

  async function ask(key: string): Promise<SignerPreparation[]> {
    const from = context.endpoints.findIndex(({ publicKey }) => (publicKey ?? key) === key)
    const status = await readSignerStatus(context.client, { from, timeoutMs: RESPONSE_TIMEOUT_MS }).catch(
      (error: unknown) => (error instanceof MusigError ? undefined : Promise.reject(error)),
    )
    const name = names.get(key)
    const { preparation, pendingSteps } = status?.machine ?? {}
    // A signer that is behind has checked an earlier state.
    const isCurrent = status?.health === 'ready' && !pendingSteps
    if (name === undefined || preparation?.file !== digest) return []
    return isCurrent || preparation.state === 'preparing' ? [{ ...preparation, name }] : []
  }

  async function rehearse(distrusted: readonly string[]): Promise<string | undefined> {
    if (file === undefined) return 'a rehearsal needs the new file; pass it with --machine FILE'
    const reports = survey.reports.filter(({ publicKey }) => !distrusted.includes(names.get(publicKey) ?? ''))
    try {
      await rehearseAgain(context, manifest, { ...survey, reports }, step, { file, signal, progress })
      return undefined
    } catch (error) {
      // A token with the role `submit` may submit an upgrade, but cannot copy the state.
      const cause = error instanceof MusigError && error.code !== 'CHECK_FAILED' ? error.cause : undefined
      if (!(cause instanceof MusigError) || signal.aborted) throw error
      return `the state cannot be copied for a rehearsal: ${cause.message}`
    }
  }

  // An operator with access to fewer signers relies on these, as for a repair.
  const accessible = Math.max(1, survey.accessible)
  return new UpgradeCheck({
    poll: async () => (await Promise.all(responding.map(({ publicKey }) => ask(publicKey)))).flat(),
    rehearse,
    witnesses: Math.min(byzantineBoundOf(manifest) + 1, accessible),
    quorum: Math.min(manifest.quorum, accessible),
    timeoutMs,
    onlyWarns: skipRehearsal,
    signal,
    progress,
    warn,
  })
}
