// runs in CI
/**
 * Whole runs are repeatable byte for byte, are safe and live under the faults tested here, and are
 * never “ok” if they are inconclusive.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { noble, nobleEd25519 } from '../../src/lib/base/bls/noble-backend.js'
import type { Event } from '../../src/lib/protocol/core/events-and-effects.js'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import type { DurableRecord } from '../../src/lib/protocol/model/write-ahead-log-records.js'
import { headerLine, scenarioOf, traceText } from '../../src/lib/simulator/format-event-trace.js'
import { DEFAULT_SCENARIO, type Scenario, USER_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { flagDefinition, replayCommand, SETTINGS, scenarioFrom } from '../../src/lib/simulator/scenario-flags.js'
import { SweepAggregator } from '../../src/lib/simulator/seed-sweep.js'
import { historyOf, startRun } from '../../src/lib/simulator/set-up-simulation.js'
import { type RunOptions, type RunResult, simulate } from '../../src/lib/simulator/simulate.js'
import type { SimulatedSigner } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { isLongRun, longTest } from '../long-run.js'
import { refusesSettings } from './refused.js'

const hard: Partial<Scenario> = {
  contention: 1,
  hotKeys: 2,
  crashes: 1,
  restarts: 2,
  loss: 0.05,
  cuts: 1,
  slow: 1,
  delay: 'exp:10',
}

function traced(scenario: Scenario, options: RunOptions = {}): { text: string; result: ReturnType<typeof simulate> } {
  const lines: string[] = []
  const result = simulate(scenario, { ...options, trace: (line) => lines.push(traceText(line)) })
  return { text: lines.join('\n'), result }
}

test('the same seed gives the same trace, another seed another one', () => {
  const [first, second, other] = [3, 3, 4].map((seed) => traced({ ...DEFAULT_SCENARIO, ...hard, seed }))
  assert.ok(first && second && other)
  assert.ok(first.text.length > 50_000)
  assert.ok(first.text === second.text, 'one seed gave two traces')
  assert.equal(first.result, second.result)
  assert.ok(first.text !== other.text)
})

test('the result of a sweep does not depend on the order in which its runs end, even with more failures than it keeps', () => {
  const run = simulate({ ...DEFAULT_SCENARIO, txs: 1 })
  const failed = Array.from({ length: 150 }, (_, seed) => ({ ...run, seed, verdict: 'stuck' as const }))
  const sumOf = (results: readonly RunResult[]) => {
    const sum = new SweepAggregator(7, 0)
    for (const result of results) sum.add(result)
    return sum.result
  }
  assert.equal(sumOf(failed.toReversed()), sumOf(failed))
  assert.is(sumOf(failed).failures.length, 100)
  const blank = [8, 5, 6].map((seed) => ({
    ...run,
    seed,
    verdict: 'unknown' as const,
    unknown: ['nothing was lost'],
    command: `again ${seed}`,
  }))
  assert.equal(sumOf([...failed, ...blank]).unknown, { seed: 5, reasons: ['nothing was lost'], command: 'again 5' })
})

test('objects and bytes on the wire give the same run: nothing depends on who holds an object', () => {
  for (const seed of isLongRun ? [5, 6] : [5]) {
    const [objects, bytes] = [false, true].map(
      (wire) => traced({ ...DEFAULT_SCENARIO, ...hard, seed, bytes: wire }).text,
    )
    assert.ok(objects === bytes, `seed ${seed}`)
  }
})

test('a fault-free run commits everything by the fast path', () => {
  const { verdict, batches, fastShare, perSigner, live, safe } = simulate({ ...DEFAULT_SCENARIO, contention: 0 })
  assert.is(verdict, 'ok')
  assert.ok(safe && live)
  assert.is(batches.executed, 5)
  assert.is(fastShare, 1)
  assert.is(perSigner.signatures, 5)
})

test('a batch without conflicts takes 2·depth hops to return to its root in a tree or star, and two in a mesh', () => {
  const alone: Scenario = { ...DEFAULT_SCENARIO, n: 31, txs: 1, contention: 0, delay: '5', disk: '0' }
  assert.equal(
    (['tree', 'star', 'mesh'] as const).map((topology) => simulate({ ...alone, topology }).latency),
    [8, 2, 2].map((hops) => ({ hops, ms: hops * 5, p95Ms: hops * 5, maxMs: hops * 5 })),
  )
})

test('the checkers know the size of an epoch that begins while a run settles', () => {
  const run = startRun({ ...DEFAULT_SCENARIO, n: 4 }, {})
  const history = historyOf(run)
  run.world.recorder.onEpochEntered({ ...run.manifest, epoch: 1, n: 5 })
  assert.is(history.sizes.get(1), 5)
})

test('one signer alone works', () => {
  assert.is(simulate({ ...DEFAULT_SCENARIO, n: 1 }).verdict, 'ok')
})

longTest('real signatures give the same order as fake ones', () => {
  const scenario: Scenario = { ...DEFAULT_SCENARIO, n: 4, txs: 2, contention: 1, seed: 9 }
  const order = (options: RunOptions) => {
    const lines: unknown[] = []
    const result = simulate(scenario, { ...options, trace: ({ what, data }) => what === 'submit' && lines.push(data) })
    return { verdict: result.verdict, executed: result.batches.executed, lines: lines.length }
  }
  assert.equal(order({ crypto: { bls: noble, ed25519: nobleEd25519 } }), order({}))
})

longTest('everything commits when n − q signers, including roots, crash permanently', () => {
  for (const [n, crashes] of [
    [7, 1],
    [9, 2],
    [13, 3],
  ] as const)
    for (let seed = 0; seed < 4; seed++) {
      const { verdict, command, violations } = simulate(
        { ...DEFAULT_SCENARIO, n, crashes, contention: 0.9, seed },
        { countBytes: false },
      )
      assert.is(verdict, 'ok', `${command} ${JSON.stringify(violations)}`)
    }
})

test('all signers crash and come back', () => {
  for (let seed = 0; seed < (isLongRun ? 4 : 1); seed++) {
    const { verdict, command, violations } = simulate(
      { ...DEFAULT_SCENARIO, restarts: 7, contention: 0.9, seed },
      { countBytes: false },
    )
    assert.is(verdict, 'ok', `${command} ${JSON.stringify(violations)}`)
  }
})

longTest('clients fail over when their signer crashes, and a transaction sent twice is executed once', () => {
  let retried = 0
  for (let seed = 0; seed < 15; seed++) {
    const submits = new Map<string, number>()
    const scenario: Scenario = { ...DEFAULT_SCENARIO, crashes: 1, restarts: 1, contention: 1, seed }
    const { verdict } = simulate(scenario, {
      countBytes: false,
      trace: ({ what, data }) => {
        if (what !== 'submit') return
        for (const { transaction } of (data as { requests: { transaction: { nonce: string } }[] }).requests)
          submits.set(transaction.nonce, (submits.get(transaction.nonce) ?? 0) + 1)
      },
    })
    assert.is(verdict, 'ok')
    retried += [...submits.values()].filter((times) => times > 1).length
  }
  assert.ok(retried > 3, `${retried} transactions were submitted twice`)
})

test('a run without a commit is unknown, and one that cannot go on is stuck', () => {
  assert.is(simulate({ ...DEFAULT_SCENARIO, txs: 0 }).verdict, 'unknown')
  assert.is(simulate({ ...DEFAULT_SCENARIO, txs: 0 }).safe, null)
  // A signer that silently drops every message that it receives.
  const deaf = (signer: SimulatedSigner): SimulatedSigner => ({
    restore: (records) => signer.restore(records),
    step: (event) => (event.type === 'message' ? [] : signer.step(event)),
    get wakeAt() {
      return signer.wakeAt
    },
  })
  const { verdict, live, violations } = simulate(
    { ...DEFAULT_SCENARIO, limitMs: isLongRun ? 20_000 : 5000 },
    { wrap: (signer, index) => (index < 2 ? deaf(signer) : signer) },
  )
  assert.is(verdict, 'stuck')
  assert.is(live, false)
  assert.ok(violations.every(({ id }) => id === 'L1'))
})

/** A signer whose records all get lost at a restart, though the disk has them. */
function forgetful(signer: SimulatedSigner): SimulatedSigner {
  return {
    restore: () => signer.restore([]),
    step: (event: Event) => signer.step(event),
    get wakeAt() {
      return signer.wakeAt
    },
  }
}

