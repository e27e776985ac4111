/**
 * Draws a flame graph of one signer, which runs under Node's profiler in a temporary cluster under
 * load. The graph shows this project's functions individually, and groups other code by package,
 * Node or native code.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type HierarchyRectangularNode, hierarchy, partition } from 'd3-hierarchy'
import { CONNECTIONS, openBenchTarget } from '../../../src/lib/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/bench/benchmark-workload.js'
import { LoadGenerator } from '../../../src/lib/bench/load-generator.js'
import { withTemporaryCluster } from '../../../src/lib/bench/temporary-cluster.js'
import { runSteps } from '../../../src/lib/cli/progress-display.js'
import { Client } from '../../../src/lib/client/client.js'
import { ClusterFolder } from '../../../src/lib/cluster/cluster-folder.js'
import { killNodes } from '../../../src/lib/cluster/local/kill-pause-restart.js'
import { box, type Ink, svgDocument, text, textWidth } from '../../../src/lib/inspect/drawing/svg-primitives.js'

export interface FlameSettings {
  n: number
  clients: number
  group: number
  seconds: number
  warmUp: number
}

/** The output of Node's profiler. Times are in microseconds. */
export interface CpuProfile {
  nodes: { id: number; callFrame: { functionName: string; url: string; lineNumber: number }; children?: number[] }[]
  samples: number[]
  timeDeltas: number[]
}

/** A call-tree node: a function, its self time and its callees. */
export interface Frame {
  name: string
  /**
   * Where the function's code comes from: a folder of `src/lib`, a package, `Node`, `native code`
   * or `garbage collection`.
   */
  part: string
  selfUs: number
  children: Frame[]
}

const BUNDLE = fileURLToPath(new URL('../../../dist/signer.js', import.meta.url))

/** The colour for each origin of code. Code of any other origin is grey. */
const TONES: Record<string, Ink> = {
  core: 'line0',
  base: 'line5',
  bls: 'line2',
  machine: 'line4',
  node: 'line1',
  'native code': 'line3',
  'garbage collection': 'line6',
}
const [WIDTH, ROW, TOP] = [1200, 18, 84]
/** The width of the narrowest frame that is drawn. */
const MIN_WIDTH = 1.5

/** Profiles one signer of a temporary cluster for `seconds`. Rejects if `signal` aborts. */
export function profile(
  { n, seconds, warmUp, ...load }: FlameSettings,
  signal: AbortSignal,
  log: (line: string) => void,
): Promise<Frame> {
  const surroundings = {
    signal,
    show: (steps: Parameters<typeof runSteps>[0]) => runSteps(steps, { silent: false }),
    warn: log,
  }
  return withTemporaryCluster({ n, machine: 'append', pack: 1 }, surroundings, async (home, cluster) => {
    const folder = mkdtempSync(join(tmpdir(), 'musig-flame-'))
    const { manifest, addresses, token } = openBenchTarget(home, cluster)
    const client = new Client({ addresses: [...addresses], token, connections: CONNECTIONS })
    try {
      await killNodes(home, cluster, [0])
      const flags = ['--cpu-prof', `--cpu-prof-dir=${folder}`, '--cpu-prof-interval=500']
      const file = join(new ClusterFolder(home, cluster).processesFolder, '0.json')
      const signer = spawn(process.execPath, [...flags, BUNDLE, '--pack', file], { stdio: 'ignore' })
      const ended = new Promise((resolve) => signer.once('exit', resolve))
      const settings = { ...BENCH_DEFAULTS, ...load, seconds, warmUp, entries: n, seed: 'flame' }
      log(`${warmUp} s to warm up, ${seconds} s to profile`)
      await new LoadGenerator(client, new BenchWorkload(manifest, settings), settings).run(
        1000 * (warmUp + seconds),
        signal,
      )
      signer.kill('SIGTERM')
      await ended
      signal.throwIfAborted()
      const [name] = readdirSync(folder)
      if (name === undefined) throw new Error('the signer did not write a CPU profile')
      return framesOf(
        JSON.parse(readFileSync(join(folder, name), 'utf8')) as CpuProfile,
        readFileSync(BUNDLE, 'utf8'),
        1e6 * seconds,
      )
    } finally {
      client.close()
      rmSync(folder, { recursive: true, force: true })
    }
  })
}

/**
 * Builds the call tree of the last `lastUs` microseconds, without idle time. `bundle` is the
 * bundled source, in which a comment before each module gives the module's path.
 */
