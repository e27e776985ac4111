// time limit: 480 s
/**
 * Signers that share a process, through the command line: a command for one signer affects only
 * that signer.
 */
import { spawn } from 'node:child_process'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { BIN } from '../../commands/musig.js'
import { until } from '../../until.js'

const bench = new LiveCluster()
test.after(() => bench.end())

const status = async () => (await bench.document(['cluster', 'status'])) as unknown as ClusterStatus
const states = async () => (await status()).signers.map(({ state }) => state)
const pids = async () => (await status()).signers.map(({ pid }) => pid)

test('killing a signer spares the others in its process; up restarts it separately, and after down all share a process again', async () => {
  await bench.good(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--pack', '5'])
  const shown = await bench.good(['cluster', 'status'])
  assert.match(shown.stdout, /^The signers share one process; .*\n.* musig cluster down && musig cluster up --pack 1$/m)
  const [shared] = await pids()
  assert.equal(await pids(), Array(5).fill(shared))

  const { stdout } = await bench.good(['cluster', 'kill', '0'])
  assert.match(stdout, /^Signer 0 is killed \(process \d+\)\.\n$/)
  assert.equal(await states(), ['down', 'ready', 'ready', 'ready', 'ready'])
  assert.is((await bench.tx(['open', 'alice', '100'])).status, 'executed')

  assert.is((await bench.document(['cluster', 'up']))['started'], 1)
  const [apart, ...others] = await pids()
  assert.ok(apart !== shared && apart !== null)
  assert.equal(others, Array(4).fill(shared))
  // Another signer now reports the figures of the process that this signer left.
  const { signers } = await status()
  const metrics = await (await fetch(`${signers[1]?.url}/metrics`)).text()
  assert.match(metrics, /^process_resident_memory_bytes/m)

  await bench.good(['cluster', 'down'])
  await bench.good(['cluster', 'up'])
  assert.is(new Set(await pids()).size, 1)
})

test('all signers of a shared process can be paused, and the process exits once the last has left it', async () => {
  const [shared] = await pids()
  await bench.good(['cluster', 'pause', '0', '1', '2', '3', '4'])
  assert.equal(await states(), Array(5).fill('paused'))
  const { stderr } = await bench.good(['cluster', 'up'])
  assert.match(
    stderr,
    /^Warning: paused, and unresponsive to the other nodes: 0, 1, 2, 3, 4; .* musig cluster resume 0 1 2 3 4$/m,
  )
  assert.throws(() => process.kill(shared ?? 0, 0), /ESRCH/)
  const { stdout } = await bench.good(['cluster', 'kill', '0,', '2'])
  assert.match(stdout, /^Signers 0, 2 are killed \(processes \d+, \d+\)\.\n$/)
  assert.equal(await states(), ['down', 'paused', 'down', 'paused', 'paused'])
  assert.is((await bench.musig(['cluster', 'status'])).code, 1, 'there is no quorum')
  await bench.good(['cluster', 'down'])
  await bench.good(['cluster', 'up'])
})

test('interrupting a command for some of the signers leaves all of them unchanged', async () => {
  const child = spawn(process.execPath, [BIN, 'cluster', 'pause', '0', '1'], {
    env: { ...process.env, MUSIG_HOME: bench.home },
    stdio: 'ignore',
  })
  const ended = new Promise((resolve) => child.on('close', resolve))
  const record = join(bench.home, 'clusters', 'default', 'cluster.json')
  await until(
    'two are on their way',
    () => (JSON.parse(readFileSync(record, 'utf8')) as { apart: number[] }).apart.length === 2,
  )
  child.kill('SIGINT')
  assert.is(await ended, 130)
  assert.equal(await states(), Array(5).fill('ready'))
  await bench.good(['cluster', 'down'])
  await bench.good(['cluster', 'up'])
})

test('a restarted signer gets its own process; admission and eviction work with shared processes', async () => {
  const [shared] = await pids()
  await bench.good(['cluster', 'restart', '3'])
  const after = await pids()
  assert.equal(
    [0, 1, 2, 4].map((signer) => after[signer] === shared),
    [true, true, true, true],
  )
  assert.is.not(after[3], shared)
  await bench.good(['cluster', 'admit'])
  // A quorum completes the reconfiguration, even with a signer cut off.
  await bench.good(['cluster', 'partition', '5'])
  await bench.good(['cluster', 'evict', '1', '--force'])
  await bench.good(['cluster', 'heal'])
  assert.is((await bench.tx(['open', 'bob', '100'])).status, 'executed')
  await bench.refused(
    ['cluster', 'kill', '1'],
    2,
    'BAD_INPUT',
    /signer 1 was evicted in epoch 2 and no longer participates/,
  )
  await until(
    'the one that was cut off has come after',
    async () => (await states()).join() === 'ready,evicted,ready,ready,ready,ready',
  )
})

test('an unreadable file stops no signer, and a start that fails because of it names the file’s signer', async () => {
  const folder = join(bench.home, 'clusters', 'default')
  const file = join(folder, 'processes', '0-4.json')
  const [shared] = await pids()
  renameSync(file, `${file}.gone`)
  process.kill(shared ?? 0, 'SIGUSR2')
  await until('the line in the log', () =>
    readFileSync(join(folder, 'logs', '0-4.log'), 'utf8').includes('keep running'),
  )
  assert.equal(await states(), ['ready', 'evicted', 'ready', 'ready', 'ready', 'ready'])

  await bench.good(['cluster', 'down'])
  writeFileSync(join(folder, 'signers', '2', 'key.json'), '{}', { mode: 0o600 })
  const { stderr } = await bench.musig(['cluster', 'up'])
  assert.match(stderr, /signer 2 stays down: .*signers\/2\/key\.json/)
  assert.equal(await states(), ['ready', 'evicted', 'down', 'ready', 'ready', 'ready'])
})

test.run()
