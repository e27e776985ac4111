/**
 * Turns a state machine file into an upgrade or a repair: names the file, finds the fatal
 * transactions, and rehearses the step. Local clusters and proposals between operators share this.
 */

import { MusigError } from '../../../base/errors.js'
import { handlesTimers, readDataFormat } from '../../../node/execution/keyed/keyed-migration.js'
import { readMachineCode } from '../../../node/execution/machine-code.js'
import { upgradeMachineName } from '../../../node/execution/state-machine-loader.js'
import { runsMigration } from '../../../node/execution/versions/data-version.js'
import type { FatalTransaction } from '../../../protocol/contract/machine-status.js'
import {
  engineIn,
  isKeyedMachine,
  isMachineFile,
  parseMachineName,
} from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { type MachineStep, validateMachineStep } from '../../../protocol/model/state-machine-steps.js'
import { describeMissingHandler } from '../describe-timers.js'
import { requireSandboxForStep, type SandboxChoice } from '../require-sandbox.js'
import { checkDataVersion, type DataFormats, reportedFormat, UNKNOWN_FORMAT } from './check-data-version.js'
import { checkAgainstFatalTransactions, confirmedFatalTransactions, nothingToRepair } from './check-machine-step.js'
import { chooseKeyedRules } from './choose-keyed-rules.js'
import { type ClusterAccess, isVoting, type Survey, surveyCluster } from './probe-signers.js'
import { type Rehearsal, rehearseMachineStep } from './rehearse-machine-step.js'
import { grantWarnings, removedTimerWarnings, timerWarnings } from './upgrade-warnings.js'

/** The upgrade or repair that an operator requests. */
export interface MachineRequest extends SandboxChoice {
  type: MachineStep['type']
  file: string
  skipRehearsal: boolean
  signal: AbortSignal
  /** Receives a line when a lengthy part of the work begins or goes on. */
  progress(line: string): void
  warn(line: string): void
}

/** A step that is ready to be approved. */
export interface PreparedStep {
  step: MachineStep
  /** The transactions that a repair lists, with the signers' reasons. */
  fatal: FatalTransaction[]
  /** Null if the operator skipped the rehearsal. */
  rehearsal: Rehearsal | null
}

/** The minimum interval between two progress lines, in milliseconds. */
const PROGRESS_MS = 5000

/**
 * Throws `NOT_FOUND` or `BAD_INPUT` if the file or the step is unusable, `CHECK_FAILED` if the
 * rehearsal fails, and the client's errors if no signer supplies its state.
 */
export async function prepareMachineStep(
  access: ClusterAccess,
  manifest: Manifest,
  request: MachineRequest,
): Promise<PreparedStep> {
  const { type, file } = request
  await requireSandboxForStep(file, manifest.machine, request)
  const machine = chooseKeyedRules({ type, machine: await upgradeMachineName(file) }, manifest)
  const survey = await surveyCluster(access, manifest, [])
  const fatal = confirmedFatalTransactions(manifest, survey).slice(0, LIMITS.transactionsPerRepair)
  if (type === 'repair' && fatal.length === 0) throw nothingToRepair(manifest, survey)
  const step: MachineStep =
    type === 'upgrade' ? { type, machine } : { type, machine, transactions: fatal.map(({ txId }) => txId).sort() }
  checkAgainstFatalTransactions(step, manifest, survey)
  const isSameFile = parseMachineName(machine).machine === parseMachineName(manifest.machine).machine
  if (type === 'upgrade' && isSameFile && engineIn(machine) === engineIn(manifest.machine))
    throw new MusigError('BAD_INPUT', `“${manifest.name}” runs ${file} already; nothing would change`)
  const problem = validateMachineStep(manifest.machine, step)
  if (problem !== undefined)
    throw new MusigError('BAD_INPUT', `cannot ${type} “${manifest.name}” with ${file}: ${problem}`)
  const formats = await readFormats(manifest, survey, step, file)
  const warning = formats && type === 'upgrade' && checkDataVersion(formats, machine, file)
  if (warning) request.warn(warning)
  const rehearsal = request.skipRehearsal ? null : await rehearse(access, survey, step, formats, request)
  if (
    !formats &&
    isMachineFile(manifest.machine) &&
    rehearsal?.after &&
    rehearsal.after.digest !== rehearsal.before.digest
  )
    request.warn('the digest of the state will change; if migrate is unchanged from the running version, remove it')
  if (rehearsal) for (const line of removedTimerWarnings(rehearsal)) request.warn(line)
  if (rehearsal?.timers) for (const line of timerWarnings(rehearsal.timers, file)) request.warn(line)
  if (!rehearsal && engineIn(manifest.machine) && !(await handlesTimers(await readMachineCode(machine, file))))
    request.warn(describeMissingHandler(file, 'pending timers, if there are any,'))
  for (const line of grantWarnings(manifest.machine, machine, rehearsal)) request.warn(line)
  return { step, fatal, rehearsal }
}

