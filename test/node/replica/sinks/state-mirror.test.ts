// runs in CI
/** The state mirror of a running signer, on a real PostgreSQL server. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import pg from 'pg'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Client } from '../../../../src/lib/client/client.js'
import { installMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { checkMachineFile } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { ManifestCache } from '../../../../src/lib/node/process/manifest-cache.js'
import { type MirrorOptions, StateMirror } from '../../../../src/lib/node/replica/sinks/state-mirror.js'
import type { RunningSigner } from '../../../../src/lib/node/signer/running-signer.js'
import { loadConfig } from '../../../../src/lib/node/signer/signer-config.js'
import { approve, makeReconfigurationTransaction } from '../../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { type ClusterFiles, clusterFiles, TOKEN } from '../../cluster-fixture.js'
import { startSigner } from '../../signers-fixture.js'
import { noServer, PostgresServer } from './postgres-server.js'

const APPLICATION = `import 'musig:sandbox'
export function apply({ payload }, state) {
  for (const [key, value] of Object.entries(JSON.parse(new TextDecoder().decode(payload)))) state.set(key, value)
  return { ok: true, result: null }
}`
/** It makes more rows than one statement writes or fetches. */
const MIGRATION = `${APPLICATION}
export const dataVersion = 2
export const migrate = (key, value) => key === 'a' ? Array.from({ length: 1100 }, (_, i) => ['a:' + i, i]) : [[key, [value]]]`

const test = suite('state mirror')
const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
const timeoutMs = 60_000
const mirrors: StateMirror[] = []
let server: PostgresServer
let files: ClusterFiles
let signer: RunningSigner
let client: Client

async function writeMachine(name: string, source: string) {
  const machineFile = join(folder, name)
  writeFileSync(machineFile, source)
  return { machineFile, machine: await checkMachineFile(machineFile) }
}

test.before(async () => {
  server = await PostgresServer.start()
  const { machine, machineFile } = await writeMachine('first.mjs', APPLICATION)
  files = await clusterFiles(1, 'mirror', undefined, 0, { machine, timeBoundMs: 60_000 })
  for (const config of files.configs) Object.assign(config, { machineFile, sinks: [`${server.url()},content=state`] })
  signer = await startSigner(files, 0)
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
})

test.after.each(async () => {
  for (const mirror of mirrors.splice(0)) await mirror.stop(2000)
})

test.after(async () => {
  client?.close()
  await signer?.stop()
  await server?.remove()
  files?.remove()
  rmSync(folder, { recursive: true })
})

const set = (values: Record<string, unknown>) => client.submitJson(values, { deps: Object.keys(values), timeoutMs })
const numbered = (count: number, value: unknown) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`n:${i}`, value]))
const reaches = (mirror: StateMirror, state: string) =>
  until(
    () => `${state}: ${JSON.stringify(mirror.status)}`,
    () => mirror.status.state === state,
  )
const finds = (sql: string) => until(sql, async () => (await server.query(sql)).length > 0)

/** Starts a further mirror of the signer, whose read barriers fail while `isCutOff` holds. */
function startMirror(prefix: string, options: Partial<MirrorOptions> = {}, isCutOff = () => false): StateMirror {
  const { replica } = signer
  const mirror = new StateMirror(
    {
      executor: replica.executor,
      hasState: true,
      readBarrier: async (keys, limitMs) => !isCutOff() && replica.readBarrier(keys, limitMs),
    },
    {
      url: { type: 'given', url: server.url() },
      passwordFile: undefined,
      prefix,
      name: prefix,
      clusterId: files.manifest.clusterId,
      cluster: 'mirror',
      label: { name: prefix, type: 'postgres-state', target: prefix },
      pause: () => new Promise((resolve) => setTimeout(resolve, 50)),
      ...options,
    },
  )
  mirrors.push(mirror)
  mirror.start()
  return mirror
}

const readTable = (prefix: string) => server.query(`SELECT key, value FROM ${prefix}_state ORDER BY raw_key`)

async function becomesEqual(prefix: string): Promise<void> {
  const state: unknown[] = []
  for (let path: string | null = '*'; path; ) {
    const page = (await client.query(path, { timeoutMs })) as { entries: unknown[]; next: string | null }
    state.push(...page.entries)
    path = page.next
  }
  await until(`${prefix}_state equals the state`, async () => isDeepStrictEqual(await readTable(prefix), state))
}

