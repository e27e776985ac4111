/** Builds a copy of the sweeps and of the code that they run, for the scripts that measure them. */
import { readFile, rm } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { build } from 'esbuild'
import { root } from '../../scripts/build/ready.mjs'
import { chosenSeed } from '../../scripts/test-runner/seed.mjs'
import type { runSweep, SweepSummary } from './sweep-runner.js'
import type { SWEEPS } from './sweeps.js'

export interface SweepBundle {
  url: string
  code: string
  sourceMap: string
  /** Runs one seed, and returns its failure if it has one. */
  run(seed: number): Promise<SweepSummary['failures'][number] | undefined>
}

/** `rewrite` receives each source file of `src/lib`, with its path in that folder. */
export async function loadSweep(
  name: string,
  rewrite = (_path: string, source: string) => source,
): Promise<SweepBundle> {
  const folder = join(root, `node_modules/.cache/sweep-${process.pid}`)
  const outfile = join(folder, 'sweep.mjs')
  await build({
    stdin: {
      contents: "export * from './sweeps.js'; export * from './sweep-runner.js'",
      resolveDir: join(root, 'test/simulation'),
    },
    outfile,
    bundle: true,
    treeShaking: false,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    sourcemap: 'external',
    sourcesContent: false,
    plugins: [
      {
        name: 'rewrite',
        setup: ({ onLoad }) =>
          onLoad({ filter: /src.lib.*\.ts$/ }, async ({ path }) => ({
            contents: rewrite(relative(join(root, 'src/lib'), path), await readFile(path, 'utf8')),
            loader: 'ts',
          })),
      },
    ],
  })
  try {
    const url = pathToFileURL(outfile).href
    const loaded: { SWEEPS: typeof SWEEPS; runSweep: typeof runSweep } = await import(url)
    const sweep = Object.hasOwn(loaded.SWEEPS, name) && loaded.SWEEPS[name]
    if (!sweep) throw new Error(`“${name}” is not a sweep; choose one of ${Object.keys(loaded.SWEEPS).join(', ')}`)
    const [code, sourceMap] = [await readFile(outfile, 'utf8'), await readFile(`${outfile}.map`, 'utf8')]
    return {
      url,
      code,
      sourceMap,
      run: async (first) => (await loaded.runSweep(sweep, { first, seeds: 1, priority: 'epoch' })).failures[0],
    }
  } finally {
    await rm(folder, { recursive: true })
  }
}

export function parseMeasurement(): { words: string[]; sweep: string; first: number; seeds: number; minutes: number } {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      sweep: { type: 'string', default: 'general' },
      first: { type: 'string', default: String(chosenSeed()) },
      seeds: { type: 'string', default: '200' },
      minutes: { type: 'string', default: 'Infinity' },
    },
  })
  if (!/^\d{1,15}$/.test(values.first) || !/^[1-9]\d{0,8}$/.test(values.seeds))
    throw new Error(`--first ${values.first} and --seeds ${values.seeds} must be whole numbers, with at least one seed`)
  const minutes = Number(values.minutes)
  if (!(minutes > 0)) throw new Error(`--minutes ${values.minutes} must be a positive number`)
  return { words: positionals, sweep: values.sweep, first: Number(values.first), seeds: Number(values.seeds), minutes }
}
