// time limit: 300 s
/**
 * An admission command that is interrupted after it has submitted the reconfiguration: what it
 * prints, and that the next command completes its work.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  admitSigner,
  type SignerSetChange,
} from '../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { until } from '../../until.js'
import { bench, cluster, opened, ready } from './reconfiguration-fixture.js'

test.after(async () => {
  for (const name of ['cut', 'late']) await bench.musig(['cluster', 'rm', '--cluster', name])
  bench.remove()
})

test('the next command starts a signer that an interrupted command admitted but never started', async () => {
  const { client } = await opened('cut', '-n', '3')
  client.close()
  const file = join(bench.home, 'clusters', 'cut', 'cluster.json')
  const before = readFileSync(file, 'utf8')
  const first = await cluster<SignerSetChange>('admit', '--name', 'eve', '--cluster', 'cut')
  assert.equal([first.epoch, first.signer, first.n], [1, 3, 4])
  const { signers } = JSON.parse(readFileSync(file, 'utf8')) as { signers: { pid: number }[] }
  process.kill(signers[3]?.pid ?? 0, 'SIGKILL')
  // Restore the file, as if the command had not recorded the admission.
  writeFileSync(file, before)
  const meanwhile = await cluster<ClusterStatus>('status', '--cluster', 'cut')
  assert.equal([meanwhile.epoch, meanwhile.n, meanwhile.signers.length], [1, 4, 3])

  const { txId, ...again } = await cluster<SignerSetChange>('admit', '--cluster', 'cut')
  assert.equal([again.epoch, again.signer, again.n, txId], [1, 3, 4, null])
  // The new signer signs once it has reached its epoch and verified its log.
  const { n, signers: all } = await ready('cut')
  assert.equal([n, all.length], [4, 4])
})

test('a command that is interrupted while the new signer starts reports the admission and how to start the signer', async () => {
  const warnings: string[] = []
  const warn = (line: string) => void warnings.push(line)
  const stop = new AbortController()
  const record = join(bench.home, 'clusters', 'cut', 'cluster.json')
  // Interrupt once the reconfiguration is complete and recorded.
  const looking = setInterval(() => JSON.parse(readFileSync(record, 'utf8')).signers.length === 5 && stop.abort(), 5)
  // With the tolerance 1/2, a fifth signer weakens the cluster, and needs force.
  const options = { name: undefined, signal: stop.signal, force: true, warn }
  const reason = await admitSigner(bench.home, 'cut', options).catch((error: Error) => error.name)
  clearInterval(looking)
  assert.is(reason, 'AbortError')
  assert.equal(warnings, [
    'signer 4 was admitted but is not running; start it with: musig cluster restart 4 --cluster cut',
  ])
  await cluster('restart', '4', '--cluster', 'cut')
  const status = await cluster<ClusterStatus>('status', '--cluster', 'cut')
  assert.equal([status.n, status.signers.every(({ pid }) => pid !== null)], [5, true])
})

test('after an interruption without a quorum, the reconfiguration completes once there is one, and the next command starts the new signer', async () => {
  const { client } = await opened('late', '-n', '3')
  client.close()
  await cluster('kill', '2', '--cluster', 'late')
  const [warnings, stop] = [[] as string[], new AbortController()]
  const admitted = admitSigner(bench.home, 'late', {
    name: undefined,
    signal: stop.signal,
    force: true,
    // The first warning comes just before the reconfiguration is submitted.
    warn: (line) => {
      if (warnings.push(line) === 1) setTimeout(() => stop.abort(), 3_000)
    },
  })
  assert.match(
    await admitted.then(() => 'no error', String),
    /closed before the response arrived; the transaction may have happened/,
  )
  assert.equal(warnings, [
    'the cluster cannot commit a reconfiguration now: a quorum is 3 of 3 signers, but only 2 can vote (signer-2 is not responding)',
    'the reconfiguration may still be committed; to start the new signer then, repeat: musig cluster admit --cluster late',
  ])
  const status = () => cluster<ClusterStatus>('status', '--cluster', 'late')
  await cluster('restart', '2', '--cluster', 'late')
  await until('the change is made', async () => (await status()).epoch === 1, 60_000)
  const { n, signers, unstarted } = await status()
  assert.equal([n, signers.length, unstarted], [4, 3, 1])
  await cluster('admit', '--cluster', 'late')
  await ready('late')
  await bench.musig(['cluster', 'rm', '--cluster', 'late'])
})

test.run()
