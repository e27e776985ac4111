// runs in CI
/** No command adopts a manifest on the word of one signer, or fails on one signer's response. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { fromCbor } from '../../../../src/lib/base/codec.js'
import { Client } from '../../../../src/lib/client/client.js'
import { readToken } from '../../../../src/lib/client/platform/cluster-file.js'
import { openKeyFile } from '../../../../src/lib/node/keys/keystore.js'
import { signApproval } from '../../../../src/lib/node/keys/manifest-approvals.js'
import { type Manifest, manifestToJson, nextEpochManifest } from '../../../../src/lib/protocol/model/manifest.js'
import { makeReconfigurationTransaction, manifestAfter } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { chainBetween } from '../../../../src/lib/protocol/model/reconfiguration-chain.js'
import { transactionId, transactionsCodec } from '../../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { answerChallenges } from '../../../../src/lib/system/tls/connection-proof.js'
import { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { pollCluster, pollManifest } from '../../../../src/lib/tools/cluster/find-current-manifest.js'
import { createCluster } from '../../../../src/lib/tools/cluster/local/create-cluster.js'
import {
  endpointsOf,
  obstaclesOf,
  surveySigners,
} from '../../../../src/lib/tools/cluster/reconfiguration/probe-signers.js'
import { approvalSubjectOf, type Proposal } from '../../../../src/lib/tools/cluster/reconfiguration/proposal-file.js'
import {
  applyProposal,
  fetchCurrentManifest,
} from '../../../../src/lib/tools/cluster/reconfiguration/reconfiguration-client.js'
import { evictSigner } from '../../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import { type ClusterStatus, clusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { FaultReportCollector } from '../../../../src/lib/tools/cluster/status/fault-reports.js'
import { machineWarnings } from '../../../../src/lib/tools/cluster/status/state-machine-warnings.js'

const crypto = loadCrypto()
const home = mkdtempSync(join(tmpdir(), 'musig-untrusted-'))
const ALL = [0, 1, 2, 3, 4]
const failure = (code: string) => ({ error: { code, message: 'from the mock', definite: true } })
const DOWN = { manifest: failure('UNREACHABLE'), status: failure('UNREACHABLE'), healthz: failure('UNREACHABLE') }

/** The responses of each mock signer that differ from an honest one's, by the end of the path. */
let overrides: Record<string, unknown>[] = []
let onSubmit: () => void = () => {}
let onManifestRequest: () => void = () => {}

const servers = ALL.map((index): Server => {
  return createServer(async (request, response) => {
    const sent = await buffer(request).catch(() => undefined)
    if (!sent) return
    const route = request.url?.split('?')[0]?.split('/').at(-1) ?? ''
    if (route === 'transactions') onSubmit()
    if (route === 'manifest') onManifestRequest()
    const honest: Record<string, unknown> = {
      manifest: manifestToJson(genesis),
      status: statusOf(index),
      healthz: { status: 'ready' },
      transactions: route === 'transactions' && { results: idsOf(sent).map(executed) },
    }
    const body = overrides[index]?.[route] ?? honest[route] ?? failure('NOT_FOUND')
    response.setHeader('content-type', 'application/json')
    response.end(typeof body === 'string' ? body : JSON.stringify(body))
  }).listen(0, '127.0.0.1')
})
await Promise.all(servers.map((server) => new Promise((resolve) => server.once('listening', resolve))))

const folder = new ClusterFolder(home, 'default')
const record = await createCluster(
  folder,
  {
    ...{ n: 5, tolerance: '1/2', machine: 'documents', machineFile: undefined, tree: 'random', fanout: 2 },
    ...{
      deltaMs: 0,
      regions: [],
      distanceMs: 0,
      pack: 1,
      liars: [],
      batchSize: 8,
      snapshotEvery: 0,
      archive: [],
      retentionSeconds: 0,
      seed: 'a',
      salt: 'a',
    },
  },
  servers.map((server) => (server.address() as AddressInfo).port),
  crypto,
  new AbortController().signal,
)
for (const server of servers) answerChallenges(server, readToken(folder.resolve('token')))
const genesis = folder.manifest(record)
const client = new Client({ addresses: record.signers.map(({ url }) => url), verify: false })
const target = { home, cluster: 'default', api: undefined, tokenFile: undefined }
/** A manifest that signer 4 has invented: it is the only signer. */
const invented = nextEpochManifest(genesis, genesis.signers.slice(4))
const renewed = nextEpochManifest(genesis, genesis.signers)

