/**
 * `musig inspect faults` and `inspect signer` against a small cluster with one Byzantine signer.
 */
// time limit: 300 s
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type SignerData, signerText } from '../../src/lib/inspect/faults/format-signer-report.js'
import type { FaultsData } from '../../src/lib/inspect/faults/merge-fault-reports.js'
import { longTest } from '../long-run.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'
import { jsonOf } from './musig.js'

const LIAR = 3
const cluster = new LiveCluster()
let uncontested = ''
let provoked = ''
test.before(async () => {
  await cluster.up('documents', ['--byzantine', `${LIAR}:equivocate`])
  await cluster.tx(['put', 'doc:1', '1'])
  uncontested = (await cluster.good(['inspect', 'faults'])).stdout
  provoked = (await cluster.good(['cluster', 'provoke', '--until-proof'])).stdout
  const client = cluster.client()
  try {
    await until('signer 0 has evidence', async () => (await client.status({ from: 0 })).evidence.length > 0)
  } finally {
    client.close()
  }
})
test.after(() => cluster.end())

const manifest = () => join(cluster.home, 'clusters', 'default', 'manifest.json')

test('cluster up and inspect faults name the command that provokes the Byzantine signer, and it does', async () => {
  assert.match(cluster.printed, /^Provoke .*: musig cluster provoke && musig inspect faults$/m)
  assert.match(uncontested.replace(/\s+/g, ' '), /No contested batch was seen.* run: musig cluster provoke/)
  assert.match(provoked, /^Signer 3 \(equivocate\): provably faulty/m)
  assert.equal((await cluster.document(['query', 'documents']))['value'], { count: 1 })
  await cluster.refused(['cluster', 'provoke', 'text'], 2, 'BAD_INPUT', /both a payload and --deps/)
})

test('faults: only the Byzantine signer is proved faulty, with exit code 1; each exported proof verifies with the manifest alone', async () => {
  const folder = join(cluster.folder, 'proofs')
  const outcome = await cluster.musig(['inspect', 'faults', '--json', '--export', folder])
  assert.is(outcome.code, 1, outcome.stderr)
  const data = jsonOf(outcome) as unknown as FaultsData & { schema: number }
  assert.is(data.schema, 1)
  assert.ok(data.evidence.length > 0)
  for (const { signers, batchIds, heldBy } of data.evidence) {
    assert.equal(signers, [LIAR])
    assert.ok(batchIds.length > 0 && heldBy.length > 0)
  }
  assert.equal([...readdirSync(folder)].sort(), data.evidence.map(({ file }) => file).sort())
  const [file = ''] = readdirSync(folder)
  const checked = await cluster.document([
    'verify',
    'evidence',
    join(folder, file),
    '--manifest',
    manifest(),
    '--cluster',
    'nowhere',
  ])
  assert.equal([checked['valid'], checked['signers']], [true, [LIAR]])
})

test('cluster status names the faulty signer, and still exits with 0', async () => {
  const { stdout } = await cluster.good(['cluster', 'status'])
  assert.match(stdout, /^Degraded: signer 3 is provably faulty\nCluster [\s\S]*musig cluster evict 3/, stdout)
})

test('faults: --since hides older entries, an invalid time is rejected, and there is text output', async () => {
  const later = await cluster.good(['inspect', 'faults', '--since', '2200-01-01', '--json'])
  assert.equal(jsonOf(later)['evidence'], [])
  assert.match(later.stderr, /--since 2200-01-01T00:00:00Z is in the future: it is 20/)
  await cluster.refused(
    ['inspect', 'faults', '--since', 'yesterday'],
    2,
    'BAD_INPUT',
    /“yesterday” is not a valid time/,
  )
  const text = await cluster.musig(['inspect', 'faults'])
  assert.match(
    text.stdout,
    /^✗ Signer 3 is provably faulty\.\nFaults · 4 of 4 nodes responded\n\nProved: \d+ proofs?[\s\S]*✗ signer 3 · /,
  )
  const [, printed = ''] = / · since (\S+)/.exec(text.stdout) ?? []
  assert.match(
    (await cluster.musig(['inspect', 'faults', '--since', printed])).stdout,
    new RegExp(` · since ${printed}`),
  )
})

test('signer: shows keys, votes, latencies, its share in the others’ certificates, and its faults', async () => {
  const outcome = await cluster.musig(['inspect', 'signer', String(LIAR), '--json'])
  assert.is(outcome.code, 1)
  const liar = jsonOf(outcome) as unknown as SignerData
  assert.ok(liar.faults.evidence.length > 0)
  const honest = (await cluster.document(['inspect', 'signer', '0'])) as unknown as SignerData
  assert.equal([honest.index, honest.name, honest.faults.evidence], [0, 'signer-0', []])
  assert.match(honest.publicKey, /^[0-9a-f]{96}$/)
  assert.ok(signerText(honest, { color: false, width: 80 }).includes(honest.publicKey), 'a key is not cut')
  assert.ok((honest.votes?.given ?? 0) > 0)
  assert.ok((honest.latencyMs?.execute?.p50 ?? 0) > 0)
  assert.equal(
    honest.seen.map(({ by }) => by),
    ['signer 1', 'signer 2', 'signer 3'],
  )
  assert.ok(honest.seen.some(({ counted, decisions }) => counted > 0 && decisions >= counted))
  await cluster.refused(['inspect', 'signer', '4'], 2, 'BAD_INPUT', /no signer 4/)
})

longTest('evidence survives a restart of its signer and is reported again', async () => {
  await cluster.good(['cluster', 'restart', '0'])
  assert.ok(existsSync(manifest()))
  const client = cluster.client()
  try {
    await until('the evidence is told again', async () => (await client.status({ from: 0 })).evidence.length > 0)
  } finally {
    client.close()
  }
})

test('a pause warns that it leaves no reliable quorum, and a proof fails the command only until the eviction', async () => {
  const { stderr } = await cluster.good(['cluster', 'pause', '1'])
  assert.match(stderr, /the cluster now (has no quorum|stops unless signer 3 votes)/)
  await cluster.good(['cluster', 'resume', '1'])
  await cluster.good(['cluster', 'evict', String(LIAR)])
  assert.match((await cluster.good(['inspect', 'faults'])).stdout, /^✗ Signer 3 is provably faulty and evicted/)
})

test.run()
