/**
 * Decides which turns the signers get in `musig cluster provoke`. It knows only what the signers
 * report, and never which of them were started with an attack strategy.
 */
import { randomInt } from 'node:crypto'
import type { FaultsData } from '../../inspect/faults/merge-fault-reports.js'
import { MAX_SIGNERS_IN_FLAT_TREE } from '../../protocol/model/fanout.js'
import type { ConflictingLoad } from './conflicting-transaction-workload.js'

/** The root signers of one conflict, and of one that ends in a recovery. */
const RIVALS = { conflict: 8, recovery: 4 }
/** Two recoveries are usually enough, but a root signer may decide its batch before it is interrupted. */
const MAX_RECOVERY_ATTEMPTS = 6
/** With a lock round, a recovery may also begin before some signers have accepted. */
const MAX_RECOVERY_ATTEMPTS_WITH_LOCK_ROUND = 12
/** The turns without a conflict that every signer gets. */
const TURNS = 2
/** A signer gets conflicts until it has ordered a batch on the slow path, but no more than these. */
const MAX_CONFLICTS = 4
/**
 * In a flat tree, uneven delays let a root signer order with a bare quorum, so that it has no choice
 * of votes to misuse. A cluster that is small enough for one gets these conflicts with even delays too.
 */
const EVEN_CONFLICTS = 4
/**
 * In a deep tree, a root signer has few children, so its omissions have enough witnesses only after
 * many turns. A signer about which too few others complain gets `turns` more, up to `laps` times.
 */
const FOLLOW_UP = { turns: 10, laps: 3 }

/** What each signer still lacks. An examination updates it, so it is also right after an early stop. */
export class Shortfall {
  /** The signers that have not had to report an accept in a promise. */
  readonly recovery: Set<number>
  /** The signers that have not had to order a batch on the slow path. */
  readonly conflict: Set<number>
  /** A signer is listed once for each turn that it lacks. */
  readonly turns: number[]

  constructor(signers: readonly number[]) {
    // A lone signer has neither a rival nor anybody to send a promise to.
    this.recovery = new Set(signers.length > 1 ? signers : [])
    this.conflict = new Set(this.recovery)
    this.turns = repeated(signers, TURNS)
  }
}

export interface Examination {
  shortfall: Shortfall
  load: Pick<ConflictingLoad, 'takeTurns' | 'conflict' | 'forceRecovery' | 'outcomesOf'>
  signers: readonly number[]
  hasLockRound: boolean
  /** Waits until the messages that are missing now are overdue. */
  settle(): Promise<void>
  /** Returns undefined if no node responds. */
  findFaults(): Promise<FaultsData | undefined>
  onProgress(stage: string): void
  signal: AbortSignal
}

/** The recoveries come first, because each clears what is known about its interrupted signer. */
export async function examineSigners(examination: Examination): Promise<void> {
  await forceRecoveries(examination)
  const { signers, shortfall } = examination
  // The signers report no lateness just after a forced recovery.
  await examination.settle()
  await giveTurns(examination, 'turns as the root signer', repeated(signers, TURNS))
  const before = await examination.findFaults()
  // The turns of a signer that is found already would only wait for their timeouts.
  const open = signers.filter((signer) => !isFound(before, signer))
  const failed = shortfall.turns.filter((signer) => open.includes(signer))
  await giveTurns(examination, 'turns that have failed', failed, true)
  await giveConflicts(examination, open)
  for (let lap = 0; lap <= FOLLOW_UP.laps && !examination.signal.aborted; lap++) {
    await examination.settle()
    const faults = await examination.findFaults()
    const doubtful = open.filter((signer) => !isFound(faults, signer) && isDoubtful(faults, signer))
    if (doubtful.length === 0 || lap === FOLLOW_UP.laps) return
    await giveTurns(examination, 'further turns after complaints', repeated(doubtful, FOLLOW_UP.turns))
  }
}

/** Forces recoveries until every signer has had to report an accept in a promise. */
async function forceRecoveries(examination: Examination): Promise<void> {
  const { load, signers, shortfall, hasLockRound, onProgress, signal } = examination
  const maxAttempts = hasLockRound ? MAX_RECOVERY_ATTEMPTS_WITH_LOCK_ROUND : MAX_RECOVERY_ATTEMPTS
  let spared = signers
  for (let attempt = 1; attempt <= maxAttempts && signers.length > 1 && !signal.aborted; attempt++) {
    onProgress(`forced recovery ${attempt}`)
    const isUseful = (root: number, coordinator: number) => spared.some((one) => one !== root && one !== coordinator)
    const recovery = await load.forceRecovery(
      shuffled(signers).slice(0, RIVALS.recovery),
      ({ root, coordinator }) => signers.length === 2 || isUseful(root, coordinator),
    )
    if (!recovery) continue
    const outcomes = await load.outcomesOf(recovery, spared)
    for (const signer of spared.filter((_, i) => outcomes[i] === 'reached')) shortfall.recovery.delete(signer)
    spared = spared.filter((_, i) => outcomes[i] === 'spared')
    if (spared.length === 0 || (signers.length === 2 && attempt > 1)) return
  }
}

async function giveTurns(
  examination: Examination,
  stage: string,
  roots: readonly number[],
  isPatient = false,
): Promise<void> {
  const { load, shortfall, onProgress } = examination
  let done = 0
  const onTurn = (root: number): void => {
    if (shortfall.turns.includes(root)) shortfall.turns.splice(shortfall.turns.indexOf(root), 1)
    onProgress(`${stage}: ${++done} of ${roots.length}`)
  }
  await load.takeTurns(roots, onTurn, isPatient)
}

async function giveConflicts(examination: Examination, signers: readonly number[]): Promise<void> {
  const { load, shortfall, onProgress, signal } = examination
  const conflict = async (roots: readonly number[], isEven = false): Promise<number[]> => {
    const ordering = await load.conflict(roots, isEven)
    for (const root of ordering) shortfall.conflict.delete(root)
    return ordering
  }
  const left = new Map(shuffled(signers).map((signer) => [signer, MAX_CONFLICTS]))
  while (left.size > 0 && !signal.aborted) {
    onProgress(`conflicts: ${signers.length - left.size} of ${signers.length} signers`)
    const roots = [...new Set([...left.keys(), ...shuffled(signers)])].slice(0, RIVALS.conflict)
    const ordering = await conflict(roots)
    for (const root of roots) {
      const conflicts = (left.get(root) ?? 0) - 1
      left.delete(root)
      if (conflicts > 0 && !ordering.includes(root)) left.set(root, conflicts)
    }
  }
  for (let i = 0; i < EVEN_CONFLICTS && signers.length <= MAX_SIGNERS_IN_FLAT_TREE && !signal.aborted; i++)
    await conflict(shuffled(signers), true)
}

function isFound(faults: FaultsData | undefined, signer: number): boolean {
  const reports = faults?.suspicion.filter((report) => report.signer === signer && !report.isDismissed) ?? []
  // A busy signer can miss one request, so that is no reason to spare it.
  return reports.some(({ kind, isDisputed }) => kind === 'omits' && !isDisputed)
}

function isDoubtful(faults: FaultsData | undefined, signer: number): boolean {
  return faults?.omissions?.some((omission) => omission.signer === signer) === true
}

function repeated(signers: readonly number[], times: number): number[] {
  return Array.from({ length: times }, () => signers).flat()
}

function shuffled(signers: readonly number[]): number[] {
  const left = [...signers]
  return signers.flatMap(() => left.splice(randomInt(left.length), 1))
}
