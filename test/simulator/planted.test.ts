// time limit: 180 s
// runs in CI
// slow cases run in CI
/**
 * Planted bugs: with one rule disabled, the simulator finds a violation at the seeds listed here.
 * The long run also shows that the same seeds are safe with the rule enabled. The seeds were found
 * by running a sweep from seed 1.
 */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ALL_RULES } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import type { DurableRecord } from '../../src/lib/protocol/model/write-ahead-log-records.js'
import type { RunOptions } from '../../src/lib/simulator/simulate.js'
import type { SimulatedSigner } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { longTest } from '../long-run.js'
import { PLANTED, planted, SHOWN_ELSEWHERE } from './planted-rules.js'

for (const one of PLANTED) {
  const shortened = one.limitMs === undefined ? one : { ...one, change: { ...one.change, limitMs: one.limitMs } }
  test(`without “${one.rule}” seed ${one.seed} breaks ${one.breaks}`, () => {
    assert.ok(planted(shortened, { rules: { [one.rule]: false } }).some(({ id }) => id === one.breaks))
  })
  longTest(`with “${one.rule}” the same seed is safe`, () => {
    for (const run of new Set([one, shortened])) assert.equal(planted(run, {}), [])
  })
}

test('a rollback does not hide the fork of a signer that was never faulty', () => {
  const one = PLANTED.find(({ rule }) => rule === 'noHigherNotice')
  assert.ok(one)
  const violations = planted(one, { rules: { noHigherNotice: false, replacementsTaken: true } })
  assert.ok(violations.some(({ id, text }) => id === 'A1' && text.includes('never faulty')))
  assert.equal(planted(one, { rules: { replacementsTaken: true } }), [])
})

/**
 * A signer that sends the messages of a step before it writes the step's records, if one record is
 * of this kind.
 */
function writesLate(signer: SimulatedSigner, kind: DurableRecord['type']): SimulatedSigner {
  return {
    get wakeAt() {
      return signer.wakeAt
    },
    restore: (records) => signer.restore(records),
    step(event) {
      const effects = signer.step(event)
      if (!effects.some((effect) => effect.type === 'persist' && effect.record.type === kind)) return effects
      return [...effects.filter(({ type }) => type !== 'persist'), ...effects.filter(({ type }) => type === 'persist')]
    },
  }
}

for (const kind of ['batch', 'vote', 'accept', 'promise', 'order'] as const)
  test(`sending before the ${kind} record is stored breaks D2 within 5 seeds`, () => {
    const wrap: RunOptions['wrap'] = (signer) => writesLate(signer, kind)
    let caught = 0
    for (let seed = 1; seed <= 5 && caught === 0; seed++) {
      const violations = planted({ base: { n: 5, txs: 6 }, seed }, { wrap })
      if (violations.some(({ id, text }) => id === 'D2' && text.includes(`its ${kind}`))) caught = seed
    }
    assert.ok(caught > 0)
  })

test('sending a signer’s own certificates as if it only forwarded them breaks D2 at seed 11, where one contains its accept', () => {
  const wrap: RunOptions['wrap'] = (signer) => ({
    get wakeAt() {
      return signer.wakeAt
    },
    restore: (records) => signer.restore(records),
    step: (event) =>
      signer
        .step(event)
        .map((effect) =>
          effect.type === 'send' && effect.message.type === 'certificate' ? { ...effect, isPassedOn: true } : effect,
        ),
  })
  const one = { base: { n: 5, txs: 6, deltaMs: 50 }, change: { disk: 'exp:40' }, seed: 11 }
  assert.ok(planted(one, { wrap }).some(({ id, text }) => id === 'D2' && text.includes('its accept')))
  assert.equal(planted(one, {}), [])
})

const BOUNDS: [
  what: string,
  change: (q: { n: number; quorum: number; inclusion: number }) => { quorum?: number; inclusion?: number },
][] = [
  ['an inclusion of 0', () => ({ inclusion: 0 })],
  ['an inclusion too large', ({ quorum }) => ({ inclusion: quorum - 1 })],
  ['thresholds over what arrived instead of n', ({ n }) => ({ quorum: Math.floor(n / 2) + 1 })],
]

for (const [what, change] of BOUNDS)
  test(`${what}: caught within 60 seeds`, () => {
    const make: RunOptions['make'] = (options) =>
      new Signer({ ...options, manifest: { ...options.manifest, ...change(options.manifest) } })
    let caught = 0
    for (let seed = 1; seed <= 60 && caught === 0; seed++)
      if (planted({ base: { txs: 6 }, seed }, { make }).length > 0) caught = seed
    console.log(`${what}: caught at seed ${caught}`)
    assert.ok(caught > 0)
  })

test('every rule is covered', () => {
  const shown = new Set<string>([...PLANTED.map(({ rule }) => rule), ...SHOWN_ELSEWHERE.keys()])
  assert.equal(
    Object.keys(ALL_RULES).filter((rule) => !shown.has(rule)),
    [],
  )
  for (const [rule, file] of SHOWN_ELSEWHERE)
    assert.ok(readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8').includes(rule), `${rule} in ${file}`)
})

test.run()
