// runs in CI
// time limit: 240 s
/** The commands order no upgrade that would fail, and the status shows what stands in its way. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withdrawPreparation } from '../../../../src/lib/node/execution/versions/preparation-request.js'
import { BIN, jsonOf } from '../../../commands/musig.js'
import { freePorts } from '../../../free-ports.js'
import { until } from '../../../until.js'
import { bench } from '../reconfiguration-fixture.js'
import { CounterCluster } from './counter-cluster.js'

const FIRST = `import 'musig:sandbox'
export function apply({ deps: [key], payload }, state) {
  state.set(key, JSON.parse(new TextDecoder().decode(payload)))
  return { ok: true, result: null }
}`
const SECOND = `${FIRST}
export const dataVersion = 2
export const migrate = (key, code) => [[key, code], ['code:' + code, key]]`

const cluster = new CounterCluster('default')
const second = bench.file('2.mjs', SECOND)
const at = (name: string) => join(bench.folder, name)
const put = (key: string, code: string) => cluster.client.submitJson(code, { deps: [key], timeoutMs: 60_000 })

async function expectExit(code: number, ...args: string[]): Promise<string> {
  const { stdout, stderr, ...outcome } = await bench.here(args)
  assert.is(outcome.code, code, stdout + stderr)
  return (stdout + stderr).replace(/\s+/g, ' ')
}

async function awaitStatus(expected: RegExp): Promise<void> {
  let shown = ''
  const isShown = async () => {
    shown = (await bench.here(['cluster', 'status'])).stdout
    return expected.test(shown)
  }
  await until(() => `${expected} in ${shown}`, isShown, 60_000, 200)
}

test.before(async () => {
  await cluster.musig('cluster', 'up', '-n', '1', '--machine', bench.file('1.mjs', FIRST))
  await put('saw', 'A')
})
test.after(() => cluster.remove().then(() => bench.remove()))

test('a row that is written after the approvals stops the upgrade, whether or not the signers prepare', async () => {
  const store = cluster.path('signers/0/store')
  const change = ['manifest', 'change', at('upgrade.json'), at('approval.json'), '--out', at('manifest.json')]
  await expectExit(0, 'manifest', 'propose', '--machine', second, '--out', at('upgrade.json'))
  await expectExit(0, 'machine', 'install', second, '--store', store)
  await expectExit(
    0,
    'manifest',
    'approve',
    at('upgrade.json'),
    '--keys',
    cluster.path('signers/0'),
    '--out',
    at('approval.json'),
  )
  await awaitStatus(/Preparation of the upgrade to sha256:\w+: ready at signer 0/)
  await put('drill', 'A')
  await awaitStatus(/^Healthy.*would FAIL at signer 0, on the key “drill”/s)
  for (const flags of [[], ['--force'], cluster.apiOf(0)])
    assert.match(await expectExit(1, ...change, ...flags), /nothing was ordered.*the key “drill”/)
  await withdrawPreparation(store)
  assert.match(await expectExit(1, ...change), /the rehearsal failed.*“code:A” twice\. /)
  assert.match(await expectExit(2, ...change, '--machine', at('1.mjs')), 'its digest is')
  assert.is((await cluster.client.status()).epoch, 0)
})

test('after a halt, the status names the row, and its command cancels the upgrade', async () => {
  const { stderr } = await bench.here(['machine', 'upgrade', second, '--skip-rehearsal'])
  assert.match(stderr.replace(/\s+/g, ' '), /may halt.*the step was ordered/)
  await awaitStatus(/^Halted.*the key “saw”.*To cancel the upgrade.*\nmusig machine repair /s)
  const [command = ''] = jsonOf(await bench.here(['cluster', 'status', '--json'])).cancelCommands as string[]
  await expectExit(0, ...command.split(' ').slice(1))
  assert.ok((await put('drill', 'B')).receipt.ok)
  assert.is((await cluster.client.status()).machine?.preparation, undefined)
})

test('an upgrade reminds of a peer that another operator runs, and the status names it until it has the file', async () => {
  const files = ['--manifest', cluster.path('manifest.json'), '--addresses', cluster.path('addresses.json')]
  const own = ['--store', at('peer'), '--api', `http://127.0.0.1:${await freePorts(1)}`, '--machine-file', at('1.mjs')]
  const peer = spawn(
    process.execPath,
    [BIN, 'peer', 'start', ...files, ...own, '--token-file', cluster.path('token')],
    { stdio: 'ignore' },
  )
  const exited = once(peer, 'exit')
  try {
    await until('the peer is connected', async () => (await cluster.client.status()).peers > 0)
    const output = await expectExit(0, 'machine', 'upgrade', second)
    assert.match(output, 'peers follow this cluster')
    assert.not.match(output, 'checked again')
    assert.is(await cluster.client.query('code:B'), 'drill')
    await awaitStatus(/^Degraded: peer \w{8} is halted.*musig machine install/s)
    await expectExit(0, 'machine', 'install', second, '--store', at('peer'))
    await awaitStatus(/^Healthy/)
  } finally {
    peer.kill()
    await exited
  }
})

test('machine install prints one line, and succeeds even if it cannot ask for a preparation', async () => {
  const store = cluster.path('signers/0/store')
  const install = ['machine', 'install', second, '--store', store]
  assert.match((await bench.here(install)).stdout, /^Installed .*\n$/)
  await withdrawPreparation(store)
  mkdirSync(join(store, 'next-machine'))
  assert.match(await expectExit(0, ...install), 'will not prepare')
  rmdirSync(join(store, 'next-machine'))
})

test('a migration outside the sandbox that was proposed without a rehearsal is not rehearsed later', async () => {
  const source = `${FIRST.replace("import 'musig:sandbox'", '')}
export const dataVersion = 3
export const migrate = (key, value) => [[key, value]]`
  const third = bench.file('3.mjs', source)
  const [proposal, approval] = [at('third.json'), at('third-approval.json')]
  await expectExit(
    0,
    'manifest',
    'propose',
    '--machine',
    third,
    '--allow-unsandboxed',
    '--skip-rehearsal',
    '--out',
    proposal,
  )
  await expectExit(0, 'machine', 'install', third, '--store', cluster.path('signers/0/store'))
  await expectExit(
    0,
    'manifest',
    'approve',
    proposal,
    '--allow-unsandboxed',
    '--keys',
    cluster.path('signers/0'),
    '--out',
    approval,
  )
  assert.not.match(
    await expectExit(0, 'manifest', 'change', proposal, approval, '--out', at('last.json')),
    'Rehearsing',
  )
})

test.run()
