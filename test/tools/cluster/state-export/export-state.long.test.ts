/** An export is confirmed by other signers, whatever they have executed meanwhile. */
// runs in CI
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { historyBits, historyText, readCursor } from '../../../../src/lib/protocol/contract/cursor.js'
import { formatWatermark, parseWatermark } from '../../../../src/lib/protocol/contract/session-token.js'
import { type ExportHeader, encodeExport } from '../../../../src/lib/protocol/contract/state-export.js'
import { digestOfEntries } from '../../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { manifestToJson } from '../../../../src/lib/protocol/model/manifest.js'
import { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { type ExportOptions, exportState } from '../../../../src/lib/tools/cluster/state-export/export-state.js'
import { verifyExportFile } from '../../../../src/lib/tools/cluster/state-export/verify-export.js'
import { type ProxiedCluster, startProxiedCluster } from '../../../client/proxied-cluster.js'
import { asError, type ProxiedResponse } from '../../../node/lying-proxy.js'

let cluster: ProxiedCluster
let file: string
const warnings: string[] = []

/** Starts a cluster with a folder that names its proxies. */
async function start(machine: string): Promise<void> {
  cluster = await startProxiedCluster('export-state', { machine })
  const { folder: home, manifest } = cluster.files
  const folder = new ClusterFolder(home, 'default')
  mkdirSync(folder.path, { recursive: true })
  writeFileSync(folder.resolve('manifest.json'), JSON.stringify(manifestToJson(manifest)))
  const signers = manifest.signers.map(({ name, publicKey }, index) => ({
    ...{ index, name, publicKey, url: cluster.proxies[index]?.url ?? '' },
    ...{ key: 'key', store: 'store', log: 'log', pid: null, joinedIn: null, evictedIn: null },
  }))
  await folder.write({
    ...{ id: manifest.clusterId, name: 'default', n: 3, manifest: 'manifest.json', epochs: [], signers, peers: [] },
    ...{ tokenFile: 'token', addresses: 'addresses.json', pack: 1, apart: [], batchSize: 8, snapshotEvery: 0 },
    ...{ archive: [], liars: [], createdAt: 'now' },
  })
  file = join(home, 'state.jsonl')
  await cluster.put('a', 'true')
}

function run(options: Partial<ExportOptions> = {}) {
  rmSync(file, { force: true })
  warnings.length = 0
  const location = { home: cluster.files.folder, cluster: 'default', signal: new AbortController().signal }
  return exportState({
    ...location,
    file,
    replace: false,
    from: undefined,
    verify: true,
    warn: (line) => warnings.push(line),
    ...options,
  })
}

async function trueState() {
  const state = await cluster.writer.exportState()
  const entries: StoredEntry[] = []
  if (state.type === 'entries') for await (const group of state.entries) entries.push(...group)
  return { ...state, entries }
}

function onExport(respond: (forward: () => Promise<ProxiedResponse>) => Promise<ProxiedResponse>): void {
  cluster.liar.lies.respond = (url, forward) => (url.pathname === '/api/state' ? respond(forward) : forward())
}

/** Makes signer 0 export another value, with a matching digest. */
async function forge(source: Partial<ExportHeader['source']> = {}, headers = {}): Promise<void> {
  const { header, entries } = await trueState()
  const forged = entries.map(([key, value]): StoredEntry => [key, value.replace('true', 'fake')])
  async function* groups() {
    yield forged
  }
  const claims = { digest: toHex(digestOfEntries(forged)), confirmation: { signers: [0, 1, 2], needed: 2 } }
  const changed = { ...header, ...claims, source: { ...header.source, ...source } }
  let body = ''
  for await (const chunk of encodeExport({ type: 'entries', entries: groups(), header: changed })) body += chunk
  onExport((forward) => forward().then((real) => ({ ...real, headers: { ...real.headers, ...headers }, body })))
}

function failWitnesses(status: number, code: string, first = 1): void {
  for (const proxy of cluster.proxies.slice(first))
    proxy.lies.respond = async (url, forward) =>
      url.pathname === '/api/state-digest' ? asError(await forward(), status, code) : forward()
}

async function expectConfirmedBetweenWrites(): Promise<void> {
  onExport(async (forward) => {
    await cluster.put('busy', 1)
    return forward().finally(() => cluster.put('busy', 2))
  })
  const { confirmation, source, signers, digest } = await run({ from: 0 })
  assert.equal([confirmation, source.isCurrent], [{ signers: [0, 1, 2], needed: 2 }, true])
  assert.not(signers.some((signer) => signer.digest === digest))
  assert.ok((await verifyExportFile(file, undefined)).isConfirmed)
}

test.before(() => start('documents/5'))
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

test('a keyed state is confirmed although the signers have moved on', expectConfirmedBetweenWrites)

test('a signer confirms a state that it never had, but only one that another order leads to', async () => {
  await cluster.writer.stateDigest({ from: 2 })
  const { reached, history = '' } = readCursor((await trueState()).cursor ?? '')
  const written = [await cluster.put('x', 1), await cluster.put('y', 1), await cluster.put('x', 2)]
  const withOnly = (i: number) => {
    const before = parseWatermark(reached)
    const after = before.with({ epoch: 0, initiator: 1, sequence: (before.boundsOf(1).at(-1) ?? 0) + i })
    const cursor = `${formatWatermark(after)}~${historyText(historyBits(history) ^ historyBits(written[i]?.batchId ?? ''))}`
    return cluster.writer.stateDigest({ from: 2, cursor })
  }
  const expected = digestOfEntries((await trueState()).entries.filter(([key]) => key !== 'doc:x'))
  assert.is((await withOnly(1)).digest, toHex(expected))
  assert.is((await withOnly(2)).at, 'current')
})

test('a forged export is refused, with any cursor', async () => {
  for (const cursor of [undefined, '', 'malformed', '0-999']) {
    await forge({}, cursor === undefined ? {} : { 'musig-cursor': cursor })
    assert.match(await run({ from: 0 }).then(String, String), /contradicted by signers 0, 1, 2/)
    assert.not(existsSync(file))
  }
  assert.not((await run({ from: 0, verify: false })).isConfirmed)
})

test('another signer replaces one whose export is contradicted or cannot be judged', async () => {
  for (const isJudged of [true, false]) {
    await (isJudged ? forge() : forge({ batches: 0, isCurrent: false }, { 'musig-cursor': '' }))
    assert.ok((await run()).isConfirmed)
    assert.not.match(readFileSync(file, 'utf8'), 'fake')
    assert.is(warnings.length, Number(isJudged))
  }
})

test('an outdated export is not confirmed, whatever number of batches it claims', async () => {
  let old: ProxiedResponse | undefined
  onExport(async (forward) => {
    old ??= await forward()
    return { ...old, body: old.body.replace('"batches":', '"batches":99') }
  })
  await run()
  await cluster.put('later', 1)
  assert.is((await run()).digest, (await trueState()).header.digest)
})

test('an export that too few signers can confirm replaces a backup only on request, and is marked', async () => {
  await run()
  const backup = file
  const confirmed = readFileSync(backup, 'utf8')
  file = `${backup}.new`
  failWitnesses(503, 'UNREACHABLE')
  const refusal = await run({ file: backup, replace: true }).then(String, String)
  assert.match(refusal, /1 of the 2 confirmations.*only 1 of the signers responded.*--no-verify/)
  assert.is(readFileSync(backup, 'utf8'), confirmed)
  await run({ verify: false })
  const { isConfirmed, confirmation, settings } = await verifyExportFile(file, undefined)
  assert.equal([isConfirmed, confirmation], [false, { signers: [0], needed: 2 }])
  assert.equal(settings?.[0], { name: 'order', value: 'default' })
})

test('a signer that contradicts the true export does not get its own written instead', async () => {
  await forge({ batches: 0, isCurrent: false }, { 'musig-cursor': '' })
  const exportForged = cluster.liar.lies.respond
  const body = JSON.stringify({ at: 'cursor', machine: 'documents/5', digest: 'a'.repeat(64), batches: 1 })
  // Without a cursor, the liar abstains. It does so about its own export.
  cluster.liar.lies.respond = async (url, forward) => {
    if (url.pathname !== '/api/state-digest') return exportForged?.(url, forward) ?? forward()
    return { ...(await forward()), body: url.searchParams.get('cursor') ? body : body.replace('cursor', 'stale') }
  }
  failWitnesses(503, 'UNREACHABLE', 2)
  assert.match(await run().then(String, String), /contradicted by signer 0/)
  assert.not(existsSync(file))
})

test('a whole state is confirmed although the signers have moved on', async () => {
  await cluster.stop()
  await start('documents/3')
  await expectConfirmedBetweenWrites()
})

test('a snapshot that cannot be compared with its confirmed digest is written only on request', async () => {
  const machine = `sha256:${'a'.repeat(64)}`
  const state = await cluster.writer.exportState()
  let body = ''
  for await (const chunk of encodeExport({ ...state, header: { ...state.header, machine } })) body += chunk
  for (const proxy of cluster.proxies)
    proxy.lies.respond = async (url, forward) => {
      const real = await forward()
      if (url.pathname === '/api/state') return { ...real, body }
      return url.pathname === '/api/state-digest' ? { ...real, body: real.body.replace('documents/3', machine) } : real
    }
  assert.match(await run().then(String, String), /only the state machine can compare.*--no-verify/)
  assert.not(existsSync(file))
  assert.equal((await run({ verify: false })).confirmation?.signers, [0, 1, 2])
})

test.run()
