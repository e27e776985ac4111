/** Tries the pending timers of a state on the code of an upgrade, and changes nothing. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { StoredEntry, Timer } from '../../../protocol/machines/keyed-state-machine.js'
import { firingOf, TIMER_PREFIX, timerIn } from '../../../protocol/machines/timers.js'
import { transactionId } from '../../../protocol/model/transaction.js'
import type { ValueStore } from '../../storage/value-store.js'
import { type BlockingKeyedMachine, startBlockingKeyedMachine } from '../keyed/blocking-keyed-machine.js'
import { handlesTimers } from '../keyed/keyed-migration.js'
import type { MachineCode } from '../machine-code.js'
import type { DryRunResult } from '../machine-runtime.js'

const TIME_LIMIT_MS = 60_000
const MAX_EXAMPLES = 100
const MAX_PATTERNS = 1000
const NO_ID = '00'.repeat(32)
/** Keeps the output of thousands of handlers off the operator's terminal. */
const SILENT = { error() {}, warn() {}, info() {} }

/** A number of timers, and the first 100 of them. */
export interface TimerExamples {
  count: number
  examples: { name: string; reason: string }[]
}

export interface TimerRehearsal {
  pending: number
  /** Less than `pending` if the time ran out, or if the new version has no `onTimer`. */
  tried: number
  hasHandler: boolean
  /** The timers whose handler would throw, exceed a budget or break a rule. */
  failed: TimerExamples
  /** The timers whose handler would itself return a failed receipt. */
  refused: TimerExamples
}

/** Each timer runs alone on the given state, at its own time. Returns null without timers. */
export async function rehearseTimers(
  code: MachineCode,
  values: ValueStore,
  onProgress: (tried: number) => void,
): Promise<TimerRehearsal | null> {
  const none = (): TimerExamples => ({ count: 0, examples: [] })
  const result = { pending: 0, tried: 0, hasHandler: false, failed: none(), refused: none() }
  // One timer of each pattern goes first, or a million renewals would hide the one monthly timer.
  const samples = new Map<string, Timer>()
  for await (const timer of timersIn(values)) {
    result.pending++
    if (samples.size < MAX_PATTERNS) samples.set(patternOf(timer), timer)
  }
  if (result.pending === 0) return null
  result.hasHandler = await handlesTimers(code)
  if (!result.hasHandler) return result

  async function* samplesFirst(): AsyncIterable<Timer> {
    yield* samples.values()
    for await (const timer of timersIn(values)) if (samples.get(patternOf(timer))?.name !== timer.name) yield timer
  }

  const machine = await startBlockingKeyedMachine(code, { log: SILENT })
  try {
    const deadline = performance.now() + TIME_LIMIT_MS
    for await (const timer of samplesFirst()) {
      const { receipt, timerFailure } = fire(machine, timer, values)
      const list = timerFailure === undefined ? result.refused : result.failed
      if (!receipt.ok && list.count++ < MAX_EXAMPLES)
        list.examples.push({ name: timer.name, reason: timerFailure ?? receipt.reason })
      onProgress(++result.tried)
      if (performance.now() >= deadline) break
      await yieldToEventLoop()
    }
  } finally {
    machine.close()
  }
  return result
}

/** Guesses what a timer is for: `renew:bob` and `renew:ann` have one pattern, as do `t1` and `t2`. */
function patternOf({ name }: Timer): string {
  return name.replace(/[\da-f]*\d[\da-f]*/g, '0').replace(/(?<=[:/-])[^:/-]*$/, '')
}

function fire(machine: BlockingKeyedMachine, timer: Timer, values: ValueStore): DryRunResult {
  const transaction = firingOf(timer, Uint8Array.of(0), null)
  const position = {
    txId: transactionId(NO_ID, transaction),
    batchId: NO_ID,
    index: 0,
    heights: new Map(transaction.deps.map((key) => [key, 1])),
    timeMs: Math.max(timer.atMs, Date.now()),
  }
  const entries = transaction.deps.flatMap((key): StoredEntry[] => {
    const text = values.get(key)
    return text === undefined ? [] : [[key, text]]
  })
  return machine.dryRun({ transaction, position }, entries)
}

async function* timersIn(values: ValueStore): AsyncIterable<Timer> {
  const view = values.view()
  try {
    for await (const group of view.entries({ prefix: TIMER_PREFIX }))
      yield* group.flatMap((entry) => timerIn(...entry) ?? [])
  } finally {
    await view.close()
  }
}
