/** What is stored of an object that is not plain JSON, under each version of the rules. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { migrateSnapshot } from '../../../../src/lib/node/execution/keyed/keyed-migration.js'
import { readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { loadMachine } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { positionOf, transactionOf } from '../../../../src/lib/protocol/machines/compliance-test-harness.js'
import { inMemory } from '../../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import { codeOf } from './runtime-bench.js'

const SOURCE = `class Box { #content; constructor(content) { this.#content = content } toJSON() { return this.#content } }
class Point { x = 1 }
class Row extends Array { toJSON() { return this.join() } }
const VALUES = {
  nested: { a: [new Box({ b: new Box(1) })], gone: new Box(undefined) },
  nothing: new Box(null), point: new Point(), row: Row.of(1, 2), named: { a: { toJSON: (name) => name } },
  hidden: new Box(new Map()), map: new Map(), set: new Set(), date: new Date(0), bytes: Buffer.of(1), error: new Error(),
}
export const apply = ({ deps: [key] }, state) => (state.set(key, VALUES[key]), { ok: true })
export const migrateSnapshot = () => [['nested', VALUES.nested], ['nothing', VALUES.nothing]]`

const FAILS = 'the transaction fails'
const IN_BOTH = { point: { x: 1 }, map: FAILS, set: FAILS, date: FAILS, bytes: FAILS, error: FAILS }
const EXPECTED = {
  '/4/keyed': {
    ...IN_BOTH,
    nested: { a: [{ b: 1 }] },
    nothing: undefined,
    row: '1,2',
    named: { a: 'a' },
    hidden: FAILS,
  },
  '/keyed': { ...IN_BOTH, nested: { a: [{}], gone: {} }, nothing: {}, row: [1, 2], named: FAILS, hidden: {} },
}

for (const [suffix, expected] of Object.entries(EXPECTED))
  test(`transactions and migrations store the values of the rules ${suffix}`, async () => {
    const { digest, file } = await codeOf(SOURCE)
    const name = digest + suffix
    const loaded = await loadMachine(name, file)
    try {
      for (const machine of [loaded, inMemory(await import(file), () => {}, name)])
        for (const [key, value] of Object.entries(expected)) {
          const transaction = transactionOf({ deps: [key], payload: Uint8Array.of(1) })
          assert.equal(machine.apply(transaction, positionOf(transaction)).ok ? machine.query(key) : FAILS, value, key)
        }
    } finally {
      loaded.close()
    }
    const migrated: Record<string, unknown> = {}
    for await (const group of migrateSnapshot(await readMachineCode(name, file), new Uint8Array()))
      for (const [key, text] of group) migrated[key] = JSON.parse(text)
    assert.equal([migrated['nested'], migrated['nothing']], [expected.nested, expected.nothing])
  })

test.run()
