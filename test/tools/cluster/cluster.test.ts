// runs in CI
// time limit: 300 s
// slow cases run in CI
/**
 * The life cycle of a local cluster through the built command line: start, faults, stop, restart
 * and removal, and the rejection of bad input.
 */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { Client } from '../../../src/lib/client/client.js'
import { processStartTime, takeLock } from '../../../src/lib/system/lock-file.js'
import type { ClusterRecord } from '../../../src/lib/tools/cluster/cluster-folder.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { Bench, BIN, jsonOf, type Outcome } from '../../commands/musig.js'
import { longTest } from '../../long-run.js'
import { until } from '../../until.js'

const bench = new Bench()
const clusterFolder = (name = 'default') => join(bench.home, 'clusters', name)
const cluster = (...args: string[]) => bench.musig(['cluster', ...args, '--json'])

test.after(async () => {
  for (const name of existsSync(join(bench.home, 'clusters')) ? readdirSync(join(bench.home, 'clusters')) : [])
    await cluster('rm', '--cluster', name)
  bench.remove()
})

function done(outcome: Outcome): Record<string, unknown> {
  assert.is(outcome.code, 0, outcome.stderr + outcome.stdout)
  return jsonOf(outcome)
}

function refused(args: string[], exitCode: number, code: string, reason: RegExp): Promise<void> {
  return bench.refused(['cluster', ...args], exitCode, code, reason)
}

async function statusOf(name = 'default'): Promise<ClusterStatus> {
  const status = jsonOf(await cluster('status', '--cluster', name)) as unknown as ClusterStatus
  assert.ok(status.signers, JSON.stringify(status))
  return status
}

function recordOf(name = 'default'): ClusterRecord {
  return JSON.parse(readFileSync(join(clusterFolder(name), 'cluster.json'), 'utf8'))
}

