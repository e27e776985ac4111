/** Derives from a seed the trees of a run, and whether a small cluster acts like a large one. */
import { THRESHOLDS } from '../../src/lib/protocol/model/thresholds.js'
import { Dice } from './dice.js'

/** A simulated batch has a few hundred bytes, so these give one run trees of several widths. */
const TREE_BYTES = [700, 1000, 2000, 4000, 8000]

export interface TreeVariation {
  /** Whether a signer may have all others as its children. Otherwise the run keeps its own trees. */
  isWide: boolean
  treeBytes: number | undefined
  thresholds: { smallClusterSigners?: number }
}

export function treeVariationOf(seed: number): TreeVariation {
  const dice = new Dice(`trees/${seed}`)
  const shape = dice.pick(['own', 'own', 'flat', 'sized', 'sized'])
  return {
    isWide: shape !== 'own',
    treeBytes: shape === 'sized' ? dice.pick(TREE_BYTES) : undefined,
    thresholds: dice.chance(1 / 3) ? { smallClusterSigners: 2 } : {},
  }
}

export function treeTraitsOf({ isWide, treeBytes, thresholds }: TreeVariation, n: number): Record<string, boolean> {
  return {
    'flat trees': isWide && treeBytes === undefined,
    'trees that follow the size of a batch': treeBytes !== undefined,
    'the rules of large clusters': n > { ...THRESHOLDS, ...thresholds }.smallClusterSigners,
  }
}

/** Runs a function with the variation's thresholds in place of the real ones. */
export function withTreeThresholds<T>({ thresholds }: TreeVariation, run: () => T): T {
  const real = { ...THRESHOLDS }
  Object.assign(THRESHOLDS, thresholds)
  try {
    return run()
  } finally {
    Object.assign(THRESHOLDS, real)
  }
}
