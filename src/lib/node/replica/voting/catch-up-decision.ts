/**
 * Decides how a signer catches up (protocol/catch-up.md, protocol/loss.md). The decision depends on
 * nothing but the facts, so a test can try all of their combinations.
 */

/** What a signer knows. A fact is read only if the decision needs it, so it may be a getter. */
export interface CatchUpFacts {
  /** It is a test signer with an attack strategy. */
  readonly isByzantine: boolean
  /** It prunes its own history. */
  readonly prunes: boolean
  /** The cluster has a retention period, and the signer is not an archive node. */
  readonly maySkipEpochs: boolean

  /** Its state is damaged, and its journal stays empty until the repair. */
  readonly awaitsRepair: boolean
  readonly hasLostRecords: boolean
  /** A snapshot may replace its records. */
  readonly isStateDisposable: boolean
  readonly isInSignerSet: boolean
  readonly isEvicted: boolean

  /** At least one signer says that it has pruned a batch that this signer lacks. */
  readonly isPrunedBySome: boolean
  /** More than f signers say so. */
  readonly isPruningCredible: boolean
  /** More than f signers have said so for a while. */
  readonly isLeftBehind: boolean
  /** All connected signers say so. */
  readonly isPrunedByAll: boolean
  /** A signer has pruned batches that it would keep during this epoch. */
  readonly isLaterEpochSuggested: boolean
  /** It has no links to a quorum, or has long waited for the end of its epoch. */
  readonly mayBeStranded: boolean

  /** It fetches past epochs from the signers of a later one. */
  readonly followsLaterSigners: boolean
  /** It has found a snapshot much cheaper than a replay (`snapshot-shortcut.ts`). */
  readonly hasTakenShortcut: boolean
  /** It has lost records, and has just started from a snapshot. */
  readonly hasFreshSnapshot: boolean
  /** A state sync is `choosing` while it has no source, and `short` if it has too few signers. */
  readonly stateSync: 'none' | 'choosing' | 'running' | 'short'
}

/** What the signer's address list offers, when the signer could search it for other signers. */
export interface SignerSearch {
  /** The list has signers that the signer's manifests lack. */
  readonly hasUnknownSigners: boolean
}

export interface CatchUpDecision {
  /** With `wait`, a snapshot follows once enough signers have reported their pruning. */
  readonly way: 'replay' | 'snapshot' | 'wait' | 'find-later-signers' | 'ask-operator'
  readonly reason: string
}

/**
 * A search runs beside the other ways, because it may find nobody. It is therefore considered only
 * for the caller that can start one, which passes `search`.
 */
export function decideCatchUp(facts: CatchUpFacts, search?: SignerSearch): CatchUpDecision {
  const forSearch = search && findReasonToSearch(facts, search)
  if (forSearch) return { way: 'find-later-signers', reason: forSearch }
  const forSnapshot = findReasonForSnapshot(facts)
  if (forSnapshot) return { way: 'snapshot', reason: forSnapshot }
  if (!facts.isPrunedByAll) return { way: 'replay', reason: 'another signer may still have the missing batches' }
  if (mayReturnBySnapshot(facts)) return { way: 'wait', reason: 'the reports of pruning are too few or too recent' }
  return { way: 'ask-operator', reason: 'the missing batches are pruned, and no snapshot may replace the records' }
}

function mayReturnBySnapshot(facts: CatchUpFacts): boolean {
  return facts.maySkipEpochs && (!facts.hasLostRecords || facts.isStateDisposable)
}

function findReasonForSnapshot(facts: CatchUpFacts): string | undefined {
  if (facts.awaitsRepair) return 'its state is damaged'
  if (facts.hasTakenShortcut) return 'a snapshot is much cheaper than a replay'
  if (facts.isLeftBehind && mayReturnBySnapshot(facts)) return 'more than f signers have pruned the missing batches'
  if (facts.isByzantine || !facts.isStateDisposable) return undefined
  if (facts.isPrunedByAll) return 'all connected signers have pruned the missing batches'
  // Each snapshot restarts the recovery, so one signer's false reports could keep it from ending.
  if (facts.followsLaterSigners || facts.hasFreshSnapshot) return undefined
  // With the synchrony guard, too few signers may be left to attest that a batch is final. A signer
  // that keeps its history still fetches batches for as long as any signer has them.
  return facts.prunes && facts.isPrunedBySome ? 'a signer has pruned the missing batches' : undefined
}

function findReasonToSearch(facts: CatchUpFacts, { hasUnknownSigners }: SignerSearch): string | undefined {
  const { stateSync } = facts
  if (hasUnknownSigners && stateSync === 'short') return 'too few known signers can confirm a snapshot'
  // The empty journal knows only the first signers, which may all have been replaced.
  if (facts.awaitsRepair)
    return hasUnknownSigners && stateSync === 'choosing' ? 'no known signer offers a snapshot' : undefined
  // State sync finds the current signers through its links, and a restart would interrupt it.
  if (facts.hasTakenShortcut || (facts.isPruningCredible && facts.maySkipEpochs)) return undefined
  if (facts.followsLaterSigners) return 'the later signers may have been replaced too'
  if (facts.isByzantine || facts.isEvicted || stateSync !== 'none') return undefined
  // Too few signers may have kept this epoch to finalize it, but an archive node can supply it.
  if (facts.isLaterEpochSuggested) return 'a signer has pruned batches of this epoch'
  if (!facts.isInSignerSet || facts.hasLostRecords) return 'its store does not tell which epoch is the current one'
  return hasUnknownSigners && facts.mayBeStranded ? 'the signers of its epoch may have been replaced' : undefined
}

/** What a signer also needs to know before it prefers a snapshot to a replay that is possible. */
export interface ShortcutFacts
  extends Pick<CatchUpFacts, 'maySkipEpochs' | 'hasLostRecords' | 'isStateDisposable' | 'isEvicted'> {
  /** A snapshot would leave a gap in one of its sinks. */
  readonly needsHistory: boolean
  /** It has taken the shortcut since it was last caught up. */
  readonly hasTriedSnapshot: boolean
  readonly isVerifyingLog: boolean
  /** Its store, when it was opened, could not be the replacement of a lost one. */
  readonly looksIntact: boolean
}

export function mayTakeShortcut(facts: ShortcutFacts): boolean {
  if (!facts.maySkipEpochs || facts.needsHistory || facts.hasTriedSnapshot) return false
  if (facts.isVerifyingLog || facts.isEvicted) return false
  return facts.hasLostRecords ? facts.isStateDisposable : facts.looksIntact
}
