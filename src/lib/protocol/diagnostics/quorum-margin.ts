/**
 * Says who votes, who is in doubt, and how many more signers the quorum can do without. The status,
 * reconfigurations, the commands that stop signers, the explorer and the alert all count this way.
 */

export interface Margin {
  /** The signers that are known not to vote. */
  readonly absent: readonly number[]
  /** The other signers on which a quorum must not depend. */
  readonly doubtful: readonly number[]
  /** How many signers the quorum can do without. */
  readonly tolerated: number
}

/** What is known about the current signers, each given by its number. */
export interface Voters {
  readonly n: number
  readonly quorum: number
  /** The state of each signer whose state is known. */
  readonly states: Iterable<readonly [signer: number, state: unknown]>
  /** The signers that an honest one ignores, so that they are missing from its quorum. */
  readonly shutOut?: readonly number[]
  /** The signers that are provably faulty, or suspected of withholding their votes. */
  readonly distrusted?: readonly number[]
}

/** The states in which a signer votes, or would if it reached a quorum. */
const VOTING_STATES: readonly unknown[] = ['ready', 'behind', 'halted', 'diverged', 'no quorum']

export function marginOf({ n, quorum, states, shutOut = [], distrusted = [] }: Voters): Margin {
  const stopped = [...states].flatMap(([signer, state]) => (VOTING_STATES.includes(state) ? [] : signer))
  const absent = ascending([...stopped, ...shutOut])
  return { absent, doubtful: ascending(distrusted).filter((one) => !absent.includes(one)), tolerated: n - quorum }
}

/** Whether a quorum votes without the absent signers and these, even if only thanks to doubtful ones. */
export function hasQuorumWithout({ absent, tolerated }: Margin, signers: readonly number[]): boolean {
  return new Set([...absent, ...signers]).size <= tolerated
}

/** Returns how many more signers may fail, if the absent ones, the doubtful ones and these do not vote. */
export function spareSigners({ absent, doubtful, tolerated }: Margin, signers: readonly number[] = []): number {
  return tolerated - new Set([...absent, ...doubtful, ...signers]).size
}

function ascending(signers: readonly number[]): number[] {
  return [...new Set(signers)].sort((a, b) => a - b)
}