/** Rehearses an upgrade on the present state, unless it keeps all values. Throws like `prepareMachineStep`. */
export async function rehearseAgain(
  access: ClusterAccess,
  manifest: Manifest,
  survey: Survey,
  step: MachineStep,
  request: Pick<MachineRequest, 'file' | 'signal' | 'progress'>,
): Promise<void> {
  if (parseMachineName(step.machine).machine === parseMachineName(manifest.machine).machine) return
  const formats = await readFormats(manifest, survey, step, request.file)
  if (formats && isKeyedMachine(manifest.machine) && !runsMigration(formats.running, formats.next, step.machine)) return
  request.progress('Too few signers have prepared the upgrade, so it is checked again')
  await rehearse(access, survey, step, formats, request)
}

/** Returns undefined for a whole-state machine. */
async function readFormats(
  { machine: current }: Manifest,
  { reports }: Survey,
  { type, machine }: MachineStep,
  file: string,
): Promise<DataFormats | undefined> {
  if (!isKeyedMachine(machine)) return undefined
  const next = await readDataFormat(await readMachineCode(machine, file))
  // After a failed upgrade, the manifest does not name the version that runs.
  if (type === 'repair') return { running: reportedFormat(reports), next }
  const running = reportedFormat(reports.filter((report) => report.machine?.pendingSteps === 0)) ?? UNKNOWN_FORMAT
  return { running: isMachineFile(current) && isKeyedMachine(current) ? running : undefined, next }
}

/** Tries the signers in random order, until one supplies its state. */
async function rehearse(
  { client, endpoints }: ClusterAccess,
  { reports }: Survey,
  step: MachineStep,
  formats: DataFormats | undefined,
  { file, signal, progress }: Pick<MachineRequest, 'file' | 'signal' | 'progress'>,
): Promise<Rehearsal> {
  const sources = endpoints.flatMap(({ publicKey }, from) => {
    const report = reports.find((one) => publicKey === undefined || one.publicKey === publicKey)
    const isSuitable = report?.machine && isVoting(report.health)
    // A signer that has yet to execute an earlier upgrade has the state of an earlier version.
    return isSuitable && (step.type === 'repair' || report.machine?.pendingSteps === 0) ? [from] : []
  })
  let reportedAt = performance.now()
  function onProgress(count: number, what: string): void {
    if (performance.now() - reportedAt < PROGRESS_MS) return
    reportedAt = performance.now()
    progress(`  ${count} ${what}`)
  }
  progress(`Rehearsing the ${step.type} on a copy of the state`)
  let failure = new MusigError('UNREACHABLE', 'no signer is ready and accepts the token')
  while (sources.length > 0) {
    const [from = 0] = sources.splice(Math.floor(Math.random() * sources.length), 1)
    try {
      return await rehearseMachineStep({ client, from, step, formats, file, signal, onProgress })
    } catch (error) {
      if (!(error instanceof MusigError) || error.code === 'CHECK_FAILED' || signal.aborted) throw error
      failure = error
    }
  }
  throw new MusigError(
    failure.code,
    `cannot copy the state for a rehearsal: ${failure.message}. Nothing was ordered. Check with musig cluster status, or add --skip-rehearsal`,
    { cause: failure, isMaybe: false },
  )
}