test('the table follows changes and deletions, and odd text keeps its shape', async () => {
  await finds('SELECT 1 FROM musig_state_position WHERE transactions = 0')
  await set({ odd: { 'x\0': ['a\0␀', '\\u0000\\\0'] } })
  await finds('SELECT 1 FROM musig_state WHERE height = 1 AND time IS NOT NULL')
  assert.equal(await readTable('musig'), [{ key: 'odd', value: { 'x␀0': ['a␀0␀␀', '\\u0000\\␀0'] } }])
  await set({ odd: null, a: 1, b: false, NULL: '', 'k😀': 0, 'k\uffee': 1e308 })
  await becomesEqual('musig')
})

test('a mirror that starts again writes only the rows that differ', async () => {
  await set({ '!first': 1, middle: 1, '😀last': 1 })
  const first = startMirror('late')
  await becomesEqual('late')
  await first.stop(2000)
  const readVersions = () => server.query(`SELECT xmin::text FROM late_state WHERE key LIKE 'k%' ORDER BY key`)
  const before = await readVersions()
  await set({ '!first': null, middle: null, '😀last': null, a: 2, added: 1 })
  startMirror('late')
  await becomesEqual('late')
  assert.equal(await readVersions(), before)
})

test('no query sees a part of a transaction, and a mirror whose statement hangs is not ready', async () => {
  const mirror = startMirror('whole', { silenceMs: 200 })
  await becomesEqual('whole')
  const before = await readTable('whole')
  const other = new pg.Client(server.url())
  await other.connect()
  await other.query(`BEGIN; SELECT 1 FROM whole_state WHERE key = 'a' FOR UPDATE`)
  await set({ added: null, a: 3 })
  await finds('SELECT 1 FROM pg_locks WHERE NOT granted')
  await reaches(mirror, 'failing')
  const [during, { lastError }] = [await readTable('whole'), mirror.status]
  await other.end()
  assert.equal(during, before)
  assert.match(lastError ?? '', 'has not responded')
  await becomesEqual('whole')
  await reaches(mirror, 'ready')
})

test('too many changed keys, and statements that time out, only delay the table', async () => {
  await reaches(startMirror('slow', { maxChangedKeys: 3 }), 'ready')
  await set(numbered(40, 1))
  await becomesEqual('slow')
  await mirrors.pop()?.stop(2000)
  await server.query(`CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NEW; END';
    CREATE TRIGGER dawdle BEFORE UPDATE ON slow_state FOR EACH ROW EXECUTE FUNCTION dawdle()`)
  await set(numbered(40, 2))
  startMirror('slow', { statementMs: 600 })
  await becomesEqual('slow')
})

test('only a node that can confirm its state writes or advances current_at, and a standby takes over', async () => {
  let isCutOff = true
  const first = startMirror('cut', {}, () => isCutOff)
  await reaches(first, 'waiting')
  assert.equal(await server.query(`SELECT to_regclass('cut_state') AS found`), [{ found: null }])
  isCutOff = false
  await reaches(first, 'ready')
  const confirmedLater = () =>
    `SELECT 1 FROM cut_state_position WHERE current_at > to_timestamp(${Date.now() + 1} / 1000.0)`
  await finds(confirmedLater())
  isCutOff = true
  const sinceCutOff = confirmedLater()
  await reaches(first, 'waiting')
  assert.equal(await server.query(sinceCutOff), [])
  startMirror('cut')
  await finds(sinceCutOff)
})

test('the tables of another cluster or of a later release stop the mirror', async () => {
  await server.query('UPDATE whole_state_position SET version = 2')
  for (const [mirror, reason] of [
    [startMirror('late', { clusterId: 'ab'.repeat(32) }), 'mirrors another cluster'],
    [startMirror('whole'), 'schema version 2'],
  ] as const) {
    await reaches(mirror, 'stopped')
    assert.match(mirror.status.lastError ?? '', reason)
  }
})

