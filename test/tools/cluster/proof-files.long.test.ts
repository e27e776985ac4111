// time limit: 600 s
/**
 * Proof files of a real cluster, before and after reconfigurations, verify with the command,
 * the pure library and the Python example, also after the cluster has stopped.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { manifestToJson } from '../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { loadManifest, verifyProof } from '../../../src/pure.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { freshSeed } from '../../fresh-seed.js'
import { EpochsFixture } from '../../protocol/model/epochs-fixture.js'
import { receiptFile, tampered, valuesFile } from '../../protocol/results/proof-file-fixture.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'

const cluster = new LiveCluster()
const genesis = join(cluster.folder, 'genesis.json')
const files: string[] = []
const read = (file: string) => JSON.parse(readFileSync(file, 'utf8'))

test.before(async () => {
  await cluster.up('ledger', ['--peers', '1'])
  copyFileSync(join(cluster.home, 'clusters', 'default', 'manifest.json'), genesis)
})
test.after(() => cluster.end())

/** Runs a command with `--proof`, and returns its output and the verdict on its file. */
async function prove(args: readonly string[]) {
  const file = join(cluster.folder, `proof-${files.length}.json`)
  files.push(file)
  const outcome = await cluster.musig([...args, '--proof', file, '--json'])
  const verdict = await cluster.document(['verify', 'proof', file, '--manifest', genesis])
  return { code: outcome.code, output: JSON.parse(outcome.stdout), verdict }
}

test('receipts, failures, values and absent keys of the first epoch are proved', async () => {
  await cluster.tx(['open', 'zoe', '100'])
  await cluster.tx(['open', 'bob', '5'])
  const paid = await cluster.tx(['transfer', 'zoe', 'bob', '30'])
  const { verdict } = await prove(['tx', 'show', paid.txId.slice(0, 8)])
  assert.equal([verdict['txId'], verdict['position'], verdict['receipt']], [paid.txId, paid.position, paid.receipt])

  const failed = JSON.parse((await cluster.musig(['tx', 'transfer', 'bob', 'zoe', '999', '--json'])).stdout)
  await prove(['tx', 'show', failed.txId])
  assert.match((await cluster.good(['verify', 'proof', files.at(-1) ?? ''])).stdout, /^Valid: .* FAILED/)

  const balance = await prove(['query', 'acct:zoe'])
  assert.equal(balance.output.value, (await cluster.document(['query', 'acct:zoe']))['value'])
  assert.match(JSON.stringify(balance.verdict['values']), /"height":3,.*"balance":70/)

  const absent = await prove(['query', 'acct:nobody'])
  assert.is(absent.code, 2)
  assert.equal(absent.verdict['values'], [{ key: 'acct:nobody', epoch: 0, height: 0, value: null }])
  await cluster.refused(['query', 'accounts', '--proof', '-'], 2, 'BAD_INPUT', /only named keys/)
  await cluster.refused(['tx', 'show', 'abcdef12', '--proof', '-'], 2, 'NOT_FOUND', /no transaction abcdef12/)
})

test('after reconfigurations, signers and a peer supply proofs with the chain', async () => {
  const before = await cluster.tx(['transfer', 'zoe', 'bob', '1'])
  await cluster.good(['cluster', 'admit', '--force'])
  await cluster.good(['cluster', 'evict', '0'])
  const after = await cluster.tx(['transfer', 'zoe', 'bob', '2'])
  const [peer] = new ClusterFolder(cluster.home, 'default').read().peers
  await until(
    'the peer has it',
    async () => (await fetchWithToken(cluster.home, `${peer?.url}/api/transactions/${after.txId}`)).ok,
    60_000,
  )
  for (const [args, batchEpoch] of [
    [['tx', 'show', before.txId], 0],
    [['tx', 'show', after.txId, '--from', 'peer:0'], 2],
    [['query', 'acct:bob'], undefined],
  ] as const) {
    const { verdict } = await prove(args)
    assert.equal([verdict['epoch'], verdict['reconfigurations'], verdict['batchEpoch']], [2, 2, batchEpoch])
  }
})

test('the pure library verifies all of them after the cluster has stopped', async () => {
  await cluster.good(['cluster', 'down'])
  const manifest = loadManifest(read(genesis))
  for (const file of files) assert.ok(verifyProof(manifest, read(file)).valid, file)
})

/**
 * Verifies each file, and then its tampered copies. Pairings are slow in Python, so for the
 * copies a signature counts as valid exactly if the same check succeeded for an original.
 */
const PROGRAM = `
import json, musig, proof, sys
from musig_paxos import bls
real, passed = bls.verify, set()
def remembering(*check):
    if repr(check) in passed or real(*check): passed.add(repr(check))
    return repr(check) in passed
for case in json.load(sys.stdin):
    genesis = musig.Manifest(case['genesis'])
    bls.verify = remembering
    print('valid', ascii(proof.verify(genesis, case['file'])))
    bls.verify = lambda *check: repr(check) in passed
    for what, copy in case['copies']:
        try: proof.verify(genesis, copy)
        except ValueError: continue
        print('still valid with', ascii(what))
`

const python = (args: string[], input = '') =>
  spawnSync('python3', ['-B', ...args], { cwd: 'examples/python', encoding: 'utf8', input })

if (python(['-c', 'import sys; sys.exit(sys.version_info < (3, 9))']).status !== 0)
  skipped(1, 'there is no python3 (3.9 or later)', 'python3')
else
  test('the Python example accepts them and files with every kind of chain, and no tampered copy', () => {
    const seed = freshSeed()
    const random = new SeededRandom(seed)
    const varied = new EpochsFixture(loadCrypto(), 4).withVariedHistory()
    const renewed = new EpochsFixture(loadCrypto(), 3, 60).renew(3)
    const cases = [
      ...files.map((file) => ({ genesis: read(genesis), file: read(file) })),
      { genesis: manifestToJson(varied.genesis), file: receiptFile(varied, ['\uff5e', '\u{1f600}']) },
      { genesis: manifestToJson(renewed.genesis), file: receiptFile(renewed, []) },
      { genesis: manifestToJson(renewed.genesis), file: valuesFile(renewed) },
    ].map((one) => ({ ...one, copies: [...tampered(one.file, random)] }))
    const { stdout, stderr } = python(['-c', PROGRAM], JSON.stringify(cases))
    const verdicts = stdout
      .trim()
      .split('\n')
      .map((line) => (line.startsWith('valid ') ? 'valid' : line))
    assert.equal(
      verdicts,
      cases.map(() => 'valid'),
      `seed ${seed}: ${stderr}`,
    )
    assert.match(python(['proof.py', files[0] ?? '', genesis]).stdout, /^Valid: transaction \w+ was executed at /)
  })

test.run()
