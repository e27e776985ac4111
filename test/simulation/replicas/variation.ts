/** Derives from a seed the cluster of a run: its size, features, timers and thresholds. */

import { fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { platform } from '../../../src/lib/client/platform/node.js'
import { RECENT_CHANGES } from '../../../src/lib/node/replica/results/values-by-height.js'
import { BUFFER_SIZES } from '../../../src/lib/node/storage/buffer-sizes.js'
import { CACHE_PAGES } from '../../../src/lib/node/storage/index-file.js'
import {
  FAIR_ORDER_ATTACKS,
  RANDOM_ATTACKS,
  type SoloAttackName,
} from '../../../src/lib/protocol/attacks/attack-catalog.js'
import type { Timing } from '../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import { Dice } from '../dice.js'
import { ONE_THIRD_SIZES } from '../one-third.js'
import { treeVariationOf } from '../tree-variation.js'

/** Δ in runs with the synchrony guard. The other runs have delays of the same scale. */
export const DELTA_MS = 50

const OTHER_ATTACKS: SoloAttackName[] = ['mislead-peers', 'replay-any', 'obstruct-closing', 'false-time', 'twin']

export type Variation = ReturnType<typeof variationOf>

export function variationOf(seed: number) {
  const dice = new Dice(`replicas/${seed}`)
  const isFair = dice.chance(0.15)
  const attacks = dice.pick<readonly SoloAttackName[]>([RANDOM_ATTACKS, isFair ? FAIR_ORDER_ATTACKS : OTHER_ATTACKS])
  const attack = (dice.chance(0.2) ? dice.pick(attacks) : undefined) as SoloAttackName | 'mutate' | undefined
  const retentionSeconds = dice.pick([2, 2, 2, 3, 3, 4, 3600, 3600, 0])
  const snapshotEvery = retentionSeconds === 0 ? dice.pick([0, 4, 4]) : 0
  const shrink = <T extends object>(table: T, choices: { [Name in keyof T]?: number[] }): [object, object] => {
    const chosen = Object.entries(choices as Record<string, number[]>).filter(() => dice.chance(0.6))
    return [table, Object.fromEntries(chosen.map(([name, values]) => [name, dice.pick(values)]))]
  }
  const [pages, missingBatches] = [dice.pick([16, 256]), dice.pick([2, 4, THRESHOLDS.maxMissingBatches])]
  return {
    ...{ seed, isFair, attack, retentionSeconds, snapshotEvery },
    // From six signers on, one may be Byzantine in any network.
    n: dice.chance(0.04) ? dice.pick([7, 9]) : attack || dice.chance(0.1) ? 6 : 5,
    tolerance: '1/2',
    /** The number of signers that reconfigurations can add. */
    spareSigners: 2,
    deltaMs: dice.chance(0.8) ? DELTA_MS : 0,
    timeBoundMs: dice.chance(0.8) || isFair ? 10_000 : 0,
    fanout: dice.pick([2, 8]),
    /** `withTrees` chooses this. */
    treeBytes: undefined as number | undefined,
    hopTimeoutMs: dice.pick([400, 400, 1000]),
    /** Replaces timeouts of the manifest. */
    timing: {} as Partial<Timing>,
    batchSize: dice.pick([2, 100]),
    hasSigningThread: dice.chance(0.5),
    /** How long the signing thread takes for the client signatures of an input; 0 if it leaves them. */
    verifyAheadMs: 0,
    // Without retention, a peer that is left behind needs its operator.
    peers: snapshotEvery > 0 ? 0 : dice.pick([0, 1, 1]),
    rounds: dice.pick([1, 1, 2, 3]),
    /** The share of phases that a node hears late, and the share of frames that stall a link. */
    lateShare: dice.pick([0, 0.2, 0.5, 1]),
    stallShare: dice.pick([0, 0, 0.002]),
    /** A node draws the work between two checkpoints from these values at each start. */
    checkpointWork: [20, 200, undefined],
    /** `withMoves` chooses these. */
    moves: { maxCommitDelayMs: 0, keylessReadShare: 0, hasDeceiver: false },
    /** `withMutations` chooses these. `isSynchronous` means more than f_a Byzantine signers. */
    ...{ isSynchronous: false, hasSubscriber: false, hasLastChecks: false },
    /** `withFocus` chooses this. */
    isFocused: false,
    /** `withLostStore` chooses this. */
    losesStore: false,
    /** If set, the application has timers, and reports this duration for each call. */
    handlerMs: undefined as number | undefined,
    /** `withSecondThoughts` chooses this. */
    hasSecondThoughts: false,
    /** Whether the signers serve the library's `Client`, as in every run of the sweep. */
    hasRealClients: false,
    /** `withClientFocus` chooses this. */
    hasClientFocus: false,
    /** If set, the viewers' long trouble is that all signers are down. Otherwise the seed chooses it. */
    endsWithOutage: false,
    /** Whether each honest node has a history sink. */
    writesHistory: false,
    /** Tables of the product, each with the entries that this run replaces. */
    overrides: [
      shrink(LIMITS, { idsPerPage: [4, 16], idsPerFetch: [2, 8], partBytes: [1024, 4096] }),
      [LIMITS, dice.chance(0.7) ? { heightsBack: dice.pick([3, 6]), reachBackPerKey: 1 } : {}],
      shrink(THRESHOLDS, {
        attestedBatches: [1, 3],
        batchesInFlight: [2, 8],
        farBehind: [2, 6],
        recoveryWindow: [2, 4],
      }),
      [
        THRESHOLDS,
        { maxMissingBatches: missingBatches, manyMissingBatches: Math.min(missingBatches, dice.pick([2, 256])) },
      ],
      shrink(BUFFER_SIZES, {
        valueCacheHalf: [400],
        startupRecords: [2000],
        backgroundWrite: [200],
        blockingWrite: [1000],
      }),
      shrink(RECENT_CHANGES, { batches: [2, 8] }),
      [CACHE_PAGES, { min: pages, max: pages }],
      [platform, { nativeEd25519: fakeEd25519 }],
    ] as [table: object, entries: object][],
  }
}

/** Adds the moves that have their own dice, so that a seed can also run without them. */
export function withMoves(variation: Variation): Variation {
  const dice = new Dice(`moves/${variation.seed}`)
  const hasDeceiver = dice.chance(0.25) && !variation.attack
  // An attack may repeat sequence numbers, which a read without keys relies on (guarantees.md).
  const keylessReadShare = variation.attack ? 0 : 0.4
  const moves = { maxCommitDelayMs: dice.pick([0, 0, 50, 1_000]), keylessReadShare, hasDeceiver }
  return { ...variation, moves, ...(hasDeceiver && { attack: 'mislead-peers', n: Math.max(6, variation.n) }) }
}

/** Adds the mutating attacker, runs beyond f_a and further checks, again with their own dice. */
export function withMutations(variation: Variation): Variation {
  const dice = new Dice(`mutations/${variation.seed}`)
  const { moves, deltaMs, n } = variation
  const checked = { ...variation, hasSubscriber: dice.chance(0.3), hasLastChecks: dice.chance(0.5) }
  const attack = variation.attack ?? (dice.chance(0.55) ? 'mutate' : undefined)
  if (!attack || moves.hasDeceiver) return checked
  // With five signers, f_a is 0.
  const isSynchronous = deltaMs > 0 && dice.chance(0.4)
  return {
    ...checked,
    ...{ attack, isSynchronous, moves: { ...moves, keylessReadShare: 0 } },
    ...(isSynchronous ? { n: 5, stallShare: 0 } : { n: Math.max(6, n) }),
    ...(attack === 'mutate' && { hasSubscriber: dice.chance(0.6), hasLastChecks: true }),
  }
}

/** Gives two thirds of the seeds a mutating attacker, and the course of `comings-and-goings.ts`. */
export function withFocus(variation: Variation): Variation {
  const dice = new Dice(`focus/${variation.seed}`)
  if (dice.chance(1 / 3)) return variation
  return {
    ...variation,
    ...{ isFocused: true, attack: 'mutate', n: 6, isSynchronous: false, hasSubscriber: dice.chance(0.7) },
    ...{ isFair: dice.chance(0.3), timeBoundMs: 10_000, hopTimeoutMs: 400, batchSize: 100, stallShare: 0 },
    ...{ retentionSeconds: dice.pick([0, 0, 0, 3600]), snapshotEvery: 0, peers: 0, hasLastChecks: false },
    moves: { maxCommitDelayMs: 0, keylessReadShare: 0, hasDeceiver: false },
    checkpointWork: [undefined],
    // Small buffers and parts cost time, and matter mainly for crashes.
    overrides: [
      ...variation.overrides.filter(([table]) => table !== BUFFER_SIZES),
      [LIMITS, { partBytes: LIMITS.partBytes }],
      [CACHE_PAGES, { min: 256, max: 256 }],
      [THRESHOLDS, { batchesSearchedForCursor: 1 }],
    ],
  }
}

/** Changes to the tolerance 1/3, with which one of four signers may be Byzantine in any network. */
export function withOneThird(variation: Variation): Variation {
  const n = new Dice(`one third/${variation.seed}`).pick(ONE_THIRD_SIZES)
  return { ...variation, n, tolerance: '1/3', deltaMs: 0, isSynchronous: false }
}

/** Varies the trees, and may lower the size from which a cluster is large. */
export function withTrees(variation: Variation): Variation {
  const { isWide, treeBytes, thresholds } = treeVariationOf(variation.seed)
  const fanout = isWide ? LIMITS.signers : variation.fanout
  return { ...variation, fanout, treeBytes, overrides: [...variation.overrides, [THRESHOLDS, thresholds]] }
}

/** Gives half of the seeds such small shares that ordinary batches have to wait for them. */
export function withSmallShares(variation: Variation): Variation {
  const dice = new Dice(`shares/${variation.seed}`)
  if (dice.chance(0.5)) return variation
  const shares = { rootShare: dice.pick([4, 8, 32]), rootShareBytes: dice.pick([40_000, THRESHOLDS.rootShareBytes]) }
  return { ...variation, overrides: [...variation.overrides, [THRESHOLDS, shares]] }
}

export function drawsLostStore(seed: number): boolean {
  return new Dice(`lost store/${seed}`).chance(1 / 3)
}

/** Begins the faults with a lost store. An attacker stays only if the cluster tolerates both. */
export function withLostStore(variation: Variation): Variation {
  if (variation.tolerance === '1/3' && variation.n >= 7) return { ...variation, losesStore: true }
  const moves = { ...variation.moves, hasDeceiver: false }
  return { ...variation, moves, losesStore: true, attack: undefined, isSynchronous: false }
}

/** Lets operators abandon and undo steps. Of the attackers, only the mutating one can wait for that. */
export function withSecondThoughts(variation: Variation): Variation {
  const { seed, attack = 'mutate', spareSigners, isSynchronous } = variation
  const dice = new Dice(`operators/${seed}`)
  if (attack !== 'mutate' || dice.chance(0.5)) return variation
  // With the guard, one attacker stays far below the bound of every signer set.
  const deltaMs = isSynchronous || dice.chance(0.3) ? variation.deltaMs : 0
  return { ...variation, deltaMs, hasSecondThoughts: true, spareSigners: spareSigners + 1 }
}

/** Every second seed has a focus on clients. */
export function drawsClientFocus(seed: number): boolean {
  return seed % 2 === 1
}

/** Leaves the time to the real clients: the cluster is small, and its signers follow the protocol. */
export function withClientFocus(variation: Variation): Variation {
  const dice = new Dice(`client focus/${variation.seed}`)
  return {
    ...variation,
    ...{ hasRealClients: true, hasClientFocus: true, n: variation.tolerance === '1/3' ? dice.pick([4, 4, 5]) : 5 },
    ...{ attack: undefined, peers: 0, rounds: 1, deltaMs: 0, fanout: 8, hasSigningThread: false, batchSize: 100 },
    ...{ retentionSeconds: dice.pick([0, 4, 3600, 3600]), snapshotEvery: 0, checkpointWork: [undefined] },
    hopTimeoutMs: 400,
    overrides: [
      ...variation.overrides.filter(([table]) => table === platform || table === RECENT_CHANGES),
      [CACHE_PAGES, { min: 256, max: 256 }],
    ],
  }
}

/** Applies the overrides, and returns a function that undoes this. */
export function applyOverrides({ overrides }: Variation): () => void {
  const originals = overrides.map(([table]) => [table, { ...table }] as const)
  for (const [table, entries] of overrides) Object.assign(table, entries)
  return () => {
    for (const [table, original] of originals) Object.assign(table, original)
  }
}
