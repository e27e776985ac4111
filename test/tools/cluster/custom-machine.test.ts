// time limit: 300 s
/**
 * Clusters that run a user's state machine, as a module and as a subprocess. The state machine is
 * stored with the cluster, and no failure of a subprocess stops a signer.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { longTest } from '../../long-run.js'
import { until } from '../../until.js'

const MODULE = `
import { createHash } from 'node:crypto'
let texts = []
export default class {
  check({ payload }) { return payload.length > 0 ? undefined : 'an empty payload' }
  apply({ payload }, { heights }) {
    const text = Buffer.from(payload).toString()
    if (text === 'throw') throw new Error('as was asked')
    texts.push(text)
    return { ok: true, result: { count: texts.length, height: heights.get('list') } }
  }
  query(path) { return path === 'texts' ? texts : undefined }
  digest() { return createHash('sha256').update(JSON.stringify(texts)).digest() }
  snapshot() { return Buffer.from(JSON.stringify(texts)) }
  restore(snapshot) { texts = JSON.parse(Buffer.from(snapshot).toString()) }
}
`

const bench = new LiveCluster()
const file = bench.file('list.js', MODULE)
const program = bench.file(
  'obeys',
  readFileSync(fileURLToPath(new URL('../../fixtures/machine/obeys', import.meta.url)), 'utf8'),
  0o700,
)
const cluster = (...args: string[]) => bench.document(['cluster', ...args])
const submit = (text: string, ...more: string[]) =>
  bench.musig(['tx', 'submit', text, '--deps', 'list', '--json', ...more])
const status = async () => (await cluster('status')) as unknown as ClusterStatus
const logOf = (signer: number) => join(bench.home, `clusters/default/logs/${signer}.log`)
const receiptOf = (stdout: string) => JSON.parse(stdout).receipt

test.after(() => bench.end())

/** The processes whose command line holds this text. */
function running(text: string): string[] {
  const lines = execFileSync('ps', ['-A', '-ww', '-o', 'pid=,args='], { encoding: 'utf8' }).split('\n')
  return lines.filter((line) => line.includes(text) && !line.includes('ps -A'))
}

test('four signers in two processes run a module, each with its own module variables', async () => {
  await cluster('up', '-n', '4', '--tolerance', '1/2', '--pack', '2', '--allow-unsandboxed', '--machine', file)
  assert.equal(receiptOf((await submit('one')).stdout), { ok: true, result: { count: 1, height: 1 } })
  assert.equal(receiptOf((await submit('two')).stdout), { ok: true, result: { count: 2, height: 2 } })
  const rejected = await submit('')
  assert.is(rejected.code, 1)
  assert.match(rejected.stdout, /an empty payload/)
  assert.equal((await bench.document(['query', 'texts']))['value'], ['one', 'two'])
  await until(
    'equal digests',
    async () => new Set((await status()).signers.map(({ machineDigest }) => machineDigest)).size === 1,
  )
})

test('an exception in the module becomes a receipt, and no signer stops', async () => {
  const { code, stdout } = await submit('throw')
  assert.is(code, 1)
  assert.equal(receiptOf(stdout), { ok: false, reason: 'the state machine failed' })
  const { ready } = await status()
  assert.ok(ready)
  const log = join(bench.home, 'clusters/default/logs/0-1.log')
  await until('the log says what was thrown', () => readFileSync(log, 'utf8').includes('as was asked'))
})

test('the cluster rejects a different state machine file', async () => {
  await cluster('down')
  writeFileSync(file, `${MODULE}// changed\n`)
  await bench.refused(
    ['cluster', 'up', '--allow-unsandboxed', '--machine', file],
    2,
    'BAD_INPUT',
    /runs the state machine sha256:[0-9a-f]{12}, but .*list\.js is sha256:[0-9a-f]{12}/,
  )
  await bench.refused(['cluster', 'up', '--machine', 'ledger'], 2, 'BAD_INPUT', /already exists with --machine sha256:/)
})

