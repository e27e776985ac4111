/**
 * Gives most seeds a *focus*: a short run that spends its time in a phase which a broad run
 * seldom reaches, such as recovery, a new epoch or a rollback.
 */

import { Dice } from '../dice.js'
import { lowestBounds } from './reconfiguration-scenarios.js'
import { DELTA_MS, type Focus, type Variation, variationOf } from './variation.js'

/** The multiples of this number are the seeds with the `Preparer`. */
export const PREPARED_EVERY = 7

const NO_FOCUS: Focus = {
  tangles: 0,
  maxTangled: 0,
  isPaced: false,
  renewalShare: 0,
  losesStore: false,
  attackersStop: false,
  attackedTypes: [],
}

/** Returns the settings of a seed's run in the sweep `general`. */
export function generalVariationOf(seed: number, isOneThird: boolean, size?: number): Variation {
  const dice = new Dice(`focus/${seed}`)
  const plain = variationOf(seed, isOneThird, size)
  if (seed % PREPARED_EVERY === 0) return withPreparer(plain, dice)
  const broad = { ...plain, hasPacer: new Dice(`has pacer/${seed}`).chance(0.75) }
  return dice.chance(0.25) ? broad : withFocus(broad, dice, size)
}

function withFocus(broad: Variation, dice: Dice, size: number | undefined): Variation {
  const isOneThird = broad.scenario.tolerance === '1/3'
  const phase = dice.pick(
    isOneThird ? ['recovery', 'recovery', 'epochs'] : ['recovery', 'epochs', 'rollbacks', 'rollbacks'],
  )
  const n = size ?? (isOneThird ? dice.pick([4, 4, 5]) : phase === 'rollbacks' ? 5 : 6)
  const hasGuard = phase === 'rollbacks' || (!isOneThird && dice.chance(0.6))
  const quiet: Variation = {
    ...broad,
    scenario: {
      ...broad.scenario,
      ...{ n, deltaMs: hasGuard ? DELTA_MS : 0, liars: 1, replaces: 2, lie: 'mislead-peers', order: 'default' },
      ...{ retentionSeconds: 0, peers: 0, confirm: 0, bytes: false },
    },
    timing: { ...broad.timing, hopTimeoutMs: 400, recoveryTimeoutMs: 2000 },
    ...{ isSynchronous: false, isLive: true, maxDown: 1, dead: 0, faultsMs: 1000, step: undefined },
    ...{ transactions: 2, crashes: 0, partitions: 0, contests: 0, hasEndlessChain: false, hasReplays: false },
    moves: { hasMutations: true, cutShare: 0, hasFollowers: true, checksStores: false },
  }
  if (phase === 'rollbacks')
    return {
      ...quiet,
      ...{ isSynchronous: true, contests: 6, transactions: 0 },
      timing: { ...broad.timing, hopTimeoutMs: 1000, recoveryTimeoutMs: 5000 },
      moves: { ...quiet.moves, hasMutations: false, cutShare: dice.pick([0, 0.5, 1]) },
      // A connected signer that withholds its reports may stop the others (protocol/waiting.md).
      focus: { ...NO_FOCUS, attackersStop: true },
    }
  if (phase === 'epochs')
    return {
      ...quiet,
      scenario: { ...quiet.scenario, snapshotEvery: dice.pick([2, 4]) },
      moves: { ...quiet.moves, hasMutations: dice.chance(0.5), checksStores: true },
      focus: { ...NO_FOCUS, tangles: 8, maxTangled: 1, renewalShare: 0.4 },
    }
  const losesStore = dice.chance(0.15)
  // Mutated messages, and signers that forward along a tree, would spoil the attacker's timing.
  const isPaced = broad.hasPacer === true && dice.chance(0.6)
  return {
    ...quiet,
    isLive: !losesStore,
    scenario: { ...quiet.scenario, ...(isPaced && { topology: 'star' }) },
    moves: { ...quiet.moves, hasMutations: !isPaced },
    // A vote lists few batches, or a promise carries one justification or none.
    limits: {
      ...broad.limits,
      ...dice.pick([
        {},
        { pendingPerView: dice.pick([2, 3]) },
        ...[1000, 1000, 2000].map((bytes) => ({ backingBytes: 0, promisesBytes: 2 * n * bytes })),
      ]),
    },
    focus: {
      ...NO_FOCUS,
      tangles: losesStore ? 1 : 3,
      maxTangled: isPaced ? dice.pick([2, 2, 3, 5]) : 5,
      isPaced,
      losesStore,
      attackersStop: dice.chance(0.5) && !isPaced,
      attackedTypes: ['promise', 'blockers', 'order', 'refuse', 'justifications'],
    },
  }
}

/** As many signers as progress allows are Byzantine, so that every honest one is usually needed. */
function withPreparer(broad: Variation, dice: Dice): Variation {
  const { scenario, timing, limits, thresholds } = broad
  const n = scenario.tolerance === '1/3' ? scenario.n : 6
  const bounds = lowestBounds(n, n, scenario.tolerance)
  return {
    ...broad,
    scenario: {
      ...scenario,
      ...{ n, liars: Math.min(bounds.async, bounds.crashes), lie: 'mislead-peers', order: 'default' },
      ...{ deltaMs: dice.pick([0, scenario.deltaMs]), retentionSeconds: dice.pick([0, 86_400]), confirm: 0 },
    },
    timing: { ...timing, hopTimeoutMs: 1000, recoveryTimeoutMs: 5000, syncIntervalMs: 3000 },
    limits: { ...limits, heldBytesPerSender: dice.pick([16, 1024]) * 1024 },
    thresholds: { ...thresholds, mentionedBatches: dice.pick([2, 4]) * n, attestationQueries: 4, invalidBatches: 4 },
    ...{ hasPreparer: true, isSynchronous: false, isLive: true },
    moves: { ...broad.moves, hasMutations: false },
  }
}
