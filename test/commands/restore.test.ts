// runs in CI
// time limit: 240 s
/** What a user needs after a restore from an export: its application, its accounts, and a back end's position. */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { App } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import type { EventOptions } from '../../src/lib/app/client/follow-events.js'
import { Client } from '../../src/lib/client/client.js'
import { machineFileName } from '../../src/lib/node/execution/machine-code.js'
import { readExportedCode, writeExportFile } from '../../src/lib/node/execution/state-export-file.js'
import { bundleOfText, failureOf } from '../app/notes-kit.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const at = (...path: string[]) => join(bench.folder, ...path)
const inCluster = (...path: string[]) => join(bench.home, 'clusters', 'default', ...path)
const timeoutMs = 60_000

const bundle = (release: string) =>
  bundleOfText(`import { anyKey, defineApp, eventLog } from '../../src/app.js'
const payouts = eventLog('payout', () => 'public')
const approve = anyKey((input) => input, (_, { invoice }) => payouts.append({ invoice }) && '${release}')
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = defineApp({ dataVersion: 1, tables: [], operations: { approve } })`)

async function musig(...args: string[]): Promise<Record<string, unknown> & { stderr: string }> {
  const outcome = await bench.here([...args, '--json'])
  assert.is(outcome.code, 0, outcome.stdout + outcome.stderr)
  return { ...jsonOf(outcome), stderr: outcome.stderr.replace(/\s+/g, ' ') }
}

const restore = (file: string, ...more: string[]) => musig('cluster', 'up', '-n', '1', '--genesis', at(file), ...more)

async function withApp<T>(use: (app: AppClient<App>) => Promise<T>): Promise<T> {
  const app = new AppClient<App>(new Client({ clusterFile: inCluster('cluster.json') }), { dataVersion: 1 })
  return use(app).finally(() => app.close())
}

/** Returns the release that has executed the last operation. */
function approve(...invoices: string[]): Promise<unknown> {
  return withApp(async (app) => {
    let outcome: unknown
    for (const invoice of invoices)
      outcome = await app.submit('approve', { invoice }, { secretKey: new Uint8Array(32).fill(7), timeoutMs })
    return Object(outcome).result
  })
}

/** Runs the loop of the manual up to the invoice `last`. */
function pay(after: EventOptions['after'], last: string): Promise<{ paid: string[]; cursor: string }> {
  return withApp(async (app) => {
    const paid: string[] = []
    for await (const { cursor, event } of app.events('payout' as never, 'public', { after, timeoutMs })) {
      paid.push(Object(event).invoice)
      if (paid.includes(last)) return { paid, cursor }
    }
    throw new Error('the loop has ended')
  })
}

test.after.each(async () => {
  await bench.here(['cluster', 'rm'])
})
test.after(() => bench.remove())

test('the accounts of a removed cluster can be used in one from its export, and with the imported key', async () => {
  await musig('cluster', 'up', '-n', '1', '--seed', 'same')
  await musig('tx', 'open', 'alice', '100')
  await musig('tx', 'open', 'bob', '0')
  await musig('state', 'export', at('ledger.jsonl'))
  const { keptKey, keptKeyFile } = await musig('cluster', 'rm')
  assert.is(keptKey, null, 'the keyring is left alone')
  // The seed gives this cluster the same id, and its removal must not replace the kept key.
  await musig('cluster', 'up', '-n', '1', '--seed', 'same')
  await musig('tx', 'open', 'carol', '1')
  assert.is((await musig('cluster', 'rm'))['keptKeyFile'], keptKeyFile)
  await restore('ledger.jsonl')
  await musig('tx', 'transfer', 'alice', 'bob', '1')
  await musig('keys', 'import', String(keptKeyFile), '--name', 'former')
  await musig('tx', 'transfer', 'alice', 'bob', '1', '--as', 'former')
  // Without its cluster.json, the cluster's id is unknown.
  await musig('cluster', 'down')
  rmSync(inCluster('cluster.json'))
  assert.is((await musig('cluster', 'rm'))['keptKey'], 'former')
})