export function framesOf({ nodes, samples, timeDeltas }: CpuProfile, bundle: string, lastUs: number): Frame {
  const moduleOf = modulesOf(bundle)
  const selfUs = new Map<number, number>()
  let left = lastUs
  for (let i = samples.length - 1; i >= 0 && left > 0; i--) {
    const [id, us] = [samples[i] ?? 0, timeDeltas[i] ?? 0]
    selfUs.set(id, (selfUs.get(id) ?? 0) + us)
    left -= us
  }
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const root: Frame = { name: 'signer', part: '', selfUs: 0, children: [] }
  const walk = (id: number, into: Frame): void => {
    const node = byId.get(id)
    if (!node || node.callFrame.functionName === '(idle)') return
    const { name, part, isOwn } = shownAs(node.callFrame, moduleOf)
    const known = into.children.find((child) => child.name === name && child.part === part)
    const frame = known ?? { name, part, selfUs: 0, children: [] }
    frame.selfUs += selfUs.get(id) ?? 0
    if (!known && (isOwn || frame.selfUs > 0)) into.children.push(frame)
    // Functions called by other code count as called by this project's code, because the path
    // through Node and packages is of no interest.
    for (const child of node.children ?? []) walk(child, isOwn ? frame : into)
  }
  for (const id of nodes[0]?.children ?? []) walk(id, root)
  return root
}

/** Returns a function that maps a zero-based line of the bundle to its module's path. */
function modulesOf(bundle: string): (line: number) => string {
  const starts = bundle
    .split('\n')
    .flatMap((line, at) => (/^\/\/ (src|node_modules)\//.test(line) ? [{ at, path: line.slice(3) }] : []))
  return (line) => starts.findLast(({ at }) => at <= line)?.path ?? ''
}

function shownAs(
  { functionName, url, lineNumber }: CpuProfile['nodes'][number]['callFrame'],
  moduleOf: (line: number) => string,
): Pick<Frame, 'name' | 'part'> & { isOwn: boolean } {
  const whole = (part: string) => ({ name: part, part, isOwn: false })
  if (functionName === '(garbage collector)') return whole('garbage collection')
  if (url === '') return whole('native code')
  const path = url.endsWith('signer.js') ? moduleOf(lineNumber) : url
  const [, folder, file] = /^src\/lib\/(\w+)\/(.*)\.ts$/.exec(path) ?? []
  if (folder && file)
    return { name: `${file}: ${functionName.replace(/\d+$/, '') || 'function'}`, part: folder, isOwn: true }
  const [, name] = /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path) ?? []
  return whole(name ?? 'Node')
}

/** Renders the flame graph as a self-contained SVG, with callers above their callees. */
export function flameSvg(root: Frame, title: string): string {
  const tree = partition<Frame>().size([WIDTH, 1])(hierarchy(root).sum(({ selfUs }) => selfUs))
  const shown = tree.descendants().filter((node) => node.depth > 0 && node.x1 - node.x0 >= MIN_WIDTH)
  const depth = Math.max(0, ...shown.map((node) => node.depth))
  const total = tree.value ?? 1
  return svgDocument({
    title,
    description: `Where a signer's time goes; the widest: ${shown
      .slice(0, 5)
      .map((node) => `${node.data.name} ${percent(node, total)}`)
      .join(', ')}`,
    width: WIDTH + 40,
    height: TOP + ROW * depth + 24,
    body: [
      text(20, 30, title, { size: 16, strong: true }),
      ...legend(),
      ...shown.flatMap((node) => frame(node, total)),
    ],
  })
}

function frame(node: HierarchyRectangularNode<Frame>, total: number): string[] {
  const { x0, x1, depth, data } = node
  const [x, y, width] = [20 + x0, TOP + ROW * (depth - 1), x1 - x0]
  const room = Math.floor((width - 6) / textWidth('m', 11))
  const label = data.name.length <= room ? data.name : room > 3 ? `${data.name.slice(0, room - 1)}…` : ''
  return [
    box(x, y, width - 0.5, ROW - 1, {
      fill: TONES[data.part] ?? 'rule',
      tip: `${data.name}: ${percent(node, total)} (${data.part})`,
    }),
    text(x + 3, y + 13, label, { size: 11, tone: TONES[data.part] ? 'paper' : 'ink' }),
  ]
}

function legend(): string[] {
  let x = 20
  return [...Object.entries(TONES), ['Node and packages', 'rule'] as const].flatMap(([part, tone]) => {
    const at = x
    x += 24 + textWidth(part, 11) + 16
    return [box(at, 50, 16, 12, { fill: tone }), text(at + 22, 60, part, { size: 11 })]
  })
}

function percent({ value = 0 }: { value?: number | undefined }, total: number): string {
  return `${((100 * value) / total).toFixed(1)} %`
}
