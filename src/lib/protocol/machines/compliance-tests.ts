/**
 * Tests for the rules that every state machine must follow (reference/state-machines.md, *Rules*). The
 * package publishes them as `musig-paxos/machine-compliance`. They work with the `test` function of
 * any runner, and each failure explains its likely cause. They do not test the application's own
 * logic.
 */
import { fromUtf8, toHex, utf8 } from '../../base/bytes.js'
import { parseExactly } from '../../base/json-depth.js'
import type { SeededRandom } from '../../base/prng.js'
import type { Transaction } from '../model/transaction.js'
import {
  ComplianceHarness,
  digestOf,
  ensure,
  idOf,
  isEqual,
  jsonOf,
  type Step,
  type Suite,
  textOf,
  timeOfStep,
} from './compliance-test-harness.js'
import { InMemoryKeyedMachine } from './in-memory-keyed-machine.js'

const DAY_MS = 86_400_000
const STRANGE_PATHS = ['', ' ', '/', '\0', '__proto__', 'constructor', 'x'.repeat(1000), '../x', '💥', '%00', ':', 'a:']

/** Declares the compliance tests for a state machine, using the suite's `test` function. */
export function complies(suite: Suite): void {
  const { test, name } = suite
  const declare = (what: string, run: (harness: ComplianceHarness) => Promise<void>) =>
    test(`${name}: ${what}`, async () => {
      const harness = new ComplianceHarness(suite)
      try {
        await run(harness)
      } finally {
        harness.close()
      }
    })
  declare(
    'the same transactions give the same receipts and digest, whatever the clock and however often the digest is read',
    sameCalls,
  )
  declare('transactions that share no key may be applied in any order', anyOrder)
  declare('a failed transaction changes nothing, and equal states have equal digests', checkRejections)
  declare('a snapshot restores the whole state, and replaces any earlier state', async (harness) => {
    await restoring(harness)
    await restoringAnything(harness)
  })
  declare('a truncated snapshot is rejected and changes nothing', cutShort)
  declare(
    'check depends on the transaction alone, and apply never throws for a transaction that check accepts',
    anyPayload,
  )
  declare('queries change nothing, return JSON, and never throw', queries)
}

async function sameCalls(harness: ComplianceHarness): Promise<void> {
  const [one, other] = [await harness.machine(), await harness.machine()]
  const steps = await harness.steps(300, 'same')
  let [executed, lastFailure] = [0, '']
  steps.forEach((step, i) => {
    const receipt = harness.apply(one, step)
    if (receipt.ok) executed++
    else lastFailure = `${textOf(step.transaction)} fails with the reason “${receipt.reason}”`
    // The second state machine computes its digest at different times, which must not affect its
    // state.
    if (i % 7 === 0) other.digest()
    const again = aDayLater(() => harness.apply(other, step))
    ensure(
      isEqual(receipt, again),
      `transaction ${i}, ${textOf(step.transaction)}, has two receipts: ${jsonOf(receipt)} and ${jsonOf(again)}`,
    )
    const [digest, second] = [digestOf(one), aDayLater(() => digestOf(other))]
    ensure(digest === second, `the digests differ after transaction ${i}, ${textOf(step.transaction)}`)
  })
  ensure(
    executed * 4 >= steps.length,
    `only ${executed} of ${steps.length} samples succeed, and the tests need at least a quarter; make sample() return more transactions that can succeed; for example, ${lastFailure}`,
  )
}

async function anyOrder(harness: ComplianceHarness): Promise<void> {
  for (let round = 0; round < 8; round++) {
    const random = harness.random(`shuffle/${round}`)
    const steps = await harness.steps(40, `order/${round}`)
    const [one, other] = [await harness.machine(), await harness.machine()]
    const receipts = new Map(steps.map((step) => [step, harness.apply(one, step)]))
    for (const step of shuffled(steps, random)) {
      const [first, second] = [receipts.get(step), harness.apply(other, step)]
      const reason =
        'although all transactions that share a key with it came in the same order; does it touch state that its keys do not name?'
      ensure(
        isEqual(first, second),
        `the receipt of ${textOf(step.transaction)} is ${jsonOf(first)} and ${jsonOf(second)}, ${reason}`,
      )
    }
    const reason =
      'does a transaction touch state that its keys do not name, or does the digest depend on the order in which entries were created?'
    ensure(
      digestOf(one) === digestOf(other),
      `the digests differ where transactions without a common key came in another order; ${reason}`,
    )
  }
}

async function checkRejections(harness: ComplianceHarness): Promise<void> {
  const machine = await harness.machine()
  const digests = new Map([[toHex(machine.snapshot()), digestOf(machine)]])
  for (const [i, step] of (await harness.steps(300, 'refused')).entries()) {
    const before = digestOf(machine)
    const receipt = harness.apply(machine, step)
    const digest = digestOf(machine)
    ensure(
      receipt.ok || digest === before,
      `transaction ${i}, ${textOf(step.transaction)}, fails but changes the state`,
    )
    const snapshot = toHex(machine.snapshot())
    ensure(
      (digests.get(snapshot) ?? digest) === digest,
      `after transaction ${i}, the snapshot equals an earlier one but the digest differs`,
    )
    digests.set(snapshot, digest)
  }
  ensure(new Set(digests.values()).size > 1, 'no transaction changes the digest')
}

