/** The check of a response follows openapi.json, and tolerates nodes of other releases. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { checkResponse } from '../../../../src/lib/tools/cluster/response-check.js'

const txId = 'ab'.repeat(32)
const since = '2026-01-01T00:00:00.000Z'
const machine = { name: 'own', failures: { apply: 1 }, lastFailure: null, slow: null }
const suspicion = { signer: 1, kind: 'late', reason: 'late', count: 1, since, last: since, batchIds: [txId] }
const sink = { name: 'a', type: 'jsonl', target: 'a', state: 'waiting', position: 9, lastError: null, since }
const check = (fields: Record<string, unknown>) => checkResponse(fields, 'SignerStatus', Object.keys(fields))

test('a status of an earlier or a later release passes', () => {
  check({ suspicion: [suspicion], machine, machineDigest: '', orderDigest: null })
  check({ health: 'a new state', machine: { ...machine, added: [] } })
})

test('a sink may be ahead of its node', () => void check({ sinks: [{ ...sink, behind: -4 }] }))

test('a wrong value is found at any depth, and its field is named', () => {
  const wrong = {
    health: [undefined, null, '', 'a\nb', ['ready']],
    epoch: [-1, 0.5, 2 ** 53, '1', true],
    connected: [{}, [null], [[]]],
    machineDigest: [1, {}],
    clock: [[], { timeMs: 0, confirmed: 1, skewMs: [] }, { timeMs: 0, confirmed: true, skewMs: [Infinity] }],
    machine: [{ slow: undefined }, { failures: { apply: '1' } }, { fatal: [{ txId: `${txId}\n`, reason: '' }] }].map(
      (fields) => ({ ...machine, ...fields }),
    ),
    suspicion: [[{ ...suspicion, kind: {} }]],
  }
  for (const [name, values] of Object.entries(wrong))
    for (const value of values)
      assert.throws(() => check({ [name]: value }), new RegExp(`“${name}”`), JSON.stringify(value))
})

test.run()
