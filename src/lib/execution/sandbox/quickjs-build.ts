/**
 * The exact build of QuickJS that both engines use: its digest, and the minified names of its
 * imports and exports. The package's own JavaScript is not used, because it passes the host's clock,
 * time zone and environment to the engine.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { MusigError } from '../../base/errors.js'
import type { SandboxEngine } from '../../machines/sandbox-budgets.js'
import { correctFunction } from './build-corrections.js'
import { HEAP_START } from './memory-layout.js'
import { addMetering, type Meters } from './metering.js'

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

export type QuickJs = Record<keyof typeof EXPORTS, (...args: number[]) => number> & Meters

/** All that the engine can reach outside its memory. */
interface Imports {
  /** Throws if the heap may not reach this address. */
  growHeap(end: number): void
  now(): number
  clear(address: number, length: number): void
  /** Takes the address of a list of values, and returns that of a value. */
  callHost(count: number, values: number): number
}

const compiled: Partial<Record<SandboxEngine, object>> = {}

/** Returns the metered WebAssembly. Throws `BAD_INPUT` if another build is installed. */
export function meteredBuild(engine: SandboxEngine): Uint8Array {
  const path = createRequire(import.meta.url).resolve(FILE)
  const build = readFileSync(path)
  if (createHash('sha256').update(build).digest('hex') !== DIGEST)
    throw new MusigError('BAD_INPUT', `${path} is not the build of QuickJS that the sandbox needs; install musig again`)
  return addMetering(build, IMPORTED_FUNCTIONS.length, engine === 'quickjs1' ? undefined : correctFunction)
}

/** Reserves all memory at once, so that no later allocation depends on the host. */
export function instantiate(
  engine: SandboxEngine,
  heapBytes: number,
  imports: Imports,
): { quickJs: QuickJs; memory: Buffer } {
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
    s: (_context: number, _this: number, count: number, values: number) => imports.callHost(count, values),
  }
  compiled[engine] ??= new WebAssembly.Module(meteredBuild(engine))
  const { exports } = new WebAssembly.Instance(compiled[engine], { a: provided })
  const meters = Object.entries(exports).filter(([name]) => /^[gs]et_/.test(name))
  const named = Object.entries(EXPORTS).map(([name, minified]) => [name, exports[minified]])
  return { quickJs: Object.fromEntries([...meters, ...named]), memory: Buffer.from(memory.buffer) }
}

/** Ends a call for a cause that is the same at every node. The application cannot catch this. */
export function trap(message: string): never {
  throw new WebAssembly.RuntimeError(message)
}

export function isTrap(error: unknown): error is Error {
  return error instanceof WebAssembly.RuntimeError
}