test('an export has the running application, from any signer or from a history', async () => {
  const [first, second] = [bundle('first'), bundle('second')]
  const history = ['--retention', '1d', '--peers', '1', '--sink', `history:${at('history')}`]
  await musig('cluster', 'up', '-n', '4', '--pack', '4', '--machine', first, ...history)
  await musig('machine', 'upgrade', second, '--yes')
  await approve('a', 'b')
  await musig('cluster', 'renew')
  const codeOf = async (file: string) => Buffer.from((await readExportedCode(at(file)))?.content ?? []).toString()
  const lose = (...path: string[]) => rmSync(inCluster(...path, 'machines'), { recursive: true })
  const exportFromFirst = (file: string) => musig('state', 'export', at(file), '--from', '0')
  await musig('verify', 'history', at('history'), '--export', at('audited.jsonl'))
  await exportFromFirst('local.jsonl')
  // The folder of a remote cluster has no code either.
  lose()
  await exportFromFirst('remote.jsonl')
  lose('signers', '0', 'store')
  await exportFromFirst('withheld.jsonl')
  for (const file of ['audited', 'local', 'remote', 'withheld'])
    assert.ok((await codeOf(`${file}.jsonl`)) === readFileSync(second, 'utf8'), file)
  for (const signer of ['1', '2', '3']) lose('signers', signer, 'store')
  assert.match((await exportFromFirst('bare.jsonl')).stderr, 'does not contain its application')
  assert.match((await musig('verify', 'state', at('bare.jsonl'))).stderr, 'needs it as --machine')
  await musig('cluster', 'rm')

  const up = ['cluster', 'up', '--genesis']
  await bench.refused([...up, at('bare.jsonl')], 2, 'BAD_INPUT', /give that file with --machine/)
  await restore('bare.jsonl', '--machine', second)
  await musig('cluster', 'rm')
  await bench.refused([...up, at('remote.jsonl'), '--machine', first], 2, 'BAD_INPUT', /leave --machine out/)
  await restore('remote.jsonl')
  assert.is(await approve('c'), 'second')
  assert.equal((await pay(undefined, 'c')).paid, ['a', 'b', 'c'])
  // A script may repeat its command, even after an upgrade.
  await musig('machine', 'upgrade', first, '--yes')
  await restore('remote.jsonl')
})

test('the archive of a deployment gets the application of the export, unless that was changed', async () => {
  await musig('keys', 'gen', '--name', 'a', '--insecure', '--out', at('keys'))
  const create = ['manifest', 'create', 'bank', `${at('keys', 'a.pub.json')}=wss://a.example:7000`, '--out', at('made')]
  const text = readFileSync(at('remote.jsonl'), 'utf8')
  const changed = bench.file('changed.jsonl', text.replace('"bytes":"', '"bytes":"ICAg'))
  await bench.refused([...create, '--genesis', changed], 2, 'BAD_ENCODING', /code in the header is not that of/)
  const mislabelled = bench.file('mislabelled.jsonl', text.replace('"kind":"module"', '"kind":"program"'))
  await bench.refused([...create, '--genesis', mislabelled], 2, 'BAD_ENCODING', /calls the code a program/)
  await musig(...create, '--genesis', at('remote.jsonl'))
  await musig('deploy', 'systemd', at('made', 'bank.cluster.tar'), '--keys', at('keys'), '--out', at('deployed'))
})

test('code from an export runs outside the sandbox only with --allow-unsandboxed', async () => {
  const marker = at('has-run')
  const source = { cluster: 'old', clusterId: '11'.repeat(32), epoch: 0, batches: 0, transactions: 0, isCurrent: true }
  const files = {
    module: `import { writeFileSync } from 'node:fs'\nwriteFileSync(${JSON.stringify(marker)}, '')`,
    // It is longer than any other line of an export may be.
    program: `#!/bin/sh\ntouch '${marker}'\nexit\n${'# padding\n'.repeat(400_000)}`,
  }
  for (const kind of ['module', 'program'] as const) {
    const header = { machine: await machineFileName(bench.file(kind, files[kind])), digest: '22'.repeat(32), source }
    const code = { kind, content: Buffer.from(files[kind]) }
    const file = at(`${kind}.jsonl`)
    await writeExportFile(file, { header, code, type: 'snapshot', snapshot: new Uint8Array(1) })
    const create = ['manifest', 'create', 'bank', `${at('keys', 'a.pub.json')}=wss://a.example:7000`, '--out', at('no')]
    const commands = [['cluster', 'up'], create].map((command) => [...command, '--genesis', file])
    for (const command of commands)
      await bench.refused(command, 2, 'BAD_INPUT', /^the application in .* give --allow-unsandboxed/)
    const verify = ['verify', 'state', file, '--allow-unconfirmed']
    assert.match((await musig(...verify)).stderr, 'run it with --allow-unsandboxed')
    for (const command of [...commands, verify]) {
      assert.not.ok(existsSync(marker), `the ${kind} has run unasked`)
      await bench.here([...command, '--allow-unsandboxed'])
      assert.ok(existsSync(marker), `${command} has not run the ${kind}`)
      rmSync(marker)
    }
  }
})

test('a back end stops at a restored cluster, and goes on from the number that a person gives', async () => {
  await restore('remote.jsonl')
  await approve('lost', 'also lost')
  const { cursor } = await pay(undefined, 'also lost')
  await approve('last')
  assert.equal((await pay(cursor, 'last')).paid, ['last'])
  await musig('cluster', 'rm')
  await restore('remote.jsonl')
  await approve('x', 'y', 'z')
  const advice = 'pass as “after” the number of the last event that both have'
  assert.match(await failureOf(() => pay(cursor, 'z')), advice)
  const handle = (app: AppClient<App>) =>
    app.handleEvents('payout' as never, 'public', () => app.close(), { after: cursor, warning: () => app.close() })
  assert.match(await failureOf(() => withApp(handle)), advice)
  assert.equal((await pay(2, 'z')).paid, ['x', 'y', 'z'])
  assert.match(await failureOf(() => pay('2', 'z')), 'unless it is the cursor of an event')
})

test.run()