test('a restored, truncated or dropped table is repaired without any further transaction', async () => {
  // The regular comparison must not be what repairs it.
  await reaches(startMirror('lost', { recompareMs: 3_600_000 }), 'ready')
  await becomesEqual('lost')
  await server.runTool('pg_dump', '-t', 'lost_*', '-Fc', '-f', 'night.dump')
  await set({ a: 'after the dump', b: null })
  await becomesEqual('lost')
  // A restore can lose a deadlock with the mirror.
  const succeeds = (change: () => Promise<unknown>) =>
    until('the change succeeds', () =>
      change().then(
        () => true,
        () => false,
      ),
    )
  await succeeds(() => server.runTool('pg_restore', '--clean', '--single-transaction', 'night.dump'))
  await becomesEqual('lost')
  for (const command of ['TRUNCATE', 'DROP TABLE'])
    for (const tables of ['lost_state', 'lost_state, lost_state_position']) {
      await succeeds(() => server.query(`${command} ${tables}`))
      await finds(`SELECT 1 WHERE to_regclass('lost_state') IS NOT NULL`)
      await becomesEqual('lost')
    }
})

test('a restore that runs in steps only delays the mirror', async () => {
  await server.query('DROP TABLE lost_state, lost_state_position')
  const restore = (section: string) => server.runTool('pg_restore', '-e', `--section=${section}`, 'night.dump')
  await restore('pre-data')
  await reaches(startMirror('lost'), 'failing')
  await restore('data')
  await restore('post-data')
  await becomesEqual('lost')
})

test('rows that someone deletes or adds are repaired by the regular comparison', async () => {
  await reaches(startMirror('edited', { recompareMs: 200 }), 'ready')
  await server.query(`DELETE FROM edited_state; INSERT INTO edited_state VALUES ('x', '1', NULL, NULL, 'x', '')`)
  await becomesEqual('edited')
})

test('a mirror fails while row-level security may hide rows from it', async () => {
  await server.query('CREATE ROLE limited LOGIN; GRANT ALL ON edited_state, edited_state_position TO limited')
  const mirror = startMirror('edited', { url: { type: 'given', url: server.url().replace('musig@', 'limited@') } })
  await reaches(mirror, 'ready')
  await server.query(`ALTER TABLE edited_state ENABLE ROW LEVEL SECURITY;
    CREATE POLICY tenants ON edited_state USING (key <> 'a') WITH CHECK (true)`)
  await set({ a: null })
  const failsOnPolicy = () =>
    until('it names the cause', () => /row-level security may hide/.test(mirror.status.lastError ?? ''))
  await failsOnPolicy()
  await server.query('CREATE POLICY sink ON edited_state TO limited USING (true)')
  await becomesEqual('edited')
  await reaches(mirror, 'ready')
  await server.query(`CREATE POLICY keep ON edited_state AS RESTRICTIVE FOR DELETE USING (key <> 'b')`)
  await failsOnPolicy()
})

test('the table follows a migration', async () => {
  await set({ a: 1 })
  const [crypto, config, { manifest }] = [loadCrypto(), present(files.configs[0], 'a signer'), files]
  const { machine, machineFile } = await writeMachine('second.mjs', MIGRATION)
  await installMachineFile(config.store, machineFile)
  const { key } = await loadConfig(config, crypto, new ManifestCache(crypto))
  const step = { type: 'upgrade', machine } as const
  const approvals = new Map([[0, approve(crypto.bls, manifest, step, key.secretKey, 2)]])
  await client.submit(
    makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16), 2) as Transaction,
    { timeoutMs },
  )
  await finds(`SELECT 1 FROM musig_state WHERE key = 'a:1099'`)
  await becomesEqual('musig')
})

test('a hung database holds back neither a restart nor pruning, and its table catches up', async () => {
  server.pause('SIGSTOP')
  try {
    await signer.stop()
    signer = await startSigner(files, 0)
    await set({ 'a:999': null, b: true })
    const { sinks, executor } = signer.replica
    assert.is.not(sinks.status[0]?.state, 'ready')
    assert.equal(sinks.waitingFor(executor.executedBatches), [])
  } finally {
    server.pause('SIGCONT')
  }
  await becomesEqual('musig')
})

const reason = noServer()
if (reason === undefined) test.run()
else skipped(12, reason, 'postgres')
