/**
 * For how long a suspicion counts (docs/reference/health.md). An accident must not mark a signer
 * until its reporters restart, but a fault must not escape by pausing between its episodes either.
 */

const MINUTE_MS = 60_000

export const AGEING = {
  /** For lateness, and for a missing message whose sender has delivered later ones. */
  briefMs: MINUTE_MS,
  /** For everything else. It outlasts `musig cluster provoke`, whose first turns may be the only ones that show a fault. */
  usualMs: 10 * MINUTE_MS,
  /** For behaviour that has had `recurringEpisodes` episodes. */
  recurringMs: 60 * MINUTE_MS,
  recurringEpisodes: 3,
} as const

/** Returns the number of episodes after an observation that comes `gapMs` after the previous one. */
export function episodesAfter(episodes: number, gapMs: number): number {
  if (gapMs > AGEING.recurringMs) return 1
  return gapMs > AGEING.briefMs ? episodes + 1 : episodes
}

/** Whether an observation of this age is too old to count. */
export function hasExpired(ageMs: number, { episodes, isBrief }: { episodes: number; isBrief: boolean }): boolean {
  if (episodes >= AGEING.recurringEpisodes) return ageMs > AGEING.recurringMs
  return ageMs > (isBrief ? AGEING.briefMs : AGEING.usualMs)
}
