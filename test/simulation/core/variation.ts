/** Derives from a seed the cluster of a run: its size, features, timers, thresholds and faults. */
import type { Timing } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import type { Scenario } from '../../../src/lib/simulator/scenario.js'
import { USER_SCENARIO } from '../../../src/lib/simulator/scenario.js'
import { Dice } from '../dice.js'
import { ONE_THIRD_SIZES, toleranceOf } from '../one-third.js'
import { lowestBounds } from './reconfiguration-scenarios.js'

/** Δ in runs with the synchrony guard. The other runs have delays of the same scale. */
export const DELTA_MS = 50

/** The limits on votes and promises, all lowered by one factor, so that padding costs little. */
const SMALL_VOTES = Object.fromEntries(
  (['pendingPerView', 'backingBytes', 'promisesBytes'] as const).map((name) => [name, LIMITS[name] / 4]),
)

/** The parts of a run that have their own dice, so that a seed can also run without them. */
export interface Moves {
  /** Whether the Byzantine signers mutate their messages. One of them must then be replaced. */
  hasMutations: boolean
  /** The share of the faults in contests that cut a signer off, instead of crashing it. */
  cutShare: number
  /** Whether further batches arrive on a contest's key, so that votes name its outcome by height. */
  hasFollowers: boolean
  /** Whether signers restart after each garbage collection, and at the end. */
  checksStores: boolean
}

/** What a run with a focus does (`focus.ts`). */
export interface Focus {
  /** The number of tangles on each key, and the most batches in one. */
  tangles: number
  maxTangled: number
  /** Whether all batches of a tangle but one are left to the `Pacer`. */
  isPaced: boolean
  /** The share of the rounds of tangles that an operator's renewal precedes. */
  renewalShare: number
  /** Whether a signer loses its store in a tangle. The rest are then no honest quorum. */
  losesStore: boolean
  /** Whether the Byzantine signers stop for good after the faults. */
  attackersStop: boolean
  /** The messages of this phase, which a mutating attacker always attacks. */
  attackedTypes: Message['type'][]
}

export interface Variation {
  /** Whether honest signers have root shares. The course must then report each commit to them. */
  hasShares?: boolean
  /** The features and the Byzantine signers. The scenario plans no transactions and no crashes. */
  scenario: Scenario
  timing: Partial<Timing>
  limits: Partial<Record<keyof typeof LIMITS, number>>
  thresholds: Partial<Record<keyof typeof THRESHOLDS, number>>
  /** Whether more than f_a signers are Byzantine, so that safety depends on Δ. */
  isSynchronous: boolean
  /** How many honest signers may be down at once, and how many of them stay down. */
  maxDown: number
  dead: number
  /** Whether a quorum is honest, so that the run must make progress. */
  isLive: boolean
  faultsMs: number
  transactions: number
  crashes: number
  partitions: number
  contests: number
  hasEndlessChain: boolean
  hasReplays: boolean
  moves: Moves
  /** Whether the journals use the indexes of a real node, and not plain maps. */
  hasIndexes: boolean
  step: 'admit' | 'evict' | 'replace' | 'renew' | undefined
  focus?: Focus
  /** Whether the Byzantine signers also play with time. */
  hasPacer?: boolean
  /** Whether the Byzantine signers only prepare, and then leave. The run then has no other faults. */
  hasPreparer?: boolean
}