async function restoring(harness: ComplianceHarness): Promise<void> {
  const [machine, restored] = [await harness.machine(), await harness.machine()]
  for (const step of await harness.steps(50, 'other')) harness.apply(restored, step)
  restored.digest()
  const steps = await harness.steps(200, 'snapshot')
  const half = Math.floor(steps.length / 2)
  for (const step of steps.slice(0, half)) harness.apply(machine, step)
  restored.restore(machine.snapshot())
  ensure(digestOf(restored) === digestOf(machine), 'the digest after restoring a snapshot is not the one before')
  for (const step of steps.slice(half)) {
    const [first, second] = [harness.apply(machine, step), harness.apply(restored, step)]
    ensure(
      isEqual(first, second),
      `after restoring, ${textOf(step.transaction)} has another receipt: ${jsonOf(second)}, not ${jsonOf(first)}`,
    )
  }
  ensure(digestOf(restored) === digestOf(machine), 'after restoring, the same transactions give another digest')
  const fresh = await harness.machine()
  restored.restore(fresh.snapshot())
  ensure(
    digestOf(restored) === digestOf(fresh),
    'restoring the snapshot of an empty state machine leaves part of the earlier state',
  )
}

async function restoringAnything(harness: ComplianceHarness): Promise<void> {
  const [machine, restored, random] = [await harness.machine(), await harness.machine(), harness.random('anything')]
  let before = digestOf(machine)
  for (let i = 0; i < 400; i++) {
    const sample = harness.sample(random)
    const transaction =
      i % 4 === 0
        ? { ...sample, ...disturbed(sample, random) }
        : { ...sample, payload: withAnyNumber(sample.payload, random) }
    if (machine.check(transaction) !== undefined) continue
    harness.apply(machine, stepOf(transaction, i))
    const digest = digestOf(machine)
    if (digest === before) continue
    before = digest
    const what = `transaction ${i}, ${textOf(transaction)}`
    explained(`restore rejects the snapshot that was made after ${what}`, () => restored.restore(machine.snapshot()))
    ensure(
      digestOf(restored) === digest,
      `the digest after restoring the snapshot that was made after ${what} is not the one before`,
    )
    for (const path of transaction.deps)
      ensure(
        isEqual(restored.query(path), machine.query(path)),
        `after restoring the snapshot that was made after ${what}, the query ${path} gives something else`,
      )
  }
}

async function cutShort(harness: ComplianceHarness): Promise<void> {
  const machine = await harness.machine()
  // The node encodes the snapshot of a keyed state machine, and verifies it by its digest.
  if (machine instanceof InMemoryKeyedMachine) return
  for (const step of await harness.steps(60, 'cut')) harness.apply(machine, step)
  const [snapshot, before, random] = [machine.snapshot(), digestOf(machine), harness.random('cuts')]
  ensure(snapshot.length > 0, 'the snapshot is empty')
  for (let i = 0; i < 50; i++) {
    const length = i === 0 ? snapshot.length - 1 : random.upTo(snapshot.length - 1)
    const isRejected = fails(() => machine.restore(snapshot.slice(0, length)))
    ensure(
      isRejected,
      `restore accepts the first ${length} of ${snapshot.length} bytes of a snapshot; it must throw for a truncated snapshot`,
    )
    ensure(digestOf(machine) === before, 'a rejected snapshot changed the state')
  }
}

async function anyPayload(harness: ComplianceHarness): Promise<void> {
  const [machine, fresh, random] = [await harness.machine(), await harness.machine(), harness.random('payloads')]
  for (let i = 0; i < 1000; i++) {
    const sample = harness.sample(random)
    const transaction = i % 3 === 0 ? sample : { ...sample, ...disturbed(sample, random) }
    const what = `transaction ${i}, ${textOf(transaction)}`
    const problem = explained(`check fails on ${what}`, () => machine.check(transaction))
    ensure(
      problem === undefined || (typeof problem === 'string' && problem !== ''),
      `check returns ${jsonOf(problem)} for ${what}; it must return a non-empty reason or undefined`,
    )
    ensure(problem === aDayLater(() => fresh.check(transaction)), `check gives two answers for ${what}`)
    if (problem !== undefined) continue
    explained(`apply fails on ${what}, which check lets through`, () => harness.apply(machine, stepOf(transaction, i)))
  }
}

async function queries(harness: ComplianceHarness): Promise<void> {
  const machine = await harness.machine()
  const steps = await harness.steps(50, 'queries')
  for (const step of steps) harness.apply(machine, step)
  const before = digestOf(machine)
  for (const path of [...STRANGE_PATHS, ...steps.flatMap(({ transaction }) => transaction.deps)]) {
    const value = machine.query(path)
    const copy: unknown = value === undefined ? undefined : parseExactly(JSON.stringify(value) ?? 'null')
    ensure(isEqual(copy, value), `the query ${jsonOf(path.slice(0, 40))} returns a value that is not plain JSON`)
  }
  ensure(digestOf(machine) === before, 'a query changes the state')
}

