/**
 * Linearizable reads in random runs with faults, Byzantine signers and reconfigurations. Every
 * honest signer and peer repeatedly gets a read barrier request. When the barrier completes, the
 * node must have executed everything that any honest signer had executed at the time of the
 * request. In addition to their other attacks, Byzantine signers report nothing, or non-existent
 * batches, to readers.
 */
import * as assert from 'uvu/assert'
import type { Id } from '../../src/lib/base/bytes.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import type { Effect, Event } from '../../src/lib/protocol/core/events-and-effects.js'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { keysConflict } from '../../src/lib/protocol/model/dependency-keys.js'
import { boundsOf } from '../../src/lib/protocol/model/manifest.js'
import type { MessageOf } from '../../src/lib/protocol/model/message.js'
import { chooseByzantineSigners } from '../../src/lib/simulator/choose-byzantine-signers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import type { SimulatedSigner } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'

/** Kinds of runs. */
export const READ_RUNS: [what: string, base: Partial<Scenario>][] = [
  ['crashes, losses, partitions', {}],
  ['f_a liars', { liars: 1 }],
  ['f_s liars under the guard', { liars: 3, deltaMs: 50 }],
  ['f_s of four that work together', { n: 4, liars: 2, lie: 'collude', deltaMs: 50 }],
  ['peers', { peers: 2 }],
  ['peers that have all confirmed, and f_s liars', { peers: 2, confirm: 4, liars: 3, deltaMs: 50 }],
  ['changes of the signers', { evicts: 1, admits: 1, renews: 1 }],
  ['the same under the guard', { evicts: 1, admits: 1, deltaMs: 50 }],
  ['signers that prune', { snapshotEvery: 2 }],
]

/** One in this many events is followed by a read. */
const RARITY = 12
const LIMIT_MS = 4000

/** A read: the queried node, and what any node had executed on the read keys by then. */
interface Read {
  keys: string[] | null
  due: Id[]
}

/** Readers of one run. */
class Readers {
  asked = 0
  answered = 0
  readonly #random: SeededRandom
  /** The nodes by network index: first the signers, then the peers. */
  readonly #ends = new Map<number, SimulatedSigner>()
  readonly #signers: number

  constructor(seed: number, signers: number) {
    this.#random = new SeededRandom(`readers/${seed}`)
    this.#signers = signers
  }

  /** Wraps a signer or peer so that it also serves reads. */
  readFrom(signer: SimulatedSigner, end: number): SimulatedSigner {
    this.#ends.set(end, signer)
    const reads = new Map<number, Read>()
    const step = (event: Event): Effect[] => {
      const effects = signer.step(event)
      if (event.type !== 'start' && this.#random.upTo(RARITY - 1) === 0)
        effects.push(...signer.step(this.#ask(event.now, reads)))
      return effects.filter(
        (effect) => effect.type !== 'level' || this.#answer(signer, end, reads.get(effect.requestId)),
      )
    }
    return wrapped(signer, step)
  }

  #ask(now: number, reads: Map<number, Read>): Event {
    const all = [...this.#ends].flatMap(([end, other]) => (end < this.#signers && other.journal ? [other.journal] : []))
    const executed = new Map(
      all.flatMap(({ logs }) => logs.executed.map((batchId) => [batchId, logs.keysOf(batchId)] as const)),
    )
    const keys = this.#random.upTo(2) === 0 ? null : ['hot:0']
    const due = [...executed].flatMap(([batchId, of]) => (keys && !keysConflict(keys, of) ? [] : [batchId]))
    reads.set(++this.asked, { keys, due })
    return {
      type: 'level',
      now,
      requestId: this.asked,
      keys,
      limitMs: LIMIT_MS,
    }
  }

  #answer({ journal }: SimulatedSigner, end: number, read: Read | undefined): false {
    this.answered++
    const missing = read?.due.find((batchId) => journal?.isExecuted(batchId) !== true)
    // A read need not include a batch that only one signer had executed and then rolled back.
    const isOwed = [...this.#ends].some(
      ([other, { journal: held }]) => other < this.#signers && missing !== undefined && held?.isExecuted(missing),
    )
    assert.not(isOwed, `${end} said that it is level, and lacks ${missing} (read of ${read?.keys ?? 'all keys'})`)
    return false
  }
}

/** The same signer with a different step function. */
function wrapped(signer: SimulatedSigner, step: (event: Event) => Effect[]): SimulatedSigner {
  return new Proxy(signer, {
    get: (target, name) => {
      const own: unknown = name === 'step' ? step : Reflect.get(target, name, target)
      return typeof own === 'function' && name !== 'step' ? own.bind(target) : own
    },
  })
}

/** A signer that misleads readers. */
function misleading(signer: SimulatedSigner, random: SeededRandom): SimulatedSigner {
  const bent = (news: MessageOf<'news'>): MessageOf<'news'> => {
    const invented = Array.from({ length: random.upTo(3) }, () => '0123456789abcdef'.charAt(random.upTo(15)).repeat(64))
    return { ...news, ids: random.upTo(1) === 0 ? [] : [...news.ids, ...new Set(invented)], isAll: random.upTo(7) > 0 }
  }
  return wrapped(signer, (event) =>
    signer
      .step(event)
      .map((effect) =>
        effect.type === 'send' && effect.message.type === 'news'
          ? { ...effect, message: bent(effect.message) }
          : effect,
      ),
  )
}

/**
 * Runs seeds of one kind, and returns the numbers of requested and completed reads. Fails if a read
 * completed too early or another invariant was violated.
 */
export function readRuns(
  base: Partial<Scenario>,
  seeds: number,
  first: number,
  rules: Partial<Rules> = {},
): { asked: number; answered: number } {
  const whole = { ...DEFAULT_SCENARIO, txs: 8, limitMs: 120_000, ...base }
  const sum = { asked: 0, answered: 0 }
  for (let seed = first; seed < first + seeds; seed++) {
    const scenario = scenarioForSeed({ base: whole, crashes: boundsOf(whole.n, { a: 1, b: 2 }).crashBound }, seed)
    const { byzantineSigners: liars } = chooseByzantineSigners(scenario)
    const random = new SeededRandom(`news/${seed}`)
    const readers = new Readers(seed, scenario.n + scenario.admits)
    const { verdict, violations, command } = simulate(scenario, {
      countBytes: false,
      rules,
      wrap: (signer, end) => (liars.has(end) ? misleading(signer, random) : readers.readFrom(signer, end)),
    })
    assert.ok(
      verdict === 'ok' || verdict === 'unknown',
      `${command}\n${violations.map(({ id, text }) => `${id} ${text}`).join('\n')}`,
    )
    sum.asked += readers.asked
    sum.answered += readers.answered
  }
  return sum
}
