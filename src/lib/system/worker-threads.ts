/** Starts this package's worker threads and processes, each of which runs one module. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { Worker, type WorkerOptions } from 'node:worker_threads'
import { isFromSources, packageFolder } from './package-folder.js'

/** The worker modules, with the source folder of each. */
const THREADS = {
  'machine-worker': 'node/execution/threads',
  'module-process': 'node/execution/threads',
  'signing-worker': 'node/keys',
  'simulation-worker': 'tools/bench',
}

/** Returns the command that runs a module as a process, with the heap limit of this one. */
export function commandOf(module: keyof typeof THREADS): string[] {
  const node = [process.execPath, ...process.execArgv.filter((flag) => flag.startsWith('--max-old-space-size='))]
  if (!isFromSources) return [...node, join(packageFolder, `dist/${module}.js`)]
  const loader = pathToFileURL(createRequire(join(packageFolder, 'package.json')).resolve('tsx')).href
  return [...node, '--import', loader, join(packageFolder, `src/lib/${THREADS[module]}/${module}.ts`)]
}

/** Starts a worker thread from the build or, when running from sources, through the tsx loader. */
export function startThread(module: keyof typeof THREADS, options: WorkerOptions): Worker {
  // The flag of the main thread would otherwise override the option.
  if (options.resourceLimits?.maxYoungGenerationSizeMb) setFlagsFromString('--max-semi-space-size=0')
  if (!isFromSources) return new Worker(join(packageFolder, `dist/${module}.js`), options)
  const [translator, source] = [
    import.meta.resolve('tsx/esm/api'),
    pathToFileURL(join(packageFolder, `src/lib/${THREADS[module]}/${module}.ts`)).href,
  ].map((url) => JSON.stringify(url))
  return new Worker(`import(${translator}).then(({ tsImport }) => tsImport(${source}, ${source}))`, {
    ...options,
    eval: true,
  })
}
