// time limit: 300 s
// runs in CI
/**
 * The errors that a new user is most likely to meet. Each test takes the command or the flags out of
 * the message, runs them as they are written, and checks that they help. The tests share one cluster.
 */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'
import { whyNoNamespace } from '../tools/cluster/namespace.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'
import { BIN } from './musig.js'

const bench = new LiveCluster()

/** Runs a command that must fail, and returns what it has printed. */
async function failure(command: string): Promise<string> {
  const { code, stdout, stderr } = await bench.here(command.split(' '))
  assert.is.not(code, 0, `musig ${command} has succeeded`)
  return stdout + stderr
}

/** Runs a command that must end with the exit code 0, and returns its stdout. */
async function success(command: string): Promise<string> {
  const { code, stdout, stderr } = await bench.musig(command.split(' '))
  assert.is(code, 0, `musig ${command}: ${stdout}${stderr}`)
  return stdout
}

function adviceIn(message: string, pattern = /: musig (.+)$/m): string {
  const [, advice] = pattern.exec(message) ?? []
  assert.ok(advice, `no advice like ${pattern} in: ${message}`)
  return advice
}

/** Checks that a command fails, and succeeds after the command that it has advised. */
async function helpsToRun(command: string, pattern?: RegExp): Promise<void> {
  await success(adviceIn(await failure(command), pattern))
  await success(command)
}

/** Checks that a command fails, and succeeds with the flags that it has advised. */
async function helpsToAdd(command: string, flags: RegExp): Promise<string> {
  return success(`${command} ${[...new Set((await failure(command)).match(flags))].join(' ')}`)
}

async function becomesHealthy(): Promise<void> {
  await until('the status has the exit code 0', async () => (await bench.here(['cluster', 'status'])).code === 0)
}

test.after(async () => {
  await bench.here(['cluster', 'rm', '--cluster', 'other'])
  await bench.end()
})

test('there is no key', () => helpsToRun('keys show'))

test('a command is misspelt', async () => {
  assert.match(await success(adviceIn(await failure('keys shwo'), /did you mean musig ([a-z]+ [a-z]+)/)), 'signer-0')
})

test('a flag is misspelt', async () => {
  const flag = adviceIn(await failure('cluster up --tolerence 1/3'), /\(see (\S+)\)/)
  assert.match((await bench.process(['cluster', 'up', flag])).stdout, '--tolerance')
})

test('others can read a key file', async () => {
  chmodSync(join(bench.home, 'keys', 'signer-0.json'), 0o644)
  const command = 'keys prove signer-0'
  assert.is(spawnSync('sh', ['-c', adviceIn(await failure(command), /(chmod \d+ \S+)/)]).status, 0)
  await success(command)
})

test('there is no cluster, and then no transaction to verify', async () => {
  await success(adviceIn(await failure('verify sig')))
  await helpsToRun('verify sig')
})

test('there is no cluster of that name', () => helpsToRun('tx submit --deps acct:alice --cluster other'))

test('an operation belongs to another state machine', async () => {
  await success(adviceIn(await failure('tx put note 1 --cluster other')))
  await success('query acct:alice --cluster other')
})

test('the cluster exists with other settings', () => helpsToRun('cluster up -n 1 --cluster other'))

test('there is nothing to submit', async () => {
  await success(adviceIn(await failure('tx submit --cluster other')))
  await success('query acct:alice --cluster other')
  await success('cluster rm --cluster other')
})

test('a port is in use', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const command = 'cluster up -n 1 --cluster other'
  const { port } = server.address() as AddressInfo
  assert.match(await failure(`${command} --base-port ${port}`), 'another --base-port, or leave it out')
  await success(command).finally(() => server.close())
  await success('cluster rm --cluster other')
})

test('a state machine would run outside the sandbox', async () => {
  const module = bench.file('plain.mjs', 'export const apply = () => ({ ok: true, result: null })')
  await helpsToAdd(`cluster up -n 1 --cluster other --machine ${module}`, /--allow-\S+/g)
  await success('cluster rm --cluster other')
})

test('the file of an export exists', async () => {
  await helpsToAdd(`state export ${bench.file('old.export', 'old')}`, /--force/g)
})

test('a name has a token already', async () => {
  const file = `--file ${join(bench.folder, 'access.json')}`
  await success(`access add shop ${file} --out ${join(bench.folder, 'first.token')}`)
  await helpsToRun(`access add shop ${file} --out ${join(bench.folder, 'second.token')}`)
})

test('a signer is paused', async () => {
  await success('cluster pause 1 2')
  await success(adviceIn(await failure('cluster status'), /resume with: musig (.+)$/m))
  await becomesHealthy()
})

test('the cluster is partitioned', async () => {
  await success('cluster partition 0,1,2/3,4,5,6')
  await success(adviceIn(await failure('cluster status'), /: musig (cluster heal.*)$/m))
  await becomesHealthy()
})

test('a transaction times out', async () => {
  await success('cluster partition 0,1,2/3,4,5,6')
  let [advice, attempts] = ['', 0]
  // A busy signer may not have proposed the transaction by the timeout. It then drops it, and nobody executes it.
  await until('a signer keeps a transaction beyond its timeout', async () => {
    advice = adviceIn(await failure(`tx open bob${attempts} 5 --timeout ${1000 * ++attempts}`))
    const { stdout } = await bench.here([...advice.split(' '), '--json'])
    return Boolean(JSON.parse(stdout).batchId)
  })
  await success('cluster heal')
  let shown = ''
  const isExecuted = async () => {
    const { stdout, stderr } = await bench.here(advice.split(' '))
    shown = stdout + stderr
    return /^Executed /.test(stdout)
  }
  await until(() => `musig ${advice} shows the execution, but it says: ${shown}`, isExecuted, 60_000, 500)
})

test('a read fails without a majority', async () => {
  await success('cluster kill 3 4 5 6')
  assert.match(await helpsToAdd('query acct:alice', /--no-[a-z]+/g), '"balance": 100')
})

test('an export fails without a majority', async () => {
  const file = join(bench.folder, 'unconfirmed.export')
  await helpsToAdd(`state export ${file}`, /--no-[a-z]+/g)
  assert.ok(existsSync(file))
})

test('some signers are down', async () => {
  await success(adviceIn(await failure('cluster status'), /down, run: musig (.+)$/m))
  await becomesHealthy()
})

test('the cluster is down, so a read gets no advice to ask fewer signers', async () => {
  await success('cluster down')
  const message = await failure('query acct:alice')
  assert.not.match(message, '--no-')
  assert.match(message, 'is the cluster up?')
  await success(adviceIn(await failure('cluster status'), /down, run: musig (.+)$/m))
  await success('query acct:alice')
})

const noNamespace = whyNoNamespace(['unshare'])
if (noNamespace) skipped(1, noNamespace)
else
  test('the machine lacks the loopback address', () => {
    const up = `'${process.execPath}' '${BIN}' cluster up -n 1 --cluster other`
    const env = { ...process.env, MUSIG_HOME: bench.home }
    const withoutLoopback = (script: string) =>
      spawnSync(
        'unshare',
        ['--net', 'sh', '-c', `ip link set lo up && ip address del 127.0.0.1/8 dev lo && ${script}`],
        {
          encoding: 'utf8',
          env,
        },
      )
    const advice = adviceIn(withoutLoopback(up).stderr, /127\.0\.0\.1: this machine lacks .* run: (.+)$/m)
    const { status, stderr } = withoutLoopback(`${advice} && ${up} && ${up.replace('up -n 1', 'rm')}`)
    assert.is(status, 0, stderr)
  })

test.run()
