/** Computes where the signers are drawn: on a circle, or in the tree of a batch. */

/** A position on the stage, in pixels. */
export type Point = readonly [x: number, y: number]

export interface Layout {
  readonly points: readonly Point[]
  /** The largest radius, up to a limit, at which the signers do not touch. */
  readonly radius: number
  /** The line on which the signers stand, unless they form a tree. */
  readonly ellipse?: { cx: number; cy: number; rx: number; ry: number }
}

/** The distance of the clients' centres from the top of the stage. */
export const CLIENT_Y = 25
/** The smallest radius, in pixels, at which a signer shows its number. */
export const MIN_RADIUS_FOR_NUMBER = 10

/** Arranges the signers in the tree that `parents` describes, or on a circle if that is empty. */
export function layOutSigners(
  count: number,
  parents: readonly (number | null)[],
  width: number,
  height: number,
): Layout {
  const largest = Math.max(20, Math.min(width, height) / 14)
  const [top, bottom] = [2 * CLIENT_Y + 1.6 * largest, height - largest - 12]
  const ry = Math.max(0, bottom - top) / 2
  const layoutOf = (points: Point[]) => ({ points, radius: Math.max(2.5, Math.min(largest, nearestOf(points) * 0.44)) })
  if (parents.length === 0) {
    const ellipse = { cx: width / 2, cy: top + ry, rx: Math.max(0, Math.min(1.6 * ry, width / 2 - 2 * largest)), ry }
    const points = Array.from({ length: count }, (_, i): Point => {
      const angle = (2 * Math.PI * i) / count
      return [ellipse.cx + ellipse.rx * Math.sin(angle), ellipse.cy - ry * Math.cos(angle)]
    })
    return { ...layoutOf(points), ellipse }
  }
  const onStage = (tree: Point[]) => layoutOf(tree.map(([x, y]) => [8 + x * (width - 16), top + 2 * ry * y]))
  const tree = treeLayout(parents)
  const plain = onStage(tree)
  if (plain.radius >= MIN_RADIUS_FOR_NUMBER) return plain
  const spread = onStage(staggered(tree, (2.4 * MIN_RADIUS_FOR_NUMBER) / (width - 16)))
  return spread.radius >= MIN_RADIUS_FOR_NUMBER ? spread : plain
}

function nearestOf(points: readonly Point[]): number {
  let nearest = Number.POSITIVE_INFINITY
  for (const [i, [ax, ay]] of points.entries())
    for (const [bx, by] of points.slice(i + 1)) nearest = Math.min(nearest, Math.hypot(ax - bx, ay - by))
  return nearest
}

/** Spreads each level of a tree over as many lines as keep the signers on one line `gap` apart. */
function staggered(tree: readonly Point[], gap: number): Point[] {
  const lines = new Map<Point, number>()
  let first = 0
  for (const y of [...new Set(tree.map(([, y]) => y))].sort((a, b) => a - b)) {
    const level = tree.filter((point) => point[1] === y).sort(([a], [b]) => a - b)
    const needed = Math.max(1, Math.ceil(gap / nearestOf(level)))
    for (const [i, point] of level.entries()) lines.set(point, first + (i % needed))
    // Levels are further apart than the lines of one level.
    first += needed + 0.5
  }
  const last = Math.max(1, ...lines.values())
  return tree.map((point) => [point[0], (lines.get(point) ?? 0) / last])
}

/**
 * Puts the root signer at the top and each signer above its children. Nodes outside the tree form a
 * row at the bottom. Both coordinates range from 0 to 1.
 */
function treeLayout(parents: readonly (number | null)[]): Point[] {
  const children = parents.map((): number[] => [])
  const tops: number[] = []
  parents.forEach((parent, signer) => {
    if (parent === null) tops.push(signer)
    else children[parent]?.push(signer)
  })
  const root = tops.reduce(
    (best, top) => ((children[top]?.length ?? 0) > (children[best]?.length ?? 0) ? top : best),
    tops[0] ?? 0,
  )
  const depths = new Array<number>(parents.length).fill(0)
  const columns = new Array<number>(parents.length).fill(0)
  let width = 0
  const place = (signer: number, depth: number): void => {
    depths[signer] = depth
    const below = children[signer] ?? []
    for (const child of below) place(child, depth + 1)
    const [first = 0, last = first] = [below[0], below.at(-1)].map((child) => columns[child ?? 0])
    columns[signer] = below.length === 0 ? width++ : (first + last) / 2
  }
  place(root, 0)
  const outside = tops.filter((top) => top !== root)
  const rows = Math.max(1, Math.max(...depths) + (outside.length > 0 ? 1 : 0))
  outside.forEach((signer, i) => {
    depths[signer] = rows
    columns[signer] = ((i + 0.5) * width) / outside.length - 0.5
  })
  return parents.map((_, signer) => [((columns[signer] ?? 0) + 0.5) / width, (depths[signer] ?? 0) / rows])
}