test('the simulator detects signers that lose their records at a restart', () => {
  const caught = new Set<string>()
  const isCaught = () => caught.has('D1') || caught.has('D2')
  for (let seed = 0; seed < 6 && !isCaught(); seed++) {
    const { violations } = simulate(
      { ...DEFAULT_SCENARIO, restarts: 4, contention: 1, hotKeys: 1, seed, limitMs: 3000 },
      { countBytes: false, wrap: forgetful },
    )
    for (const { id } of violations) caught.add(id)
  }
  assert.ok(isCaught(), [...caught].join())
})

test('a signer that throws ends the run as unsafe, with what it threw', () => {
  const { verdict, violations } = simulate(DEFAULT_SCENARIO, {
    make: (options) => {
      const signer = new Signer(options)
      return {
        restore: (records: Iterable<DurableRecord>) => signer.restore(records),
        step: (event) => {
          if (event.type === 'message') throw new Error('planted')
          return signer.step(event)
        },
        get wakeAt() {
          return signer.wakeAt
        },
      }
    },
  })
  assert.is(verdict, 'unsafe')
  assert.match(violations[0]?.text ?? '', /planted/)
})

test('the printed command repeats its run, because every setting round-trips through flags', () => {
  const scenario: Scenario = {
    ...DEFAULT_SCENARIO,
    ...hard,
    n: 9,
    seed: 77,
    reorder: true,
    windowMs: 12.5,
    disk: '0-4',
    bytes: true,
    topology: 'star',
  }
  const [, , , seed, ...words] = replayCommand(scenario).split(' ')
  const given: Record<string, unknown> = {}
  for (let i = 0; i < words.length; i++) {
    const flag = (words[i] ?? '').replace(/^-+/, '')
    const setting = SETTINGS.find((one) => flagDefinition(one).flag === flag)
    assert.ok(setting, flag)
    if (setting.kind === 'switch') given[flag] = true
    else given[flag] = ['whole', 'number', 'share'].includes(setting.kind) ? Number(words[++i]) : words[++i]
  }
  assert.equal({ ...scenarioFrom(USER_SCENARIO, given), seed: Number(seed) }, scenario)
  assert.equal(scenarioOf(headerLine(scenario)), { scenario, bls: 'fake' })
  assert.equal(['seed', ...SETTINGS.map(({ name }) => name)].sort(), Object.keys(DEFAULT_SCENARIO).sort())
})

const BAD: [Partial<Scenario>, RegExp][] = [
  [{ n: 0 }, /n is 0; a cluster needs at least one signer/],
  [{ crashes: 2 }, /at most n − q = 1/],
  [{ restarts: 8 }, /more than the 7 signers/],
  [{ loss: 1.5 }, /fraction from 0 to 1/],
  [{ contention: 1, hotKeys: 0 }, /hot key/],
  [{ delay: 'fast' }, /is not a valid delay/],
  [{ tolerance: '2/5' }, /2\/5/],
  [{ topology: 'mesh', crashes: 1 }, /mesh/],
  [{ txs: -1 }, /txs is -1/],
]

refusesSettings(BAD)

test.run()