function statusOf(index: number, other: object = {}): object {
  const publicKey = toHex(genesis.signers[index]?.publicKey ?? new Uint8Array())
  const connected = ALL.filter((each) => each !== index)
  return { name: `signer-${index}`, publicKey, health: 'ready', epoch: 0, connected, faults: [], ...other }
}

function idsOf(body: Uint8Array): string[] {
  const transactions = fromCbor(transactionsCodec, Uint8Array.from(body), body.length)
  return transactions.map((transaction) => transactionId(genesis.clusterId, transaction))
}

/** A successful result without a proof, which a client confirms by matching replies. */
function executed(txId: string): object {
  return { txId, status: 'executed', batchId: '11'.repeat(32), index: 0, position: {}, receipt: { ok: true } }
}

function claims(index: number, manifest: Manifest): Record<string, unknown> {
  return { manifest: manifestToJson(manifest), status: statusOf(index, { epoch: manifest.epoch }) }
}

function storedEpochs(): number[] {
  return JSON.parse(readFileSync(folder.file, 'utf8')).epochs.map(({ epoch }: { epoch: number }) => epoch)
}

/** The status of the cluster as a remote one, whose signers are asked although no process runs. */
async function remoteStatus(): Promise<ClusterStatus> {
  const signers = record.signers.map((signer) => ({ ...signer, url: signer.url.replace('http:', 'https:') }))
  await folder.write({ ...record, signers })
  return clusterStatus(folder, { client })
}

/** Evicts signer 4, and interrupts the command shortly after it has begun to await the epoch. */
async function evict(): Promise<string> {
  const stop = new AbortController()
  onSubmit = () => {
    onManifestRequest = () => void setTimeout(() => stop.abort(), 300)
  }
  return evictSigner(home, 'default', 4, stop.signal, { force: true }).then(() => 'evicted', String)
}

test.before.each(async () => {
  overrides = []
  onSubmit = onManifestRequest = () => {}
  await folder.write(record)
})

test.after(() => {
  client.close()
  for (const server of servers) server.close().closeAllConnections()
  rmSync(home, { recursive: true })
})

test('an eviction stores neither the manifest nor the receipt of a single signer', async () => {
  overrides[4] = claims(4, invented)
  assert.match(await evict(), /have not confirmed epoch 1/)
  assert.equal(storedEpochs(), [])
})

test('an eviction is stored once most signers confirm it, and so is one that was interrupted', async () => {
  const next = manifestAfter(genesis, { type: 'evict', publicKey: genesis.signers[4]?.publicKey ?? new Uint8Array() })
  onSubmit = () => {
    overrides = [0, 1, 2].map((index) => claims(index, next))
  }
  assert.is((await evictSigner(home, 'default', 4, new AbortController().signal)).epoch, 1)
  await folder.write(record)
  assert.match(await evict(), /already evicted in epoch 1/)
})

test('an eviction ends if every signer gives a false result, and can be interrupted if most do', async () => {
  overrides = ALL.map(() => ({ transactions: { results: [executed('00'.repeat(32))] } }))
  const stop = new AbortController()
  const ended = await evictSigner(home, 'default', 4, stop.signal).then(() => 'evicted', String)
  assert.match(ended, /every signer sent a false response; the transaction may have happened/)
  overrides[0] = { transactions: failure('UNREACHABLE') }
  let submissions = 0
  onSubmit = () => {
    if (++submissions > 2 * ALL.length) stop.abort()
  }
  const outcome = await evictSigner(home, 'default', 4, stop.signal).then(() => 'evicted', String)
  assert.match(outcome, /the client was closed .* may have happened/)
  assert.equal(storedEpochs(), [])
})

test('the status does not show the manifest of a single signer', async () => {
  overrides[4] = claims(4, invented)
  const { epoch, n } = await remoteStatus()
  assert.equal([epoch, n], [0, 5])
})

test('a signer that alone responds is not believed by propose or change', async () => {
  const proposal: Proposal = {
    manifest: invented,
    step: { type: 'renew', time: 0 },
    why: '',
    addresses: [],
  }
  const key = await openKeyFile(folder.resolve('signers/4/key.json'), crypto)
  assert.ok(key.kind === 'signer')
  const approvals = new Map([[0, signApproval(crypto.bls, approvalSubjectOf(proposal), key).signature]])
  overrides = [DOWN, DOWN, DOWN, DOWN, claims(4, nextEpochManifest(invented, invented.signers))]
  const changed = applyProposal(target, { proposal, approvals, crypto }, new AbortController().signal)
  assert.is.not(await changed.then(() => 'changed', String), 'changed')
  assert.equal(storedEpochs(), [])
  assert.match(await fetchCurrentManifest(target, crypto).then(() => 'believed', String), /claims epoch 2/)
})

