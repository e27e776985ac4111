// runs in CI
/** Nodes can execute a transaction without keys in different batches (EXEC-16). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { keyedFunctionsOf } from '../../../../src/lib/node/execution/keyed/keyed-functions.js'
import type { MachineHost } from '../../../../src/lib/node/execution/threads/machine-host.js'
import { inMemory } from '../../../../src/lib/protocol/machines/in-memory-keyed-machine.js'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import {
  keyedName,
  PORTABLE_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { loadSandbox } from '../sandbox/load-sandbox.js'

const SOURCE = `export const apply = ({ signature }, _, { batchId, index, timeMs, txId }) =>
  ({ ok: true, result: [txId, batchId[0], index, timeMs, Date.now(), signature[0]] })`
const TX_ID = 'f'.repeat(64)

/** Returns a function that executes one transaction as the copy with a given number. */
async function load(version: number) {
  const host: Partial<MachineHost> = { code: loadSandbox(SOURCE, { version }), version, begin() {}, failed() {} }
  const functions = await keyedFunctionsOf(host as MachineHost)
  return async (deps: string[], copy: number) => (await functions.apply(...copyOf(deps, copy), () => undefined)).receipt
}

function copyOf(deps: string[], copy: number) {
  const [bytes, signature] = [new Uint8Array(32), new Uint8Array(64).fill(copy)]
  const transaction = { deps, payload: bytes, nonce: bytes, client: bytes, expiry: null, signature }
  const position = { txId: TX_ID, batchId: `${copy}`.repeat(64), index: copy, timeMs: copy, heights: new Map() }
  return [transaction, position] as const
}

const receiptWith = (copy: number) => ({ ok: true, result: [TX_ID, `${copy}`, copy, copy, copy, copy] })

test('every copy of a transaction without keys gets the same receipt', async () => {
  const execute = await load(SYNCHRONOUS_RULES)
  assert.equal([await execute([], 1), await execute([], 2)], [receiptWith(0), receiptWith(0)])
  assert.equal(await execute(['key'], 2), receiptWith(2))
})

test('under earlier rules, stored receipts do not change', async () => {
  const execute = await load(PORTABLE_RULES)
  assert.equal(await execute([], 2), receiptWith(2))
})

test('a replay in memory follows the rules that its name selects', () => {
  const machine: KeyedStateMachine = {
    apply: ({ signature }, _, { batchId, index, timeMs, txId }) => ({
      ok: true,
      result: [txId, batchId[0], index, timeMs, timeMs, signature?.[0]],
    }),
  }
  const nameOf = (version: number) => keyedName(`sha256:${TX_ID}`, undefined, version)
  const replay = (version: number, deps: string[], genesis?: string) =>
    inMemory(machine, undefined, nameOf(version), genesis).apply(...copyOf(deps, 2))
  assert.equal(replay(SYNCHRONOUS_RULES, []), receiptWith(0))
  assert.equal(replay(SYNCHRONOUS_RULES, ['key']), receiptWith(2))
  assert.equal(replay(PORTABLE_RULES, []), receiptWith(2))
  assert.equal(replay(PORTABLE_RULES, [], nameOf(PORTABLE_RULES)), receiptWith(2))
  assert.equal(replay(PORTABLE_RULES, [], nameOf(SYNCHRONOUS_RULES)), receiptWith(0), 'after an upgrade (UPGRADE-22)')
})

test.run()
