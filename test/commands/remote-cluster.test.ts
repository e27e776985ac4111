// time limit: 240 s
// runs in CI
/**
 * A remote cluster: its signers serve TLS with the keys of the manifest, and require a token. All
 * signers run in the test process, which the commands do not know.
 */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client, type ClientOptions } from '../../src/lib/client/client.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { freePorts } from '../free-ports.js'
import { longTest } from '../long-run.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'
import { Bench, jsonOf } from './musig.js'

const N = 4
/** The signer whose operator has not installed the later tokens. */
const OTHER = 3
const bench = new Bench()
const access = join(bench.folder, 'access.json')
const otherAccess = join(bench.folder, 'other-access.json')
const tokenFile = (name: string) => join(bench.folder, `${name}.token`)
const tokenOf = (name: string) => readFileSync(tokenFile(name), 'utf8').trim()
let files: ClusterFiles
let addresses: string[]
let running: RunningSigner[] = []

async function give(name: string, role: string): Promise<void> {
  const given = await bench.musig(['access', 'add', name, '--role', role, '--file', access, '--out', tokenFile(name)])
  assert.is(given.code, 0, given.stderr)
  assert.not.match(given.stdout, new RegExp(tokenOf(name)))
}

test.before(async () => {
  files = await clusterFiles(N, 'elsewhere', '127.0.0.1')
  addresses = files.addresses.map((address) => address.replace('http:', 'https:'))
  await give('alice', 'submit')
  await give('reader', 'read')
  copyFileSync(access, otherAccess)
  const configs = files.configs.map((config, i) => ({
    ...config,
    api: addresses[i],
    access: i === OTHER ? otherAccess : access,
  }))
  running = await Promise.all(configs.map((_, i) => startSigner({ ...files, configs }, i)))
})

test.after(async () => {
  await Promise.all(running.map((signer) => signer.stop()))
  files.remove()
  bench.remove()
})

/** The HTTP status of the response to a request with this token. */
function answerOf(method: string, path: string, { token, from = 0 }: { token?: string; from?: number } = {}) {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  return new Promise<number | undefined>((resolve, reject) => {
    const sent = request(new URL(path, addresses[from]), { method, headers, rejectUnauthorized: false }, (response) => {
      response.resume()
      resolve(response.statusCode)
    })
    sent.on('error', reject).end()
  })
}

const clientOf = (options: Partial<ClientOptions>) =>
  new Client({ addresses, manifest: files.manifest, token: TOKEN, ...options } as ClientOptions)

test('a token that cannot be saved is not registered either', async () => {
  const out = bench.file('taken.token', 'something else')
  const add = (to: string) => bench.musig(['access', 'add', 'bob', '--file', access, '--out', to])
  assert.match((await add(out)).stderr, /exists already; nothing was overwritten/)
  assert.is((await add(tokenFile('bob'))).code, 0)
  const { tokens } = jsonOf(await bench.musig(['access', 'list', '--file', access, '--json']))
  assert.equal(
    (tokens as { name: string; role: string }[]).map(({ name, role }) => [name, role]),
    [
      ['alice', 'submit'],
      ['reader', 'read'],
      ['bob', 'submit'],
    ],
  )
})

test('a token permits only what its role allows', async () => {
  assert.is(await answerOf('POST', '/api/transactions', { token: tokenOf('reader') }), 403)
  assert.is(await answerOf('POST', '/api/faults', { token: tokenOf('alice') }), 403)
  const client = clientOf({ token: tokenOf('alice') })
  const heard: string[] = []
  try {
    await client.subscribe(({ txId }) => heard.push(txId))
    const { status, txId } = await client.submit(putDocument(files.manifest, 'a', { by: 'alice' }))
    assert.is(status, 'executed')
    assert.equal(((await client.query('doc:a', { fresh: true })) as { document: object }).document, { by: 'alice' })
    await until('it is heard of', async () => heard.includes(txId))
  } finally {
    client.close()
  }
})

test('a client trusts only a server that proves possession of the key in the manifest', async () => {
  const [first = '', second = ''] = addresses
  const client = clientOf({ addresses: [second, first] })
  try {
    await client.status({ from: 0, timeoutMs: 3000 })
    assert.unreachable('signer 1 was taken for signer 0')
  } catch (error) {
    assert.match((error as Error).message, /the key does not belong to the signer that was dialled/)
  } finally {
    client.close()
  }
  assert.throws(() => new Client({ addresses, token: TOKEN, verify: false }), /because its link key is unknown/)
})

/** Registers the cluster locally under a name. */
function connect(name: string, token: string) {
  const manifest = bench.file('manifest.json', JSON.stringify(manifestToJson(files.manifest)))
  const api = bench.file('api.json', JSON.stringify(addresses.map((url, index) => ({ index, url }))))
  return bench.musig(['cluster', 'connect', name, '--manifest', manifest, '--addresses', api, '--token-file', token])
}