longTest('the cluster keeps its own copy of the state machine file', async () => {
  writeFileSync(file, 'export default 1')
  await cluster('up')
  assert.equal((await bench.document(['query', 'texts']))['value'], ['one', 'two'])
  writeFileSync(file, MODULE)
  assert.is((await cluster('up', '--allow-unsandboxed', '--machine', file))['started'], 0)
})

test('no cluster is created from a file that is not a state machine', async () => {
  await cluster('rm')
  const bad = bench.file('bad.js', 'export default class { check() {} }')
  await bench.refused(
    ['cluster', 'up', '--allow-unsandboxed', '--machine', bad],
    2,
    'BAD_INPUT',
    /has no method “apply”/,
  )
  const mute = bench.file('mute', '#!/bin/sh\nexit 1\n', 0o700)
  await bench.refused(['cluster', 'up', '--allow-unsandboxed', '--machine', mute], 2, 'BAD_INPUT', /exited with code 1/)
  assert.not.ok(existsSync(join(bench.home, 'clusters/default')))
})

longTest('killing a signer ends its subprocesses, and killed subprocesses are replaced with their state', async () => {
  await cluster('up', '-n', '5', '--tolerance', '1/2', '--allow-unsandboxed', '--machine', program)
  const copy = join(bench.home, 'clusters/default/machine/obeys')
  assert.ok(existsSync(copy))
  assert.ok((await submit('one')).code === 0)
  // Each signer has one instance with the state, and one for `check`.
  assert.is(running(`node ${copy}`).length, 10)
  assert.equal(receiptOf((await submit('long number')).stdout), { ok: false, reason: 'the state machine failed' })
  // Another signer may have answered first.
  await until('signer 0 says why', async () =>
    /the number 9007199254740993, which cannot be represented exactly/.test(
      (await status()).signers[0]?.machine?.lastFailure?.error ?? '',
    ),
  )
  assert.is((await cluster('up', '--allow-unsandboxed', '--machine', program))['started'], 0)
  await cluster('kill', '0')
  await until('the end of the program of signer 0', () => running(`node ${copy}`).length === 8)
  await cluster('restart', '0')

  const { signers } = await status()
  const victim = signers[1]?.pid
  const children = execFileSync('pgrep', ['-P', String(victim)], { encoding: 'utf8' })
  execFileSync('kill', ['-9', ...children.trim().split('\n')])
  const deaths = () => readFileSync(logOf(1), 'utf8').match(/"message":"[^"]*obeys was terminated by SIGKILL/g)?.length
  await until('the end of both subprocesses', () => deaths() === 2)
  assert.ok((await submit('two', '--to', '1')).code === 0)
  assert.is((await status()).signers[1]?.pid, victim)
  await until(
    'equal digests',
    async () => new Set((await status()).signers.map(({ machineDigest }) => machineDigest)).size === 1,
  )
})

longTest(
  'a transaction that crashes the subprocess halts the signers, also after a restart, and gets no receipt',
  async () => {
    const { code, stdout } = await submit('die loudly', '--to', '0', '--timeout', '5000')
    assert.is.not(code, 0)
    assert.not.match(stdout, /"receipt"/)
    const fatalOf = async () => (await status()).signers.map(({ machine }) => machine?.fatal?.[0])
    await until('the halt of all signers', async () => (await fatalOf()).every((fatal) => fatal !== undefined))
    const [fatal] = await fatalOf()
    assert.match(
      fatal?.reason ?? '',
      `was terminated by SIGTERM; last stderr output: the last words (during apply of transaction ${fatal?.txId})`,
    )
    assert.match(readFileSync(logOf(0), 'utf8'), /"machine":"the last words"/)
    await cluster('kill', '0')
    await bench.musig(['cluster', 'restart', '0'])
    await until('the halt of signer 0', async () => (await fatalOf())[0]?.txId === fatal?.txId)
    assert.is(new Set((await status()).signers.map(({ machineDigest }) => machineDigest)).size, 1)
    const copy = join(bench.home, 'clusters/default/machine/obeys')
    await until('no leftover subprocesses', () => running(`node ${copy}`).length === 10)
  },
)

test.run()
