/**
 * Plants the bugs of `bugs.ts` whose name contains one of the words, and reports how many seeds a
 * sweep needs to find each. Exits with 1 if it misses one, or if a seed fails without any bug.
 *
 *   npm run sweep:bugs -- [WORD…] [--sweep general] [--seeds 200] [--minutes 15] [--first SEED]
 *
 * Each seed first runs with all remaining bugs together. A bug counts as found only if the seed
 * also fails with that bug alone, and passes without it.
 */

import { isDeepStrictEqual } from 'node:util'
import { SEED_VARIABLE } from '../../scripts/test-runner/seed.mjs'
import { rebaseView } from '../../src/lib/protocol/model/arrival-view.js'
import { validateCertificate } from '../../src/lib/protocol/model/certificate.js'
import { BUGS } from './bugs.js'
import { loadSweep, parseMeasurement } from './sweep-bundle.js'

const { words, sweep, first, seeds, minutes } = parseMeasurement()
const bugs = BUGS.filter(([name, , , , finder = 'general']) =>
  words.length === 0 ? finder === sweep : words.some((word) => name.includes(word)),
)
if (bugs.length === 0) throw new Error(`no bug in bugs.ts matches “${words.join('” or “') || sweep}”`)
const missed = new Set(bugs.map(([name]) => name))
let active: readonly string[] = []
/** How often each active bug has changed a value in this run. */
const effects = new Map<string, number>()

function planted(name: string, right: unknown, wrong: unknown): unknown {
  if (right === wrong || !active.includes(name) || isDeepStrictEqual(right, wrong)) return right
  effects.set(name, (effects.get(name) ?? 0) + 1)
  return wrong
}

Object.assign(globalThis, { planted, rebaseView, problemOf: validateCertificate })
const unplanted = new Set(bugs)
const bundle = await loadSweep(sweep, (path, source) =>
  bugs.reduce((text, bug) => {
    const [name, file, right, wrong] = bug
    if (file !== path || !text.includes(right)) return text
    unplanted.delete(bug)
    return text.replaceAll(right, () => `planted(${JSON.stringify(name)}, ${right}, ${wrong})`)
  }, source),
)
if (unplanted.size > 0)
  throw new Error(
    `cannot plant “${[...unplanted].map(([name]) => name).join('”, “')}”; correct its expression in bugs.ts`,
  )

async function failureWith(names: readonly string[], seed: number): Promise<string | undefined> {
  active = names
  effects.clear()
  return (await bundle.run(seed))?.violations[0]
}

function timeSoFar(): string {
  const { user, system } = process.cpuUsage()
  return `${Math.round((user + system) / 1e6)} s of processor time`
}

let seed = first
for (; seed < first + seeds && missed.size > 0 && process.uptime() < 60 * minutes; seed++) {
  const together = await failureWith([...missed], seed)
  if (together === undefined) continue
  // A bug that has many effects in every run is the least likely cause.
  const suspects = [...effects].sort(([, a], [, b]) => a - b)
  const real = await failureWith([], seed)
  if (real !== undefined) {
    console.log(`${SEED_VARIABLE}=${seed} fails without a planted bug: ${real}`)
    process.exitCode = 1
    continue
  }
  for (const [name] of suspects) {
    const failure = suspects.length === 1 ? together : await failureWith([name], seed)
    if (failure === undefined) continue
    console.log(
      `found by run ${seed - first + 1}, after ${timeSoFar()}: ${name} (${SEED_VARIABLE}=${seed}, ${failure})`,
    )
    missed.delete(name)
    break
  }
}
for (const name of missed)
  console.log(`missed by ${seed - first} runs from ${SEED_VARIABLE}=${first}, in ${timeSoFar()}: ${name}`)
if (missed.size > 0) process.exitCode = 1
