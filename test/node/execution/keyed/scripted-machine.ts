/** A keyed state machine that does what each transaction says, and a generator of transactions. */
import type { SeededRandom } from '../../../../src/lib/base/prng.js'
import { guardKeyedMachine } from '../../../../src/lib/protocol/machines/guard-keyed-machine.js'
import { InMemoryKeyedMachine } from '../../../../src/lib/protocol/machines/in-memory-keyed-machine.js'

/** The payload of a transaction. Without fields, it mixes the values of its keys into each key. */
export interface Script {
  /** Blocks for this long without using the processor. */
  sleepMs?: number
  /** Creates this file. */
  create?: string
  /** Blocks until these files exist. */
  waitFor?: string[]
  /** Pads each value with this many characters. */
  pad?: number
  /** Ends the worker if this file does not exist yet, and creates it. */
  exitOnce?: string
  /** `exit` and `hang` apply only to version 1. */
  ending?: 'delete' | 'fail' | 'throw' | 'undeclared' | 'invalid' | 'exit' | 'hang' | 'exit in check'
}

/** The source of the module. With `hasQueries`, the path `sum:PREFIX` adds up five values. */
export function scriptedMachine({ version = 1, hasQueries = false } = {}): string {
  const queries = `
    export const keysOf = (path) => (path.startsWith('sum:') ? { prefix: path.slice(4), limit: 5 } : undefined)
    export function query(path, values) {
      if (path === 'sum:exit') process.exit(1)
      return { keys: [...values.keys()], sum: [...values.values()].reduce((sum, { n }) => sum + n, 0) }
    }`
  return `
    import { existsSync, writeFileSync } from 'node:fs'
    const sleep = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    const scriptOf = ({ payload }) => JSON.parse(Buffer.from(payload).toString())
    export function check(transaction) {
      const { ending } = scriptOf(transaction)
      if (ending === 'exit in check') process.exit(1)
      if (ending === 'invalid') return 'it is invalid'
    }
    export function apply(transaction, state, { index, heights }) {
      const { sleepMs, create, waitFor = [], pad = 0, exitOnce, ending } = scriptOf(transaction)
      if (sleepMs) sleep(sleepMs)
      if (create) writeFileSync(create, '')
      while (!waitFor.every(existsSync)) sleep(5)
      if (exitOnce && !existsSync(exitOnce)) writeFileSync(exitOnce, '') ?? process.exit(1)
      if (${version} === 1 && ending === 'exit') process.exit(7)
      if (${version} === 1 && ending === 'hang') sleep(Infinity)
      let n = transaction.nonce[0] + index
      for (const key of transaction.deps) n = (31 * n + (state.get(key)?.n ?? 0) + heights.get(key)) % 1000003
      for (const key of transaction.deps) state.set(key, ending === 'delete' ? null : { n: n++, pad: 'é'.repeat(pad) })
      if (ending === 'throw') throw new Error('a bug')
      if (ending === 'undeclared') state.set('other', 1)
      return ending === 'fail' ? { ok: false, reason: 'no ' + n } : { ok: true, result: { n, version: ${version} } }
    }
    ${hasQueries ? queries : ''}`
}

/** Runs a module serially in this thread, as the reference for the runtime. */
export async function serialMachine(source: string): Promise<InMemoryKeyedMachine> {
  const machine = await import(`data:text/javascript;base64,${Buffer.from(source).toString('base64')}`)
  return new InMemoryKeyedMachine(guardKeyedMachine(machine, () => {}))
}

/** The order of the last two keys differs between UTF-8 and UTF-16. */
export const KEYS = [...'abc'].flatMap((prefix) => [...'012345', '\uffee', '😀'].map((name) => prefix + name))

/** Returns the keys and the script of a random transaction. None is fatal. */
export function randomScript(random: SeededRandom): { deps: string[]; script: Script } {
  const wanted = new Set(Array.from({ length: random.pick([0, 1, 1, 1, 1, 2, 2, 3]) }, () => random.pick(KEYS)))
  const script: Script = {}
  if (random.upTo(3) === 0) script.ending = random.pick(['delete', 'delete', 'fail', 'throw', 'undeclared'] as const)
  if (random.upTo(24) === 0) script.sleepMs = 1 + random.upTo(9)
  return { deps: KEYS.filter((key) => wanted.has(key)), script }
}