/** Whether a process is running. A zombie process does not count. */
function runs(pid: number | null): boolean {
  try {
    process.kill(pid ?? -1, 0)
    return !existsSync('/proc/self/stat') || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

/** Puts a document through any signer. */
async function put(id: string, to?: number): Promise<string> {
  const client = new Client({ clusterFile: join(clusterFolder(), 'cluster.json') })
  try {
    const payload = utf8(JSON.stringify({ op: 'put', id, document: { by: 'test' } }))
    const result = await client.submit(
      { deps: [`doc:${id}`], payload, client: null, nonce: randomBytes(8), expiry: null, signature: null },
      { to },
    )
    assert.is(result.status, 'executed')
    assert.equal(result.receipt?.ok, true)
    return result.txId
  } finally {
    client.close()
  }
}

/** The status after the first start, and a transaction that was executed then. */
let first: { up: ClusterStatus; txId: string }

/** Asserts that a restarted cluster has its state, and its keys and ports except a moved port. */
async function assertUnchanged({ signers }: ClusterStatus, moved?: number): Promise<void> {
  const identities = (all: ClusterStatus['signers']) =>
    all.map(({ publicKey, url }, i) => [publicKey, i === moved || url])
  assert.equal(identities(signers), identities(first.up.signers))
  const client = new Client({ clusterFile: join(clusterFolder(), 'cluster.json') })
  try {
    assert.is((await client.show(first.txId, { from: 0 })).status, 'executed')
  } finally {
    client.close()
  }
}

test('up, twice, kill, submit and restart', async () => {
  const up = done(
    await bench.process(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--machine', 'documents', '--json']),
  ) as unknown as ClusterStatus & {
    created: boolean
    started: number
  }
  assert.is(up.created, true)
  assert.is(up.started, 5)
  assert.is(up.ready, true)
  assert.equal([up.n, up.quorum, up.crashBound, up.asyncByzantineBound, up.syncByzantineBound], [5, 4, 1, 0, 2])
  assert.ok(up.signers.every(({ state, pid }) => state === 'ready' && runs(pid)))
  assert.is(new Set(up.signers.map(({ pid }) => pid)).size, 5, 'by default each signer has its own process')

  const again = done(await cluster('up'))
  assert.equal([again['created'], again['started']], [false, 0])

  const victim = up.signers[1]?.pid ?? 0
  assert.equal(done(await cluster('kill', '1')), {
    schema: 1,
    cluster: 'default',
    signers: [1],
    peers: [],
    pid: victim,
  })
  assert.not.ok(runs(victim))
  await refused(['kill', '1'], 2, 'BAD_INPUT', /signer 1 does not run/)
  const txId = await put('a', 0)
  const hurt = await statusOf()
  assert.equal(
    hurt.signers.map(({ state }) => state),
    ['ready', 'down', 'ready', 'ready', 'ready'],
  )
  assert.is(hurt.ready, true)

  const running = hurt.signers[2]?.pid
  assert.equal(done(await cluster('restart', '1', '2')), {
    schema: 1,
    cluster: 'default',
    signers: [1, 2],
    peers: [],
    pid: running,
  })
  const healed = await statusOf()
  assert.equal([healed.signers[1]?.state, healed.signers[2]?.state], ['ready', 'ready'])
  await put('b', 1)
  const logs = await bench.musig(['cluster', 'logs', '0', '--tx', txId.slice(0, 10)])
  assert.match(logs.stdout, new RegExp(`executed .*${txId}`))
  first = { up, txId }
})

longTest('down, and up again with the same keys, ports and state', async () => {
  const pids = (await statusOf()).signers.map(({ pid }) => pid)
  assert.is(done(await cluster('down'))['stopped'], 5)
  assert.not.ok(pids.some(runs))
  assert.is(done(await cluster('down'))['stopped'], 0)
  const down = await statusOf()
  assert.is(down.ready, false)
  assert.ok(down.signers.every(({ state, pid }) => state === 'down' && pid === null))

  await assertUnchanged(done(await cluster('up')) as unknown as ClusterStatus)
})

test('only the owner can read the cluster’s files, which record its processes and mark insecure keys', () => {
  const record = recordOf()
  assert.is(record.n, 5)
  for (const path of ['cluster.json', 'token', record.signers[0]?.key ?? ''])
    assert.is(statSync(join(clusterFolder(), path)).mode & 0o777, 0o600)
  assert.is(JSON.parse(readFileSync(join(clusterFolder(), record.signers[0]?.key ?? ''), 'utf8')).insecure, true)
  assert.ok(record.signers.every(({ pid }) => runs(pid)))
})

test('flags that differ from those of the existing cluster are rejected', async () => {
  await refused(['up', '-n', '4'], 2, 'BAD_INPUT', /already exists with -n 5, not 4/)
  await refused(['up', '--tolerance', '2/3'], 2, 'BAD_INPUT', /already exists with --tolerance 1\/2/)
  await refused(['up', '--seed', 'x'], 2, 'BAD_INPUT', /not created from this --seed/)
  await refused(['up', '--pack', '5'], 2, 'BAD_INPUT', /runs with --pack 1/)
  assert.is(done(await cluster('up', '-n', '5', '--tolerance', '0.5', '--tree', 'random'))['started'], 0)
})

test('a process that reused a stored PID is left alone, and a signer without a stored PID is found', async () => {
  const record = recordOf()
  const orphan = record.signers[2]?.pid ?? 0
  const path = join(clusterFolder(), 'cluster.json')
  writeFileSync(
    path,
    JSON.stringify({ ...record, signers: record.signers.map((signer) => ({ ...signer, pid: process.pid })) }),
  )
  writeFileSync(`${clusterFolder()}.lock`, JSON.stringify({ pid: process.pid, begun: 'long ago' }), { mode: 0o600 })
  assert.is((await statusOf()).signers[2]?.pid, orphan)
  assert.is(done(await cluster('down'))['stopped'], 5)
  assert.not.ok(runs(orphan))
  assert.not.ok(existsSync(`${clusterFolder()}.lock`))
})

test('a held lock blocks other commands', async () => {
  writeFileSync(
    `${clusterFolder()}.lock`,
    JSON.stringify({ pid: process.pid, begun: await processStartTime(process.pid) }),
    {
      mode: 0o600,
    },
  )
  await refused(['down'], 3, 'BUSY', new RegExp(`is being changed by process ${process.pid}`))
  writeFileSync(`${clusterFolder()}.lock`, 'torn', { mode: 0o600 })
  done(await cluster('down'))
})

test('a restart keeps keys, ports and state, except that it replaces and reports a port in use', async () => {
  const { url } = recordOf().signers[0] ?? { url: '' }
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(Number(new URL(url).port), '127.0.0.1', resolve))
  try {
    const outcome = await cluster('up')
    const status = done(outcome) as unknown as ClusterStatus
    const { signers, ready } = status
    await assertUnchanged(status, 0)
    assert.is(ready, true)
    assert.is.not(signers[0]?.url, url)
    assert.match(
      outcome.stderr,
      new RegExp(`Warning: ${url} is in use by another process; signer 0 now listens on ${signers[0]?.url}`),
    )
  } finally {
    server.close()
  }
})

test('rm --dry-run reports and changes nothing; down --purge removes everything', async () => {
  const { pid } = (await statusOf()).signers[0] ?? { pid: null }
  const dry = done(await cluster('rm', '--dry-run'))
  assert.is((dry['wouldStop'] as number[]).length, 5)
  assert.ok((dry['wouldRemove'] as string[]).includes('manifest.json'))
  assert.ok(runs(pid))
  assert.equal(
    (done(await cluster('list'))['clusters'] as { cluster: string; running: number }[]).map(
      ({ cluster: name, running }) => [name, running],
    ),
    [['default', 5]],
  )
  done(await cluster('down', '--purge'))
  assert.not.ok(runs(pid))
  assert.equal(readdirSync(join(bench.home, 'clusters')), [])
  await refused(['status'], 2, 'NOT_FOUND', /there is no cluster “default”; start one with: musig cluster up/)
  await refused(['down'], 2, 'NOT_FOUND', /there is no cluster/)
})

longTest(
  'leftovers are cleaned up: processes whose folder was deleted, and the remains of an interrupted removal',
  async () => {
    const status = done(await cluster('up', '-n', '1', '--cluster', 'gone')) as unknown as ClusterStatus
    rmSync(clusterFolder('gone'), { recursive: true })
    await refused(['up', '--cluster', 'gone'], 2, 'BAD_INPUT', /stop them with: musig cluster rm --cluster gone$/)
    assert.is(done(await cluster('rm', '--cluster', 'gone'))['stopped'], 1)
    assert.not.ok(runs(status.signers[0]?.pid ?? null))
    const others = clusterFolder('.gone.by.0123456789ab.new')
    for (const folder of [clusterFolder('.gone.0123456789ab.new'), others]) mkdirSync(folder)
    done(await cluster('rm', '--cluster', 'gone'))
    assert.equal(readdirSync(join(bench.home, 'clusters')), ['.gone.by.0123456789ab.new'])
    rmSync(others, { recursive: true })
    await refused(['rm', '--cluster', 'gone'], 2, 'NOT_FOUND', /there is no cluster “gone”/)
  },
)

longTest('several signers in each process; a seed gives the same cluster again', async () => {
  const up = done(
    await cluster(
      'up',
      '-n',
      '5',
      '--tolerance',
      '1/2',
      '--pack',
      '3',
      '--seed',
      'a seed',
      '--regions',
      'eu,us',
      '--tree',
      'regional',
    ),
  ) as unknown as ClusterStatus
  assert.is(new Set(up.signers.map(({ pid }) => pid)).size, 2)
  const manifest = JSON.parse(readFileSync(join(clusterFolder(), 'manifest.json'), 'utf8'))
  assert.equal(
    manifest.signers.map(({ region }: { region: string }) => region),
    ['eu', 'us', 'eu', 'us', 'eu'],
  )
  assert.equal(done(await cluster('kill', '4'))['signers'], [4])
  assert.is(done(await cluster('up', '--seed', 'a seed'))['started'], 1)
  done(await cluster('rm'))
  const once = done(
    await cluster(
      'up',
      '-n',
      '5',
      '--tolerance',
      '1/2',
      '--pack',
      '5',
      '--seed',
      'a seed',
      '--regions',
      'eu,us',
      '--tree',
      'regional',
    ),
  ) as unknown as ClusterStatus
  assert.is(once.id, up.id)
  assert.equal(readFileSync(join(clusterFolder(), 'manifest.json'), 'utf8'), `${JSON.stringify(manifest, null, 2)}\n`)
  done(await cluster('rm'))
})

longTest('Ctrl-C during the start leaves no process and no folder', async () => {
  const child = spawn(process.execPath, [BIN, 'cluster', 'up', '-n', '5', '--tolerance', '1/2'], {
    env: { ...process.env, MUSIG_HOME: bench.home },
    stdio: 'ignore',
  })
  const ended = new Promise((resolve) => child.on('close', resolve))
  const startedPids = () =>
    existsSync(join(clusterFolder(), 'cluster.json')) ? recordOf().signers.flatMap(({ pid }) => pid ?? []) : []
  await until('all processes are started', () => startedPids().length === 5, 60_000, 5)
  const pids = startedPids()
  child.kill('SIGINT')
  assert.is(await ended, 130)
  assert.not.ok(pids.some(runs))
  assert.equal(readdirSync(join(bench.home, 'clusters')), [])
})

for (const [declare, more, isUp] of [
  [longTest, [], /Ctrl-C/],
  [test, ['--json'], /\n}\n$/],
] as const) {
  declare(
    `--foreground ${more.join(' ')} says when it is up and stays; Ctrl-C stops everything and keeps the data`,
    async () => {
      const child = spawn(process.execPath, [BIN, 'cluster', 'up', '-n', '1', '--foreground', ...more], {
        env: { ...process.env, MUSIG_HOME: bench.home },
        stdio: ['ignore', 'pipe', 'ignore'],
      })
      let stdout = ''
      const ended = new Promise((resolve) => child.on('close', resolve))
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        stdout += text
      })
      await until('it is up', () => isUp.test(stdout))
      const pid = recordOf().signers[0]?.pid ?? null
      assert.ok(runs(pid))
      // Hold the lock, as another command does while it restarts the only signer.
      const release = await takeLock(`${clusterFolder()}.lock`, () => 'busy')
      process.kill(pid ?? 0, 'SIGKILL')
      assert.is(
        await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 1500, 'it stays'))]),
        'it stays',
      )
      // Between the release and Ctrl-C, a running command could see that all processes have ended.
      child.kill('SIGSTOP')
      await release()
      child.kill('SIGINT')
      child.kill('SIGCONT')
      assert.is(await ended, 0)
      assert.type(pid, 'number')
      assert.not.ok(runs(pid))
      if (more.length > 0) assert.is((JSON.parse(stdout) as { ready: boolean }).ready, true)
    },
  )
}