export function variationOf(seed: number, isOneThird = false, size?: number): Variation {
  const dice = new Dice(`variation/${seed}`)
  const moveDice = new Dice(`moves/${seed}`)
  const n = size ?? dice.pick(isOneThird ? ONE_THIRD_SIZES : [5, 5, 5, 5, 5, 5, 6, 6, 6, 6, 6, dice.pick([7, 7, 9])])
  const tolerance = toleranceOf(isOneThird)
  const deltaMs = dice.chance(0.85) && !isOneThird ? DELTA_MS : 0
  const isLive = deltaMs === 0 || dice.chance(0.3)
  const step = isLive
    ? dice.pick([
        undefined,
        undefined,
        'admit',
        'replace',
        'renew',
        n > (isOneThird ? 4 : 5) ? 'evict' : undefined,
      ] as const)
    : undefined
  const bounds = lowestBounds(n - Number(step === 'evict'), n + Number(step === 'admit'), tolerance)
  const liars = isLive
    ? Math.min(
        deltaMs > 0 ? bounds.sync : bounds.async,
        dice.pick(isOneThird ? [0, 1, n, n, n] : [0, 1, 1, bounds.crashes]),
      )
    : Math.max(bounds.crashes + 1, bounds.sync - dice.pick([0, 1, 1, 1]))
  const isSynchronous = liars > bounds.async
  const isFair = isLive && dice.chance(0.2)
  const prunes = dice.chance(0.7)
  const retentionSeconds = dice.pick(isLive ? [0, 4, 4, 8, 3600] : [0, 0, 3600])
  const hasShortEpochs = retentionSeconds > 0 && retentionSeconds < 60
  const hopTimeoutMs = dice.pick(isLive ? [400, 1000] : [1000, 4000])
  const strategies = isFair ? ['any', 'unfair-root', 'unfair-root'] : ['any', 'obstruct-closing', 'twin']
  const shrunk = (choices: Record<string, number[]>) =>
    Object.fromEntries(
      Object.entries(choices).flatMap(([name, values]) => (dice.chance(0.5) ? [[name, dice.pick(values)]] : [])),
    )
  return {
    scenario: {
      ...USER_SCENARIO,
      ...{ seed, n, tolerance, deltaMs, liars, txs: 0, delay: '1' },
      // The operators need spare keys for their step and for the final replacement.
      replaces: isLive ? 2 : 0,
      // Towards signers, `mislead-peers` follows the protocol, and leaves the attacks to the sweep.
      lie: isLive && dice.chance(isFair ? 0.8 : 0.4) ? dice.pick(strategies) : 'mislead-peers',
      order: isFair ? 'fair' : 'default',
      timeBoundMs: dice.chance(0.7) ? 10_000 : 0,
      retentionSeconds,
      snapshotEvery: prunes ? dice.pick([2, 8]) : 0,
      peers: !prunes && isLive ? 1 : 0,
      confirm: deltaMs > 0 ? bounds.sync + 1 : 0,
      topology: dice.pick(['tree', 'star']),
      disk: dice.pick(['0', '1']),
      signing: dice.pick(['0', '0', '0-1']),
      bytes: dice.chance(0.1),
    },
    timing: {
      hopTimeoutMs,
      recoveryTimeoutMs: 5 * hopTimeoutMs,
      reachBackMs: dice.pick([20, 20, 1000]),
      syncIntervalMs: dice.pick([1000, 3000]),
    },
    limits: {
      ...shrunk({
        idsPerPage: [4, 16],
        idsPerFetch: [2, 8],
        witnessedBatches: [2, 8],
        heardBatches: [2],
        halvesPerAnswer: [1],
      }),
      ...(dice.chance(0.5) && { heightsBack: dice.pick([3, 8]), reachBackPerKey: 1 }),
    },
    thresholds: shrunk({
      attestedBatches: [1, 3],
      batchesInFlight: [2, 8],
      farBehind: [2, 6],
      recoveryWindow: [2, 4],
      batchesPerDigestUpdate: [1],
      earlierStates: [1],
      cachedHeights: [0, 40],
      logDifference: [0, 2],
      staleTimers: [4],
    }),
    isSynchronous,
    maxDown: isSynchronous ? bounds.sync - liars : dice.pick([1, 2, n]),
    dead: Math.max(0, bounds.crashes - liars),
    isLive,
    faultsMs: isLive ? dice.pick([2000, 6000, hasShortEpochs ? 12_000 : 2000]) : 300,
    transactions: isLive ? dice.pick([8, 16, 40]) : dice.upTo(1),
    crashes: isLive ? dice.pick([0, 1, 3, 6]) : 0,
    partitions: isSynchronous ? 0 : dice.pick([0, 0, 2]),
    contests: liars === 0 || isFair ? 0 : isLive ? dice.upTo(3) : 6,
    hasEndlessChain: isLive && liars > 0 && !isFair && dice.chance(hasShortEpochs ? 0.15 : 0.5),
    hasReplays: isLive && !isFair && dice.chance(hasShortEpochs ? 0.8 : 0.2),
    moves: {
      hasMutations: liars > 0 && dice.chance(isLive ? 0.85 : 0.2),
      cutShare: moveDice.pick([0, 0, 0.5, 1]),
      hasFollowers: moveDice.chance(0.5),
      checksStores: isLive && moveDice.chance(0.5),
    },
    hasIndexes: dice.chance(isLive ? 0.8 : 0.3),
    step,
  }
}

/** Runs a function with the variation's limits and thresholds in place of the real ones. */
export function withThresholds<T>({ scenario, limits, thresholds, moves, focus }: Variation, run: () => T): T {
  const [realLimits, realThresholds] = [{ ...LIMITS }, { ...THRESHOLDS }]
  Object.assign(LIMITS, limits, moves.hasMutations && !focus && scenario.seed % 2 === 0 && SMALL_VOTES)
  // A decoder with a lower limit would throw at the longer pages that some attacks send.
  if (scenario.bytes) Object.assign(LIMITS, { idsPerPage: realLimits.idsPerPage })
  Object.assign(THRESHOLDS, { settledBatches: 4 ** (scenario.seed % 4) }, thresholds)
  try {
    return run()
  } finally {
    Object.assign(LIMITS, realLimits)
    Object.assign(THRESHOLDS, realThresholds)
  }
}