test('a manifest with other proofs is another manifest, and evictions do not lower the threshold', async () => {
  const forged = { ...renewed, signers: renewed.signers.map((signer) => ({ ...signer, proof: new Uint8Array(96) })) }
  overrides = [claims(0, forged), claims(1, renewed), claims(2, renewed), DOWN, DOWN]
  assert.not.ok((await pollManifest(client, ALL, genesis)).manifest)
  overrides[0] = overrides[3] = { ...DOWN, healthz: { status: 'evicted' } }
  assert.equal(await pollManifest(client, ALL, genesis), { manifest: undefined, isConfirmed: false, claimedEpoch: 1 })
})

test('a manifest of few signers needs an approved chain, and is confirmed only by its own signers', async () => {
  let manifest = genesis
  const reconfigurations = []
  const manifests = [genesis]
  for (const { publicKey } of genesis.signers.slice(3).reverse()) {
    const step = { type: 'evict', publicKey } as const
    const subject = approvalSubjectOf({ manifest, step })
    const approvals = new Map<number, Uint8Array>()
    for (const { index, key: path } of record.signers.slice(0, manifest.n)) {
      const key = await openKeyFile(folder.resolve(path), crypto)
      assert.ok(key.kind === 'signer')
      approvals.set(index, signApproval(crypto.bls, subject, key).signature)
    }
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16), 2)
    assert.ok(transaction)
    reconfigurations.push({ transaction })
    manifest = manifestAfter(manifest, step)
    manifests.push(manifest)
  }
  const chain = chainBetween({ manifests, reconfigurations }, 0, 2)
  const pollWith = async (signers: number[], steps: unknown[]) => {
    overrides = ALL.map((index) =>
      signers.includes(index)
        ? { ...claims(index, manifest), reconfigurations: { reconfigurations: steps } }
        : { ...DOWN, healthz: { status: 'evicted' } },
    )
    const poll = await pollCluster(client, record, genesis)
    return [poll.manifest?.n, poll.isConfirmed]
  }
  assert.equal(await pollWith([0, 1], chain), [3, true])
  assert.equal(await pollWith([3, 4], chain), [3, false])
  assert.equal(await pollWith([0, 1], chain.toReversed()), [undefined, false])
})

test('a malformed status counts as no response of that signer', async () => {
  const odd = { toString: 1 }
  const deep = `${JSON.stringify(statusOf(4)).slice(0, -1)},"linkProblems":${'['.repeat(99)}${']'.repeat(99)}}`
  const fields = [
    ...[odd, undefined, null, 7, 'x'.repeat(65)].map((health) => ({ health })),
    ...['name', 'epoch', 'connected', 'executed', 'orderDigest', 'machineDigest'].map((name) => ({ [name]: odd })),
    { health: 'no quorum', faults: [null] },
    { returning: { awaits: 1 } },
    { machine: { name: 'own', failures: {}, lastFailure: { call: odd }, slow: null } },
    { machine: { name: 'own', failures: {}, lastFailure: null, slow: null, fatal: [{ txId: 'ab', reason: odd }] } },
    { evidence: [{ file: 1 }] },
    { suspicion: 1 },
  ]
  for (const status of [...fields.map((field) => statusOf(4, field)), deep, failure('BAD_INPUT')]) {
    const what = JSON.stringify(status)
    overrides[4] = { status }
    const endpoints = endpointsOf(record)
    const obstacles = obstaclesOf(genesis, await surveySigners(client, endpoints, genesis), endpoints)
    assert.equal([...obstacles.values()], ['unresponsive'], what)
    const shown = await remoteStatus()
    assert.equal([shown.ready, shown.signers[4]?.state, machineWarnings(shown)], [true, 'silent', []], what)
    assert.is((await new FaultReportCollector(client, 5, 0).reports())[4]?.status, null, what)
  }
})

test('a malformed conduct is left out', async () => {
  const latencyMs = { vote: null, commit: null, execute: null }
  const sound = { votes: { given: 0, missed: 0 }, latencyMs, decisions: 0, signers: [] }
  const malformed = [{ signers: 1 }, { signers: [null] }, { latencyMs: null }, { decisions: 'many' }]
  for (const conduct of [sound, 'null', '5', ...malformed.map((field) => ({ ...sound, ...field }))]) {
    overrides[4] = { conduct }
    const nodes = new FaultReportCollector(client, 5, 0)
    for (const report of [(await nodes.reports())[4], await nodes.withConduct(4, null)])
      assert.equal(report?.conduct, conduct === sound ? sound : null, JSON.stringify(conduct))
  }
})

