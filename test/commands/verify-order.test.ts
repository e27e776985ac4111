/** `musig verify order` prints the derived order, and exits like the other `verify` commands. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Manifest, manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { SignedOrder } from '../inspect/order-file-fixture.js'
import { Liars } from '../protocol/model/evidence-samples.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const order = new SignedOrder(loadCrypto())
const saved = (name: string, manifest: Manifest) => bench.file(name, JSON.stringify(manifestToJson(manifest)))
const genesis = saved('genesis.json', order.genesis)
const command = (manifest = genesis) => ['verify', 'order', '-', '--manifest', manifest]
const first = order.decide(order.batch({ sequence: 0, arrived: ['a', 'b'], reportNumber: 0 }), 0)
const third = order.decide(order.batch({ sequence: 2, arrived: ['b'], reportNumber: 0 }), 1)
const valid = JSON.stringify(order.file(first, third))

test.after(() => bench.remove())

test('a valid file exits with 0, and shows the order, gaps, evidence and what is not proved', async () => {
  const { code, stdout } = await bench.here(command(), valid)
  assert.is(code, 0)
  const [a, b, batch] = [order.txId('a'), order.txId('b'), first.batch.id].map((id) => id.slice(0, 12))
  assert.match(stdout, `  2023-11-14T22:13:20.000002Z  ${a}\n  2023-11-14T22:13:20.000012Z  ${b}\n`)
  assert.match(stdout, `21.000002Z  ${b}  duplicate, first in ${batch}\n`)
  for (const line of [
    /^Valid +2 transactions in 2 batches/m,
    /^gap +between/m,
    /^EVIDENCE +signer 3 \(.*key [0-9a-f]{8}\) gave two reports one\s+sequence\s+number\s+in\s+epoch\s+0/m,
    /^not proved +that the file omits no batch/m,
  ])
    assert.match(stdout, line)
  const [proof] = jsonOf(await bench.here([...command(), '--json'], valid))['evidence'] as { document: object }[]
  const evidence = await bench.here(['verify', 'evidence', '-', '--manifest', genesis], JSON.stringify(proof?.document))
  assert.match(
    evidence.stdout,
    /^Valid: double-report, by signer 3\nwho .*\nwhat +gave two arrival reports the sequence number 0\n(signed +its arrival report number 0: .*\n){2}$/,
  )
})

test('an invalid file exits with 1, and names the first violation instead of an order', async () => {
  const unfair = order.decide(order.batch({ sequence: 1, arrived: ['c', 'd'], listed: ['d', 'c'] }), 1)
  const outcome = await bench.here([...command(), '--json'], JSON.stringify(order.file(first, unfair)))
  const reason =
    'it was decided, but breaks the rule of fair order: transaction 0 is not the next one in the order of the arrival reports'
  assert.equal([outcome.code, jsonOf(outcome)], [1, { schema: 1, valid: false, reason, batchId: unfair.batch.id }])
  const foreign = await bench.here(command(), valid.replace(order.genesis.clusterId, 'ab'.repeat(32)))
  assert.match(foreign.stdout, /^INVALID +the file belongs to a different cluster/)
})

test('junk, too many batches, or a cluster without fair order exits with 2', async () => {
  const unordered = saved('default.json', new Liars(loadCrypto()).manifest)
  await bench.refused(command(unordered), 2, 'BAD_INPUT', /was not created with --order fair/, valid)
  await bench.refused(command(), 2, 'BAD_INPUT', /stdin is not an order file; write one with/, '{"proof":1}')
  await bench.refused(command(), 2, 'BAD_INPUT', /schema 2 is not supported/, valid.replace(':1,', ':2,'))
  await bench.refused(command(), 2, 'BAD_ENCODING', /stdin.epochs: empty/, JSON.stringify(order.file()))
  const file = order.file(...Array.from({ length: 501 }, () => first))
  const long = JSON.stringify({ ...file, epochs: [...file.epochs, ...file.epochs] })
  await bench.refused(command(), 2, 'BAD_ENCODING', /more than 1000 batches/, long)
})

test.run()
