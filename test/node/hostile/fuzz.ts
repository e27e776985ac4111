/**
 * Gives hostile inputs to every decoder and checks the guarantees: a typed error or a round trip to
 * the same bytes, with bounded work.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import * as assert from 'uvu/assert'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { countAsyncSteps } from '../../count-steps.js'
import { allDecoders, type Decoder, isNotJson } from './decoders.js'
import { Mutator } from './mutator.js'

/** The error codes that a caller may get for untrusted bytes or for one of its own files. */
const REFUSALS = ['BAD_ENCODING', 'BAD_INPUT', 'CHECK_FAILED', 'STORE_FAILED']

/**
 * The steps allowed for a large input: a fixed number, and some for each byte. Quadratic work
 * exceeds this many times over. Built-in functions count as one step, so only the time limit of the
 * test file ends superlinear work inside one.
 */
const FIXED_STEPS = 20_000_000
const STEPS_PER_BYTE = 100

interface Tally {
  inputs: number
  taken: number
  refused: number
}

/** The results of a fuzz run. */
export interface Findings {
  tallies: Map<string, Tally>
  inputs: number
  tookMs: number
  /** The most expensive of the large inputs. */
  dearest: { name: string; bytes: number; steps: number }
}

/** Bytes in use after a collection. */
export function heapBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  collect()
  collect()
  return process.memoryUsage().heapUsed
}

/**
 * Runs `inputs` inputs, and `giants` large inputs of `giantBytes`. Calls `watch` periodically.
 * Fails on the first input that violates a guarantee.
 */
export async function fuzz(
  seed: string,
  inputs: number,
  giants: number,
  giantBytes: number,
  watch: (done: number) => void = () => {},
): Promise<Findings> {
  const { decoders, remove } = await allDecoders()
  const random = new SeededRandom(`hostile/${seed}`)
  const all = decoders.map((decoder) => ({ decoder, mutator: new Mutator(decoder.form, decoder.seeds, random) }))
  const tallies = new Map<string, Tally>()
  const dearest = { name: '', bytes: 0, steps: 0 }
  const started = performance.now()
  const before = Error.stackTraceLimit
  try {
    for (const { decoder } of all) for (const good of decoder.seeds) await isTaken(decoder, good)
    Error.stackTraceLimit = 0
    const weights = all.reduce((sum, { decoder }) => sum + decoder.weight, 0)
    for (const { decoder, mutator } of all) {
      const tally = { inputs: Math.ceil((inputs * decoder.weight) / weights), taken: 0, refused: 0 }
      tallies.set(decoder.name, tally)
      for (let i = 0; i < tally.inputs; i++) {
        if (await isTaken(decoder, mutator.next())) tally.taken++
        else tally.refused++
        if (i % 10_000 === 9999) watch(i)
      }
    }
    // The large inputs come last, because counting steps discards the optimized code.
    for (const { decoder, mutator } of all) {
      for (let i = 0; i < Math.ceil(giants / all.length); i++) {
        const giant = mutator.giant(giantBytes)
        const steps = await countAsyncSteps(() => isTaken(decoder, giant))
        if (steps > dearest.steps) Object.assign(dearest, { name: decoder.name, bytes: giant.length, steps })
        assert.ok(
          steps < FIXED_STEPS + STEPS_PER_BYTE * giant.length,
          `${decoder.name}: ${giant.length} bytes take ${steps} steps (seed ${seed}): ${shown(giant)}`,
        )
      }
    }
  } finally {
    Error.stackTraceLimit = before
    remove()
  }
  const count = [...tallies.values()].reduce((sum, tally) => sum + tally.inputs, 0)
  return { tallies, inputs: count, tookMs: performance.now() - started, dearest }
}

/** Returns whether an input is accepted. Fails if it is neither accepted nor rejected correctly. */
async function isTaken(decoder: Decoder, input: Uint8Array): Promise<boolean> {
  let again: Uint8Array | undefined
  try {
    again = await decoder.read(input)
  } catch (error) {
    if (isNotJson(error)) return false
    if (!(error instanceof MusigError && REFUSALS.includes(error.code)))
      throw new Error(
        `${decoder.name}: ${error instanceof Error ? (error.stack ?? error.message) : error}\nfor ${shown(input)}`,
      )
    assert.ok(
      error.message.length < 1000 && !/\n/.test(error.message),
      `${decoder.name}: a long refusal, ${error.message.slice(0, 300)}`,
    )
    return false
  }
  if (again) assert.ok(isSame(decoder, input, again), `${decoder.name}: ${shown(input)} came back as ${shown(again)}`)
  return true
}

function isSame({ form }: Decoder, input: Uint8Array, again: Uint8Array): boolean {
  if (Buffer.compare(input, again) === 0) return true
  if (form !== 'json') return false
  const [one, other] = [input, again].map((bytes) =>
    canonicalJson(JSON.parse(Buffer.from(bytes).toString('utf8')) as Json),
  )
  return one === other
}

function shown(bytes: Uint8Array): string {
  const cut = bytes.length > 2000 ? `… (${bytes.length} bytes)` : ''
  return `${Buffer.from(bytes.subarray(0, 2000)).toString('hex')}${cut}`
}
