/**
 * Finds the votes that make a fast certificate doubtful (protocol/guard.md, GUARD-40).
 *
 * A signer refuses values while it holds a fast certificate that it cannot count yet. A Byzantine
 * voter could invent a height that no log ever reaches, and so block every ballot. A height that
 * more than f_s votes give is real, because a correct signer has reached it.
 */
import { countBits, countSigners } from '../../../base/bitmap.js'
import type { Manifest } from '../../model/manifest.js'
import type { VoteSet } from '../../model/vote-set.js'

/** Returns the entries that give the highest height of some key, if at most f_s votes give it. */
export function entriesWithDoubtfulHeights({ entries }: VoteSet, { syncByzantineBound }: Manifest): VoteSet['entries'] {
  // Equal votes are the usual case, and a batch may have a thousand keys.
  if (entries.length === 1 && countSigners(entries) > syncByzantineBound) return []
  const highest = new Map<string, { height: number; votes: number }>()
  for (const { view, signers } of entries) {
    const votes = countBits(signers)
    for (const [key, height] of view.heights) {
      const top = highest.get(key)
      if (!top || height > top.height) highest.set(key, { height, votes })
      else if (height === top.height) top.votes += votes
    }
  }
  const doubtful = [...highest].filter(([, { votes }]) => votes <= syncByzantineBound)
  return entries.filter(({ view }) => doubtful.some(([key, { height }]) => view.heights.get(key) === height))
}
