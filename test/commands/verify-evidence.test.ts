// time limit: 300 s
// runs in CI
/**
 * `musig verify evidence`, offline with the manifest alone: each kind of evidence verifies,
 * tampered evidence does not, and malformed evidence is rejected.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../src/lib/base/bytes.js'
import { toJson } from '../../src/lib/base/codec.js'
import { evidenceCodec } from '../../src/lib/protocol/model/evidence.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { getSigners } from '../../src/lib/simulator/signer-keys.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { isLongRun } from '../long-run.js'
import { Liars } from '../protocol/model/evidence-samples.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

const liars = new Liars(loadCrypto())
const { clusterId } = liars.manifest
const samples = liars.samples().map(({ evidence, guilty }) => ({
  plain: toJson(evidenceCodec(clusterId), evidence) as Record<string, unknown>,
  guilty,
}))
const manifest = bench.file('manifest.json', JSON.stringify(manifestToJson(liars.manifest)))
const verify = (document: unknown, more: string[] = ['--json']) =>
  bench.musig(['verify', 'evidence', '-', '--manifest', manifest, ...more], {
    input: typeof document === 'string' ? document : JSON.stringify(document),
  })

test('every kind of evidence verifies, from a file or stdin, with either implementation', async () => {
  for (const [i, { plain, guilty }] of samples.entries()) {
    const document = { schema: 1, clusterId, evidence: plain }
    const file = bench.file(`${i}.json`, JSON.stringify(document))
    const outcome = await bench.musig([
      'verify',
      'evidence',
      file,
      '--manifest',
      manifest,
      '--json',
      '--bls',
      (isLongRun ? i % 2 === 1 : i === 1) ? 'noble' : 'blst',
    ])
    assert.is(outcome.code, 0, outcome.stdout + outcome.stderr)
    const verdict = jsonOf(outcome)
    assert.equal(
      [verdict['schema'], verdict['valid'], verdict['kind'], verdict['signers']],
      [1, true, plain['type'], guilty],
    )
    assert.ok((verdict['batchIds'] as string[]).every((id) => /^[0-9a-f]{64}$/.test(id)))
  }
  const [doubleVote] = samples
  const bare = await verify(doubleVote?.plain, [])
  assert.is(bare.code, 0)
  assert.match(bare.stdout, /^Valid: double-vote, by signer 1\n/)
  assert.match(bare.stdout, /signed two different views for one batch/)
})

test('two endorsements in one ballot verify with the tolerance 1/3', async () => {
  const options = { n: 4, tolerance: '1/3', fanout: 2, regions: [], timing: {}, deltaMs: 0 }
  const third = new Liars(liars.crypto, getSigners(liars.crypto, options))
  const file = bench.file('third.json', JSON.stringify(manifestToJson(third.manifest)))
  const input = JSON.stringify(toJson(evidenceCodec(third.manifest.clusterId), third.doubleEndorsement()))
  const outcome = await bench.musig(['verify', 'evidence', '-', '--manifest', file], { input })
  assert.is(outcome.code, 0, outcome.stdout + outcome.stderr)
  assert.match(outcome.stdout, /^Valid: double-endorsement, by signer 1\n/)
  assert.match(outcome.stdout, /endorsed two values in ballot 2/)
})

test('tampered evidence proves nothing: exit code 1 with the reason', async () => {
  const [doubleVote, , doubleAccept] = samples.map(({ plain }) => plain)
  if (!doubleVote || !doubleAccept) throw new Error('no samples')
  for (const [document, reason] of [
    [{ ...doubleVote, second: doubleVote['first'] }, /not in canonical order/],
    [{ ...doubleVote, batchId: 'cd'.repeat(32) }, /does not verify|ascending/],
    [{ ...doubleAccept, ballot: 3 }, /does not verify/],
    [{ clusterId: 'cd'.repeat(32), evidence: doubleVote }, /different cluster/],
  ] as const) {
    const outcome = await verify(document)
    assert.is(outcome.code, 1, outcome.stdout + outcome.stderr)
    const verdict = jsonOf(outcome)
    assert.equal([verdict['valid'], verdict['signers'], verdict['batchIds']], [false, [], []])
    assert.match(String(verdict['reason']), reason)
  }
  const text = await verify({ ...doubleAccept, ballot: 3 }, [])
  assert.is(text.code, 1)
  assert.match(
    text.stdout,
    /^INVALID: this double-accept proves nothing: the first accepts: its signature does not verify/,
  )
})

test('malformed evidence gives exit code 2 and a one-line error', async () => {
  const [doubleVote] = samples.map(({ plain }) => plain)
  for (const [document, reason] of [
    ['{', /not JSON/],
    ['[]', /not evidence/],
    [{ evidence: {} }, /type/],
    [{ type: 'murder' }, /not one of double-vote/],
    [{ schema: 2, evidence: doubleVote }, /schema 2 is not supported/],
    [{ ...doubleVote, more: 1 }, /more/],
  ] as const) {
    const outcome = await verify(document)
    assert.is(outcome.code, 2, outcome.stdout + outcome.stderr)
    assert.match((jsonOf(outcome)['error'] as { message: string }).message, reason)
  }
})

test('without a cluster, the command asks for the manifest, and not for a new cluster', async () => {
  const { code, stderr } = await bench.musig(['verify', 'evidence', '-'], { input: JSON.stringify(samples[0]?.plain) })
  assert.is(code, 2)
  assert.match(stderr, '--manifest')
  assert.not.match(stderr, 'cluster up')
})

test('a folder is valid if all its proofs are, and each proof names the key of its signer', async () => {
  const folder = join(dirname(manifest), 'proofs')
  const run = (...more: string[]) => bench.musig(['verify', 'evidence', folder, '--manifest', manifest, ...more])
  mkdirSync(folder)
  assert.match((await run()).stderr, /has\s+no\s+proof/)
  writeFileSync(join(folder, 'manifest.json'), '{}')
  writeFileSync(join(folder, 'b.json'), JSON.stringify(samples[0]?.plain))
  const { name = '', publicKey = new Uint8Array() } = liars.manifest.signers[1] ?? {}
  const one = await run()
  assert.is(one.code, 0, one.stderr)
  assert.match(one.stdout, `key ${toHex(publicKey).slice(0, 8)}`)
  writeFileSync(join(folder, 'a.json'), JSON.stringify({ clusterId: '0'.repeat(64), evidence: samples[0]?.plain }))
  const both = await run('--json')
  const { valid, proofs } = jsonOf(both) as { valid: boolean; proofs: { keys: unknown }[] }
  assert.equal([both.code, valid], [1, false])
  assert.equal(
    proofs.map(({ keys }) => keys),
    [[], [{ signer: 1, name, publicKey: toHex(publicKey) }]],
  )
})

test('the summary of contradictory votes says what the quoted votes say', async () => {
  for (const { plain } of samples.filter((sample) => sample.plain['type'] === 'incoherent-votes')) {
    const text = (await verify(plain, [])).stdout.replace(/\s+/g, ' ')
    const [, voted, first] = /vote on (\w+): (\w+) arrived before/.exec(text) ?? []
    assert.match(
      text,
      `both orders of two batches (each vote puts ${voted === first ? 'its own' : 'the other'} batch first)`,
    )
  }
})

test.run()