test('access credentials writes strings that have the token’s role at one signer each', async () => {
  assert.is((await connect('fixed', tokenFile('reader'))).code, 0)
  const command = ['access', 'credentials', '--cluster', 'fixed', '--token-file']
  const written = await bench.musig([...command, tokenFile('reader')])
  assert.is(written.code, 0, written.stderr)
  const token = readFileSync(join(bench.folder, 'reader.1.credential'), 'utf8').trim()
  const statuses = await Promise.all([0, 1, 2].map((from) => answerOf('GET', '/metrics', { token, from })))
  assert.equal(statuses, [401, 200, 401])
  assert.is(await answerOf('POST', '/api/transactions', { token, from: 1 }), 403)
  await bench.refused([...command, bench.file('plain.token', TOKEN)], 2, 'BAD_INPUT', /only those have credentials/)
})

test('if one signer does not know a token, the other signers serve the request', async () => {
  await give('late', 'submit')
  const token = tokenOf('late')
  // Each signer reloads the token file at its own time.
  for (let from = 0; from < OTHER; from++)
    await until(`signer ${from} knows it`, async () => (await answerOf('GET', '/api/status', { token, from })) === 200)
  const client = clientOf({ token })
  try {
    const refused = await client.status({ from: OTHER }).catch(String)
    assert.match(String(refused), new RegExp(`${new URL(addresses[OTHER] ?? '').host}: this token is unknown`))
    const { via } = await client.submit(putDocument(files.manifest, 'late', {}), { to: OTHER })
    assert.is.not(via, OTHER)
  } finally {
    client.close()
  }
  assert.is((await connect('late', tokenFile('late'))).code, 0)
  const shown = await bench.musig(['cluster', 'status', '--cluster', 'late'])
  assert.is(shown.code, 0, shown.stdout)
  assert.match(shown.stdout, /^Degraded: signer 3 .*is refusing your token/)
  assert.match(shown.stdout, /your token is not known to signer 3/, shown.stdout)
  const { signers } = jsonOf(await bench.musig(['cluster', 'status', '--cluster', 'late', '--json']))
  const said = (signers as { state: string; knowsToken: boolean }[]).map(({ state, knowsToken }) => [state, knowsToken])
  assert.equal(said, [...Array(N - 1).fill(['ready', true]), ['ready', false]])
  const { suspicion } = jsonOf(await bench.musig(['inspect', 'faults', '--cluster', 'late', '--json']))
  assert.equal(suspicion, [])
})

test('a token that only the leaving signer accepts cannot reconfigure the cluster', async () => {
  const token = tokenFile('own')
  assert.is((await bench.musig(['access', 'add', 'own', '--file', otherAccess, '--out', token])).code, 0)
  await until('it is known', async () => (await connect('own', token)).code === 0)
  const proposal = join(bench.folder, 'leaving.json')
  const leaver = files.manifest.signers[OTHER]?.name ?? ''
  const propose = ['manifest', 'propose', '--evict', leaver, '--cluster', 'own', '--out', proposal]
  assert.is((await bench.musig(propose)).code, 0)
  const approval = join(bench.folder, 'leaving.0.json')
  const approve = ['manifest', 'approve', proposal, '--keys', files.folder, '--key', 'key-0', '--out', approval]
  assert.is((await bench.musig(approve)).code, 0)
  await bench.refused(
    ['manifest', 'change', proposal, approval, '--cluster', 'own'],
    2,
    'BAD_INPUT',
    new RegExp(`^the signer of ${leaver} leaves with this change; give the approvals to`),
  )
})

