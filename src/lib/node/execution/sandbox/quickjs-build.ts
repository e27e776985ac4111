/**
 * The exact build of QuickJS that all engines use: its digest, and the minified names of its
 * imports and exports. The package's own JavaScript is not used, because it passes the host's clock,
 * time zone and environment to the engine.
 */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { MusigError } from '../../../base/errors.js'
import type { SandboxEngine } from '../../../protocol/machines/sandbox-budgets.js'
import { packageFolder } from '../../../system/package-folder.js'
import { correctFunction, QUICKJS2_CORRECTIONS } from './build-corrections.js'
import { HEAP_START } from './memory-layout.js'
import { addMetering, type BuildChanges, type Meters } from './metering.js'
import { ADDED_FUNCTIONS, QUICKJS3_CORRECTIONS } from './quickjs3-corrections.js'

/** Node's type declarations lack WebAssembly. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer }
  Instance: new (module: object, imports: object) => { exports: Record<string, unknown> }
  RuntimeError: new (message: string) => Error
}

const FILE = '@jitl/quickjs-wasmfile-release-sync/wasm'
const DIGEST = '105c3bed22d457e43e3d1c3c1c6959fda62a8fe06f0fc8a985303c3a2be72232'
const IMPORTED_FUNCTIONS = [...'bcdefghijklmnopqrst']
const WASM_PAGE_BYTES = 65_536
const MIN_WASM_PAGES = 256

/** Except for the first two, these are the functions `QTS_…` of quickjs-emscripten. */
const EXPORTS = {
  initialize: 'u',
  malloc: 'v',
  throw: 'w',
  setMaxStackSize: 'D',
  newRuntime: 'K',
  newContext: 'N',
  newArrayBuffer: 'X',
  newFloat64: 'Y',
  executePendingJobs: 'ga',
  call: 'ma',
  resolveException: 'na',
  eval: 'pa',
  promiseResult: 'xa',
  newFunction: 'Da',
}

/** Only `quickjs3` has the added functions. */
export type QuickJs = Record<keyof typeof EXPORTS | keyof typeof ADDED_FUNCTIONS, (...args: number[]) => number> &
  Meters

/** All that the engine can reach outside its memory. */
interface Imports {
  /** Throws if the heap may not reach this address. */
  growHeap(end: number): void
  now(): number
  clear(address: number, length: number): void
  /** Takes the address of a list of values, and returns that of a value. */
  callHost(count: number, values: number): number
  /** Orders a list of items in place. `state` is for `compareItems`. */
  sort(count: number, items: number, state: number): void
}

/** The corrected and metered WebAssembly, named after the first engine that used it. */
export type Build = Exclude<SandboxEngine, 'quickjs4'>

export function buildOf(engine: SandboxEngine): Build {
  return engine === 'quickjs4' ? 'quickjs3' : engine
}

const CHANGES: Record<Build, BuildChanges> = {
  quickjs1: {},
  quickjs2: { correct: correctFunction.bind(null, QUICKJS2_CORRECTIONS) },
  quickjs3: {
    correct: correctFunction.bind(null, [...QUICKJS2_CORRECTIONS, ...QUICKJS3_CORRECTIONS]),
    added: ADDED_FUNCTIONS,
    hasWideSteps: true,
  },
}

/** The SHA-256 of each metered build that the package stores, so that no worker has to meter it. */
export const STORED_BUILDS: Partial<Record<Build, string>> = {
  quickjs2: '55143471d8399d3d27229c26ab6f88e3d5b55d570aeca9329b1bc67a98374bef',
  quickjs3: 'b06d2d8d28d499a6151e045fca57bebfadaae602c52921e5c85ad19f8e45cbb4',
}

const compiled: Partial<Record<Build, object>> = {}

/** Returns the metered WebAssembly. Throws `BAD_INPUT` if another build is installed. */
export function meteredBuild(build: Build): Uint8Array {
  const path = createRequire(import.meta.url).resolve(FILE)
  const original = readFileSync(path)
  if (digestOf(original) !== DIGEST)
    throw new MusigError('BAD_INPUT', `${path} is not the build of QuickJS that the sandbox needs; install musig again`)
  return addMetering(original, IMPORTED_FUNCTIONS.length, CHANGES[build])
}

/** Ignores a damaged or stale file, which could give other results than the other nodes get. */
export function storedBuild(build: Build, folder = join(packageFolder, 'dist')): Uint8Array | undefined {
  const path = join(folder, `${build}.wasm`)
  const stored = existsSync(path) ? readFileSync(path) : undefined
  return stored && digestOf(stored) === STORED_BUILDS[build] ? stored : undefined
}

function digestOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

/** Reserves all memory at once, so that no later allocation depends on the host. */
export function instantiate(build: Build, heapBytes: number, imports: Imports): { quickJs: QuickJs; memory: Buffer } {
  const pages = Math.max(MIN_WASM_PAGES, Math.ceil((HEAP_START + heapBytes) / WASM_PAGE_BYTES))
  const memory = new WebAssembly.Memory({ initial: pages, maximum: pages })
  const provided = {
    ...Object.fromEntries(IMPORTED_FUNCTIONS.map((name) => [name, () => trap('the engine aborted')])),
    a: memory,
    // `environ_get` and `environ_sizes_get`: the environment is empty.
    e: () => 0,
    f(count: number, size: number) {
      for (const address of [count, size]) imports.clear(address, 4)
      return 0
    },
    k(end: number) {
      imports.growHeap(end >>> 0)
      return 1
    },
    // `localtime` and `tzset`: QuickJS reads only the offset from UTC, which is zero.
    m: (_time: bigint, fields: number) => imports.clear(fields, 40),
    n: () => {},
    p: imports.now,
    s: (context: number, receiver: number, count: number, values: number) =>
      context === 0 && build === 'quickjs3' ? imports.sort(count, values, receiver) : imports.callHost(count, values),
  }
  compiled[build] ??= new WebAssembly.Module(storedBuild(build) ?? meteredBuild(build))
  const { exports } = new WebAssembly.Instance(compiled[build], { a: provided })
  const added = Object.entries(exports).filter(([name]) => /^[gs]et_/.test(name) || name in ADDED_FUNCTIONS)
  const named = Object.entries(EXPORTS).map(([name, minified]) => [name, exports[minified]])
  return { quickJs: Object.fromEntries([...added, ...named]), memory: Buffer.from(memory.buffer) }
}

/** Ends a call for a cause that is the same at every node. The application cannot catch this. */
export function trap(message: string): never {
  throw new WebAssembly.RuntimeError(message)
}

export function isTrap(error: unknown): error is Error {
  return error instanceof WebAssembly.RuntimeError
}
