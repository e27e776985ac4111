/** `musig verify proof` says what a file proves, and exits like the other `verify` commands. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { proofFileText } from '../../src/lib/protocol/results/proof-file.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'
import { receiptFile, valuesFile } from '../protocol/results/proof-file-fixture.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const cluster = new EpochsFixture(loadCrypto(), 4)
cluster.take(cluster.admit(0))
const genesis = bench.file('genesis.json', JSON.stringify(manifestToJson(cluster.genesis)))
const receipt = proofFileText(receiptFile(cluster, ['acct:alice']))
const command = (manifest = genesis) => ['verify', 'proof', '-', '--manifest', manifest]

test.after(() => bench.remove())

test('a valid file exits with 0, and the text says what is proved and what is not', async () => {
  const cases: [string, RegExp[]][] = [
    [
      receipt,
      [
        /^Valid: the transaction was executed at this position with this receipt\n/,
        /position +acct:alice 1000000\n/,
        /payload +\{"op":"pay"\}\n/,
        /3 of the 5 signers of epoch 1/,
        /1 approved\s+reconfiguration/,
      ],
    ],
    [proofFileText(receiptFile(cluster, [])), [/^Valid: the transaction was ordered/, /not proved +its receipt/]],
    [proofFileText(valuesFile(cluster)), [/acct:nobody, at height 0 in epoch 1\nvalue +none/, /not proved +that the/]],
  ]
  for (const [input, patterns] of cases) {
    const { code, stdout } = await bench.here(command(), input)
    assert.is(code, 0)
    for (const pattern of patterns) assert.match(stdout, pattern)
  }
})

test('a time that a state machine may have copied from its sender does not pass as proved', async () => {
  async function textOf(result: Record<string, number>): Promise<string> {
    const file = receiptFile(cluster, ['a'], {}, { op: 'note#1', result })
    return (await bench.here(command(), proofFileText(file))).stdout
  }
  assert.not.match(await textOf({ timeMs: 0 }), /^time /m)
  assert.not.match(await textOf({ result: 1, timeMs: 0, room: 7 }), /^time /m)
  assert.match(await textOf({ result: 1, timeMs: 0 }), /^time +1970.*^not proved +that this time is right/ms)
})

test('an invalid file exits with 1, and none of its claims is repeated', async () => {
  const input = receipt.replace('"acct:alice":1000000', '"acct:alice":7')
  const outcome = await bench.here([...command(), '--json'], input)
  assert.is(outcome.code, 1)
  const reason = 'the proof does not cover what the file states, because its signature does not verify'
  assert.equal(jsonOf(outcome), { schema: 1, valid: false, reason })
  const other = bench.file('other.json', JSON.stringify(manifestToJson(new EpochsFixture(loadCrypto(), 3).genesis)))
  assert.match((await bench.here(command(other), receipt)).stdout, /^INVALID: .* different cluster/)
})

test('a malformed file, or a manifest of a later epoch, exits with 2', async () => {
  const later = bench.file('later.json', JSON.stringify(manifestToJson(cluster.epochs.manifest)))
  await bench.refused(command(later), 2, 'BAD_INPUT', /of epoch 1; give the genesis manifest/, receipt)
  await bench.refused(command(), 2, 'BAD_INPUT', /stdin is not a proof file; write one with/, '{"certificate":1}')
  await bench.refused(command(), 2, 'BAD_INPUT', /schema 2 is not supported/, receipt.replace(':1,', ':2,'))
  await bench.refused(command(), 2, 'BAD_ENCODING', /stdin: unknown field “note”/, receipt.replace('{', '{"note":1,'))
})

test.run()