/** Gives the `i`-th transaction a position in a batch of its own. */
function stepOf(transaction: Transaction, i: number): Step {
  const heights = new Map(transaction.deps.map((key) => [key, i + 1]))
  return {
    transaction,
    position: { batchId: idOf(`batch/${i}`), index: 0, heights, txId: idOf(`tx/${i}`), timeMs: timeOfStep(i) },
  }
}

/**
 * Returns a random reordering of the transactions in which those that share a key keep their order.
 */
function shuffled(steps: readonly Step[], random: SeededRandom): Step[] {
  const left = [...steps]
  const order: Step[] = []
  while (left.length > 0) {
    const free = left.filter((step, i) => !left.slice(0, i).some((earlier) => sharesKey(earlier, step)))
    const next = random.pick(free)
    left.splice(left.indexOf(next), 1)
    order.push(next)
  }
  return order
}

function sharesKey(a: Step, b: Step): boolean {
  return a.transaction.deps.some((key) => b.transaction.deps.includes(key))
}

/**
 * Returns a random corruption of a transaction: other keys, no client, or a damaged or meaningless
 * payload.
 */
function disturbed({ deps, payload }: Transaction, random: SeededRandom): Partial<Transaction> {
  switch (random.upTo(6)) {
    case 0:
      return { deps: deps.slice(1) }
    case 1:
      return { client: null, signature: null }
    case 2:
      return { payload: random.bytes(random.upTo(200)) }
    case 3:
      return { payload: utf8(JSON.stringify(anyJson(random, 3))) }
    default:
      return { payload: mutated(payload, random) }
  }
}

/** Returns a copy of the bytes with a few of them changed, removed or duplicated. */
export function mutated(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const list = [...bytes]
  for (let i = 0; i <= random.upTo(2); i++) {
    const at = random.upTo(list.length)
    const kind = random.upTo(2)
    if (kind === 0) list[at] = random.upTo(127)
    else if (kind === 1) list.splice(at, 1)
    else list.splice(at, 0, list[at] ?? 0)
  }
  return Uint8Array.from(list)
}

/**
 * Returns the payload with one number replaced by a random one, short or long, in any notation that
 * programs write.
 */
function withAnyNumber(payload: Uint8Array, random: SeededRandom): Uint8Array {
  const text = fromUtf8(payload) ?? ''
  const numbers = [...text.matchAll(/-?\d+(?:\.\d+)?/g)]
  if (numbers.length === 0) return payload
  const { 0: old, index } = random.pick(numbers)
  return utf8(text.slice(0, index) + anyNumber(random) + text.slice(index + old.length))
}

function anyNumber(random: SeededRandom): string {
  const digits = (max: number) => Array.from({ length: 1 + random.upTo(max) }, () => random.upTo(9)).join('')
  const whole = `${random.pick(['', '', '-'])}${digits(random.pick([0, 3, 20])).replace(/^0+(?=\d)/, '')}`
  const fraction = random.pick(['', '.0', `.${digits(20)}`])
  return (
    whole + fraction + random.pick(['', '', `e${random.upTo(25)}`, `E+${random.upTo(300)}`, `e-${random.upTo(330)}`])
  )
}

function anyJson(random: SeededRandom, depth: number): unknown {
  const kind = random.upTo(depth === 0 ? 4 : 6)
  if (kind === 5) return Array.from({ length: random.upTo(3) }, () => anyJson(random, depth - 1))
  if (kind === 6)
    return Object.fromEntries(
      Array.from({ length: random.upTo(3) }, (_, i) => [`${'ab'[i] ?? '__proto__'}`, anyJson(random, depth - 1)]),
    )
  return [null, random.upTo(1) === 0, random.upTo(9) - 4, random.fraction() * 1e9, 'x'.repeat(random.upTo(20))][kind]
}

/**
 * Makes a call with this process's clock a day ahead, which reveals a machine that uses the clock.
 */
function aDayLater<T>(call: () => T): T {
  const { Date: RealDate } = globalThis
  class LaterDate extends RealDate {
    constructor(...parts: unknown[]) {
      if (parts.length === 0) super(RealDate.now() + DAY_MS)
      else super(...(parts as [number]))
    }

    static override now(): number {
      return RealDate.now() + DAY_MS
    }
  }
  globalThis.Date = LaterDate as DateConstructor
  try {
    return call()
  } finally {
    globalThis.Date = RealDate
  }
}

/** Makes a call, and puts `context` before the message of its error. */
function explained<T>(context: string, call: () => T): T {
  try {
    return call()
  } catch (error) {
    throw new Error(`${context}: ${error instanceof Error ? error.message : error}`, { cause: error })
  }
}

function fails(call: () => unknown): boolean {
  try {
    call()
    return false
  } catch {
    return true
  }
}
