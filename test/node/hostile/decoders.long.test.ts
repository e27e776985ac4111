// time limit: 1200 s
/**
 * Gives 250,000 hostile inputs to the decoders and compares memory use before and after.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../../fresh-seed.js'
import { fuzz, heapBytes } from './fuzz.js'

const seed = String(freshSeed())
const INPUTS = 250_000
/** The allowed heap growth. It covers code and fixed-size caches, but no leak per input. */
const GROWTH_BYTES = 24 * 2 ** 20

test('250,000 hostile inputs, some of 1 MiB, cause a typed error or round-trip with bounded work, without heap growth', async () => {
  await fuzz(`${seed}/warm`, 20_000, 40, 2 ** 18)
  const start = heapBytes()
  const rssStart = process.memoryUsage().rss
  const { inputs, tookMs, dearest } = await fuzz(seed, INPUTS, 80, 2 ** 20)
  const end = heapBytes()
  const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(1)
  console.log(
    `decoders: seed ${seed}, ${inputs} inputs in ${Math.round(tookMs / 1000)} s; dearest large input ${JSON.stringify(dearest)}`,
  )
  console.log(`heap ${mib(start)} → ${mib(end)} MiB; rss ${mib(rssStart)} → ${mib(process.memoryUsage().rss)} MiB`)
  assert.ok(end - start < GROWTH_BYTES, `the heap grew from ${mib(start)} to ${mib(end)} MiB (seed ${seed})`)
})

test.run()