test('a report or a proof that would take long to parse is refused', async () => {
  const nodes = new FaultReportCollector(client, 5, 0)
  const padded = (values: number) => JSON.stringify(statusOf(4, { padding: Array(values).fill(0) }))
  for (const [values, isRead] of [[100_000, true] as const, [140_000, false] as const]) {
    overrides[4] = { status: padded(values) }
    assert.is(await client.briefStatus({ from: 4 }).then(Boolean, () => false), isRead)
  }
  overrides[4] = { 'small.json': padded(140_000), 'large.json': padded(270_000) }
  assert.ok(await nodes.proof('signer 4', 'small.json', 60_000))
  assert.is(await nodes.proof('signer 4', 'large.json', 60_000), undefined)
})

test('a cluster is halted only if too few signers are ready, and its warnings name the fatal transaction', async () => {
  const txId = 'ab'.repeat(32)
  const machine = {
    name: 'own',
    failures: {},
    lastFailure: null,
    slow: null,
    fatal: [{ txId, reason: 'it exited' }],
    blocked: null,
  }
  overrides[4] = { status: statusOf(4, { health: 'halted', machine }) }
  const alone = await remoteStatus()
  assert.equal([alone.ready, alone.halted], [true, false])
  overrides[3] = { status: statusOf(3, { health: 'halted', machine }) }
  const shown = await remoteStatus()
  assert.equal([shown.ready, shown.halted], [false, true])
  const [cause, advice] = machineWarnings(shown)
  assert.is(cause, `The state machine has HALTED at signers 3-4: transaction ${txId} is fatal: it exited`)
  assert.match(advice ?? '', /musig manifest propose --machine FILE --repair$/)
})

test('an error or a malformed status of one signer does not block a proposal', async () => {
  const proposal: Proposal = {
    manifest: genesis,
    step: { type: 'renew', time: 0 },
    why: '',
    addresses: [],
  }
  const approvals = new Map<number, Uint8Array>()
  for (const { index, key: path } of record.signers) {
    const key = await openKeyFile(folder.resolve(path), crypto)
    if (key.kind === 'signer')
      approvals.set(index, signApproval(crypto.bls, approvalSubjectOf(proposal), key).signature)
  }
  for (const status of [failure('BAD_INPUT'), statusOf(4, { health: { toString: 1 } })]) {
    await folder.write(record)
    overrides = [{}, {}, {}, {}, { status }]
    onSubmit = () => {
      overrides = ALL.map((index) => claims(index, renewed))
    }
    await applyProposal(target, { proposal, approvals, crypto }, new AbortController().signal)
    assert.equal(storedEpochs(), [1])
  }
})

test('an unusable key of one signer does not block a reconfiguration', async () => {
  const path = folder.resolve('signers/0/key.json')
  const key = readFileSync(path)
  writeFileSync(path, 'damaged')
  const outcome = await evict()
  writeFileSync(path, key)
  assert.match(outcome, /have not confirmed epoch 1/)
})

test('malformed limits are dropped, and do not hide the warnings of other signers', async () => {
  const disk = { name: 'disk-space', subject: null, used: 9, max: 10 }
  const reports = [[disk], 'full', [null, 7, { ...disk, used: '9' }, { ...disk, max: 0 }], [{ ...disk, name: 'later' }]]
  overrides = reports.map((limits, index) => ({ status: statusOf(index, { limits }) }))
  const { ready, signers, limitWarnings } = await remoteStatus()
  assert.ok(ready)
  assert.equal(
    signers.map(({ limits }) => limits?.length),
    [1, undefined, 0, 1, undefined],
  )
  assert.equal(
    limitWarnings.map(({ index, name }) => [index, name]),
    [[0, 'disk-space']],
  )
})

test('one signer can neither invent a stall nor hide or misdescribe one', async () => {
  const waiting = (index: number, waitedMs: number, awaits = 'decision') => ({
    status: statusOf(index, { oldestWait: { txId: 'ab'.repeat(32), awaits, waitedMs } }),
  })
  overrides = [waiting(0, 1e9, 'epoch'), waiting(1, 1000), waiting(2, 1000)]
  const alone = await remoteStatus()
  assert.equal([alone.ready, alone.stalled, alone.overdue?.signers], [true, false, [0]])
  for (const liar of [{}, waiting(0, 1e9, 'epoch'), waiting(0, 1e9), waiting(0, -1)]) {
    overrides = [liar, waiting(1, 60_000), waiting(2, 60_000)]
    const { ready, stalled, overdue } = await remoteStatus()
    assert.equal([ready, stalled, overdue?.awaits, overdue?.waitedMs], [false, true, 'decision', 60_000])
  }
})

test.run()