/** Runs a command on the cluster that is registered as “far”. It must succeed. */
const far = async (...args: string[]) => {
  const outcome = await bench.musig([...args, '--cluster', 'far', '--json'])
  assert.is(outcome.code, 0, `${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
  return jsonOf(outcome)
}

const certificateOf = async (txId: unknown) => {
  const file = join(bench.folder, `${txId}.json`)
  await far('tx', 'show', String(txId), '--certificate', file)
  return file
}

test('commands work with a remote cluster, except those that manage its processes', async () => {
  const lost = await connect('far', join(bench.folder, 'lost.token'))
  assert.equal(
    [lost.code, lost.stderr],
    [2, `Error: the token in ${bench.folder}/lost.token cannot be read: no such file or directory\n`],
  )
  const refused = await connect('far', bench.file('wrong.token', 'e'.repeat(64)))
  assert.is(refused.code, 2)
  assert.match(
    refused.stderr,
    /^Error: 127\.0\.0\.1:\d+: this token is unknown or was revoked; .* musig access add NAME\n$/,
  )
  const connected = await connect('far', tokenFile('alice'))
  assert.is(connected.code, 0, connected.stderr)
  const { txId } = await far('tx', 'put', 'doc:b', '{"n":1}')
  assert.equal(((await far('query', 'doc:b')).value as { document: object }).document, { n: 1 })
  const { signers, ready } = await far('cluster', 'status')
  assert.ok(ready)
  assert.equal(
    (signers as { state: string }[]).map(({ state }) => state),
    Array(N).fill('ready'),
  )
  for (const command of ['order', 'tree', 'timeline', 'sig']) await far('inspect', command, String(txId))
  await far('inspect', 'faults')
  for (const args of [['kill', '1'], ['up'], ['logs'], ['restart', '1'], ['partition', '0,1'], ['down']]) {
    const outcome = await bench.musig(['cluster', ...args, '--cluster', 'far'])
    assert.is(outcome.code, 2, args.join(' '))
    assert.match(outcome.stderr, /the signers of “far” are run by others/)
  }
  const evicting = await bench.musig(['cluster', 'evict', '1', '--cluster', 'far'])
  assert.match(
    evicting.stderr,
    /run by others; propose the reconfiguration to their operators: musig manifest propose --cluster far/,
  )
})

longTest('bench measures a remote cluster', async () => {
  const short = ['--seconds', '0.1', '--warm-up', '0', '--clients', '2']
  assert.is((await far('bench', ...short)).usageFault, null)
  await far('bench', ...short.slice(0, 4), '--ramp')
})

longTest('commands follow a remote cluster through an admission', async () => {
  const old = await certificateOf((await far('tx', 'put', 'doc:old', '{}')).txId)
  const [port, apiPort] = await freePorts(2)
  const keys = join(bench.folder, 'keys')
  assert.is((await bench.musig(['keys', 'gen', '--name', 'eve', '--insecure', '--out', keys])).code, 0)
  const proposal = join(bench.folder, 'admit-eve.json')
  const joiner = `${join(keys, 'eve.pub.json')}=wss://127.0.0.1:${port}`
  await far('manifest', 'propose', '--admit', joiner, '--out', proposal)
  const approvals = files.configs.map((_, i) => join(bench.folder, `approval-${i}.json`))
  const shared = files.configs[0]
  assert.ok(shared)
  for (const [i, out] of approvals.entries()) {
    const by = ['--keys', files.folder, '--key', `key-${i}`, '--out', out]
    assert.is((await bench.musig(['manifest', 'approve', proposal, ...by])).code, 0)
  }
  const next = join(bench.folder, 'manifest-1.json')
  // With the tolerance 1/2, five signers need --force.
  assert.is((await far('manifest', 'change', proposal, ...approvals, '--out', next, '--force')).epoch, 1)
  const url = `https://127.0.0.1:${apiPort}`
  const eve = { key: join(keys, 'eve.json'), store: join(bench.folder, 'eve'), joins: true, api: url, access }
  const [own, known] = [proposal, shared.addresses].map((file) => JSON.parse(readFileSync(file, 'utf8')))
  const links = bench.file('links.json', JSON.stringify([...known, { index: N, ...own.addresses[0] }]))
  running.push(await startSigner({ configs: [{ ...shared, ...eve, addresses: links }] }, 0))

  await until('eve is ready', async () => {
    const { epoch, signers: all } = await far('cluster', 'status')
    return epoch === 1 && (all as { state: string }[]).filter(({ state }) => state === 'ready').length === N + 1
  })
  const { txId: later } = await far('tx', 'put', 'doc:c', '{}')
  for (const certificate of [old, await certificateOf(later)])
    assert.ok((await far('verify', 'cert', certificate)).valid)
})

test('rm only unregisters a remote cluster, and keeps its client key', async () => {
  const forgotten = await bench.musig(['cluster', 'rm', '--cluster', 'far'])
  assert.match(forgotten.stdout, /“far” is no longer registered here; its signers keep running\.\n.* --as client-0\n$/)
  assert.is((await connect('far', tokenFile('alice'))).code, 0)
  await far('tx', 'put', 'doc:b', '{"n":2}', '--as', 'client-0')
})

test('running signers reject a revoked token shortly afterwards', async () => {
  assert.is(await answerOf('GET', '/api/status', { token: tokenOf('reader') }), 200)
  assert.is((await bench.musig(['access', 'remove', 'reader', '--file', access])).code, 0)
  await until('it is refused', async () => (await answerOf('GET', '/api/status', { token: tokenOf('reader') })) === 401)
  writeFileSync(access, '{')
  await until(
    'nobody is let in by a damaged file',
    async () => (await answerOf('GET', '/api/status', { token: tokenOf('alice') })) === 401,
  )
  assert.is(await answerOf('GET', '/api/status', { token: TOKEN }), 200)
})

test('status does not count a remote signer that has stopped', async () => {
  assert.is((await connect('stopped', bench.file('operator.token', TOKEN))).code, 0)
  await running.shift()?.stop()
  const { stdout } = await bench.musig(['cluster', 'status', '--cluster', 'stopped'])
  assert.match(stdout, new RegExp(`: ${N - 1} of \\d signers respond, `), stdout)
})

test.run()
