/**
 * Describes a batch's ordering score for every command, picture and page. A score is always a share
 * of all signers, because that is what the protocol compares with its threshold.
 */
import type { BatchScore } from './diagram-data.js'

/** A score in words. */
export interface ScoreDescription {
  /** “74 %” */
  readonly percent: string
  /** “23 of 31 agree, 1 disagrees, and 7 votes were not counted” */
  readonly votes: string
  /** “24 (77 %) would have skipped phase 3” */
  readonly threshold: string
  /** Whether the score reaches the threshold. */
  readonly isEnough: boolean
}

/** Puts a score into words. */
export function describeScore(score: BatchScore): ScoreDescription {
  const { agreeing, n, fastQuorum } = score
  return {
    percent: percentText(agreeing, n),
    votes: votesText(score),
    threshold: thresholdText(score),
    isEnough: agreeing >= fastQuorum,
  }
}

/** Describes a score in one sentence, for prose and for screen readers. */
export function scoreSentence(score: BatchScore): string {
  const { percent, votes, threshold } = describeScore(score)
  return `The score is ${percent}: ${votes}; ${threshold}.`
}

/**
 * Returns the score of a batch from the fraction and the number of votes that a node reports, or
 * undefined if they are unknown or impossible.
 */
export function reportedScore(
  { score, votes }: { readonly score?: number | null | undefined; readonly votes?: number | null | undefined },
  facts: Omit<BatchScore, 'agreeing' | 'counted'>,
): BatchScore | undefined {
  if (typeof score !== 'number' || !votes) return undefined
  const { n, fastQuorum, hasLockRound, path, ballot, isFence } = facts
  const agreeing = Math.round(score * n)
  const isPossible =
    [n, votes, fastQuorum].every(Number.isSafeInteger) && agreeing >= 0 && agreeing <= votes && votes <= n
  return isPossible ? { agreeing, counted: votes, n, fastQuorum, hasLockRound, path, ballot, isFence } : undefined
}

/**
 * Formats a number of signers as a share of all. Large clusters get decimals, because otherwise a
 * score below the threshold could look equal to it.
 */
export function percentText(signers: number, n: number): string {
  const decimals = n <= 100 ? 0 : n <= 1000 ? 1 : 2
  return `${Number(((100 * signers) / n).toFixed(decimals))} %`
}

function votesText({ agreeing, counted, n, path }: BatchScore): string {
  const [against, rest] = [counted - agreeing, n - counted]
  const uncounted = rest === 1 ? '1 vote was not counted' : `${rest} votes were not counted`
  const parts = [
    `${agreeing} of ${n} ${agreeing === 1 ? 'agrees' : 'agree'}`,
    ...(against > 0 ? [`${against} ${against === 1 ? 'disagrees' : 'disagree'}`] : []),
    ...(rest > 0 ? [path === 'undecided' ? `${uncounted} so far` : uncounted] : []),
  ]
  return parts.map((part, i) => (i > 0 && i === parts.length - 1 ? `and ${part}` : part)).join(', ')
}

function thresholdText(score: BatchScore): string {
  const { agreeing, counted, n, fastQuorum, path, isFence } = score
  const [needed, rounds] = [fastQuorumText(score), slowRoundsText(score)]
  if (isFence) return `a reconfiguration never skips ${rounds}`
  if (path === 'undecided') return `${needed} would skip ${rounds}`
  if (path === 'slow') return `${needed} ${agreeing < fastQuorum ? 'would have skipped' : 'normally skip'} ${rounds}`
  return `${needed} are enough to skip ${rounds}${counted < n ? ', and to stop counting' : ''}`
}

/** Names the threshold of the score: “24 (77 %)”. */
export function fastQuorumText({ fastQuorum, n }: Pick<BatchScore, 'fastQuorum' | 'n'>): string {
  return `${fastQuorum} (${percentText(fastQuorum, n)})`
}

/** What is known about a decision, with or without its score. */
type Decision = Pick<BatchScore, 'path' | 'ballot' | 'hasLockRound' | 'isFence'>

/** Names the path of a batch for a table: “fast”, “slow” or “slow, ballot 1”. */
export function pathText({ path, ballot }: Decision): string {
  return ballot ? `${path}, ballot ${ballot}` : path
}

/** Says how a batch was decided and, on the slow path, why. */
export function decisionText(decision: Decision, score: BatchScore | undefined): string {
  const { path, ballot, isFence } = decision
  if (path === 'undecided') return 'not decided yet'
  if (path === 'fast') return 'fast path, by the votes alone'
  const way = `slow path, with ${slowRoundsText(decision)}`
  const isSplit = score && score.agreeing < Math.min(score.counted, score.fastQuorum)
  const disagreed = `${way}, because the votes disagree on which batch arrived first`
  if (ballot && isSplit) return `${disagreed}; after a timeout, ballot ${ballot} finished it`
  if (ballot) return `slow path, in ballot ${ballot}, because the root signer did not finish in time`
  if (isFence) return `${way}, because it is a reconfiguration`
  if (!score) return way
  if (isSplit) return disagreed
  return score.agreeing < score.fastQuorum
    ? `${way}, because too few votes were counted`
    : `${way}, although enough votes agree on the order`
}

/** Names the quorum, and the fast quorum if that differs. */
export function thresholdsText({
  quorum,
  fastQuorum = quorum,
}: {
  quorum: number
  fastQuorum?: number | undefined
}): string {
  return `quorum ${quorum}${fastQuorum > quorum ? `, fast quorum ${fastQuorum}` : ''}`
}

/** Names what follows the votes on the slow path. */
export function slowRoundsText({ hasLockRound }: { hasLockRound?: boolean | undefined }): string {
  return hasLockRound ? 'the lock round and phase 3' : 'phase 3'
}