test('a signer that cannot start is named, with its log, and the others are stopped', async () => {
  // All signers share this file, and none accepts it if other users may read it.
  chmodSync(join(clusterFolder(), 'token'), 0o644)
  const outcome = await cluster('up')
  assert.is(outcome.code, 3)
  assert.match(outcome.stderr, /Error: .*token/)
  assert.match(
    (jsonOf(outcome)['error'] as { message: string }).message,
    /^signer (\d) exited during startup: .*token.*; its log is .*\1\.log$/,
  )
  assert.ok((await statusOf()).signers.every(({ state }) => state === 'down'))
  done(await cluster('rm'))
})

test('wrong input is refused in one line and leaves nothing behind', async () => {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const busy = (server.address() as { port: number }).port
  try {
    await refused(['up', '--base-port', String(busy)], 2, 'BAD_INPUT', new RegExp(`port ${busy} is in use`))
  } finally {
    server.close()
  }
  await Promise.all([
    refused(['up', '-n', '0'], 2, 'BAD_INPUT', /greater than or equal to 1/),
    refused(['up', '--tolerance', '2/5', '--cluster', 'a'], 2, 'BAD_INPUT', /2\/5 is below 1\/2/),
    refused(['up', '--tolerance', '1', '--cluster', 'b'], 2, 'BAD_INPUT', /“1”/),
    refused(['up', '--delta', '60001'], 2, 'BAD_INPUT', /60000/),
    refused(['up', '--peers', '65'], 2, 'BAD_INPUT', /less than or equal to 64/),
    refused(
      ['up', '--confirm', '2', '--cluster', 'd'],
      2,
      'BAD_INPUT',
      /--confirm 2 applies to peers, and the cluster has none; add peers with --peers K/,
    ),
    refused(['up', '--peers', '1', '--confirm', '7', '--cluster', 'e'], 2, 'BAD_INPUT', /more than the quorum of 6/),
  ])
  await Promise.all([
    refused(
      ['up', '--byzantine', '0:mute'],
      2,
      'BAD_INPUT',
      /unknown attack strategy “mute”; choose one of silent, withhold, /,
    ),
    refused(['up', '--cluster', 'none', '--machine', './mine.js'], 2, 'NOT_FOUND', /mine\.js does not exist/),
    refused(
      ['up', '--cluster', 'none', '--machine', 'ledgr'],
      2,
      'BAD_INPUT',
      /neither ledger nor documents nor append nor an existing file/,
    ),
    refused(['up', '--regions', 'eu,,us'], 2, 'BAD_INPUT', /not a valid region name/),
    refused(['up', '--cluster', '../elsewhere'], 2, 'BAD_INPUT', /not a valid cluster name/),
    refused(['up', '--base-port', '65535', '--cluster', 'c'], 2, 'BAD_INPUT', /the highest is 65535/),
  ])
  assert.equal(readdirSync(join(bench.home, 'clusters')), [])
})

test.run()
