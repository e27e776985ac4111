/**
 * A verifying client submits and awaits transactions while a proxy in front of signer 0 lies. It
 * gets the true result or an error that names the signer (protocol/clients.md).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { fromHex, toHex, utf8 } from '../../src/lib/base/bytes.js'
import type { MusigError } from '../../src/lib/base/errors.js'
import type { ClientResult } from '../../src/lib/client/verifying/verify-results.js'
import { ManifestCache } from '../../src/lib/node/process/manifest-cache.js'
import { loadConfig } from '../../src/lib/node/signer/signer-config.js'
import type { StreamedResults } from '../../src/lib/protocol/contract/packed-results.js'
import type { ReceiptProofFields } from '../../src/lib/protocol/contract/proofs.js'
import { type Manifest, makeManifest, manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { approve, makeReconfigurationTransaction, manifestAfter } from '../../src/lib/protocol/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { pairHash } from '../../src/lib/protocol/results/fact-tree.js'
import { type Fact, leafHash } from '../../src/lib/protocol/results/facts.js'
import { resultsDigest } from '../../src/lib/protocol/results/proof.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { putDocument } from '../node/cluster-fixture.js'
import { type Lies, type ProxiedResponse, withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { waitAtNode } from '../wait-at-node.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

type Part = StreamedResults & Partial<ReceiptProofFields>
export type Respond = NonNullable<Lies['respond']>

export const FORGED = { ok: true, result: 'forged' } as const
const PARTS = { 'content-type': 'application/x-ndjson' }
const crypto = loadCrypto()
export let cluster: ProxiedCluster
let secrets: Uint8Array[]
let linkSecrets: Uint8Array[]
let documents = 0

test.before(async () => {
  cluster = await startProxiedCluster('verifying-sender', { machine: 'documents/3' })
  const configs = cluster.files.configs.map((config) => loadConfig(config, crypto, new ManifestCache(crypto)))
  secrets = (await Promise.all(configs)).map(({ key }) => key.secretKey)
  linkSecrets = (await Promise.all(configs)).map(({ key }) => key.linkSecretKey)
  await cluster.put('first', {})
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

export const put = () => putDocument(cluster.files.manifest, `d${documents++}`, {})
export const idOf = (transaction: Transaction) => transactionId(cluster.files.manifest.clusterId, transaction)
const covered = ({ txId, status, receipt, batchId, index, position }: ClientResult) =>
  JSON.stringify({ txId, status, receipt, batchId, index, position })
const failure = (call: Promise<unknown>) =>
  call.then(
    (value) => assert.unreachable(`no error: ${JSON.stringify(value)}`) as never,
    (error: MusigError) => error,
  )

/** Makes these proxies, by default that of signer 0, lie about transactions and nothing else. */
export function lie(respond: Respond, signers = [0]): void {
  for (const proxy of cluster.proxies.filter((_, signer) => signers.includes(signer)))
    proxy.lies.respond = (url, forward) =>
      url.pathname.startsWith('/api/transactions') ? respond(url, forward) : forward()
}

export function stream(parts: readonly unknown[]): ProxiedResponse {
  return { status: 200, headers: PARTS, body: parts.map((part) => `${JSON.stringify(part)}\n`).join('') }
}

/** Changes each part with results in the signer's response. */
function changeParts(change: (part: Part) => unknown): Respond {
  return async (_, forward) => {
    const lines = (await forward()).body.trim().split('\n')
    return stream(lines.map((line): Part => JSON.parse(line)).map((part) => (part.results[0] ? change(part) : part)))
  }
}

function refuse(error: object, forwards: boolean): Respond {
  return async (_, forward) => {
    if (forwards) await forward()
    return stream([{ places: [0], results: [{ error: { message: 'forged', definite: true, ...error } }] }])
  }
}

const withoutProofs: Respond = (url, forward) => {
  url.searchParams.delete('prove')
  return forward(url)
}

const BATCH = { batchId: 'ab'.repeat(32), epoch: 0, initiator: 0, sequence: 0, receipts: 1 }

/** A proof of `BATCH` and one other fact, which these signers of a manifest have signed. */
function signedFact(fact: Fact, manifest: Manifest, signers: number[]) {
  const root = pairHash(leafHash({ type: 'batch', ...BATCH, rootSigner: 0 }), leafHash(fact))
  const digest = resultsDigest(manifest, manifest.epoch, root)
  const shares = signers.map((signer) => crypto.bls.sign(secrets[signer] as Uint8Array, digest))
  const signature = toHex(crypto.bls.aggregate(shares) as Uint8Array)
  const proof = { epoch: manifest.epoch, signers: toHex(bitmapOf(manifest.n, signers)), signature, tree: [0, 1] }
  return { proof, digest: toHex(digest) }
}

/** Replaces the signature of a part's proof with those of these signers' link keys. */
export function linkSigned({ digest, proof, ...part }: ReturnType<typeof signedFact>, signed: number[]) {
  const shares = signed.map((signer) => toHex(crypto.ed25519.sign(linkSecrets[signer] as Uint8Array, fromHex(digest))))
  return { ...part, proof: { ...proof, keys: 'link', signature: shares.join('') } }
}

/** An invented page, with a proof that these signers of a manifest have signed. */
export function signedPage(text: string, manifest: Manifest, signers: number[]) {
  const signed = signedFact({ type: 'page', batchId: BATCH.batchId, text }, manifest, signers)
  return { places: [0], shared: {}, pages: [text], batch: BATCH, ...signed }
}

/** An invented result, with a proof that these signers of a manifest have signed. */
function signedForgery(
  txId: string,
  manifest: Manifest,
  signers: number[],
  receipt: unknown = FORGED,
  position: Record<string, number> = { key: 1 },
) {
  const fields = { batchId: BATCH.batchId, index: 0, txId, position, receipt }
  const signed = signedFact({ type: 'receipt', ...fields }, manifest, signers)
  return { places: [0], results: [{ ...fields, status: 'executed' }], batches: [BATCH], ...signed }
}

/** An invented result, with a link proof that `signed` have signed and that names `claimed`. */
function linkForgery(txId: string, manifest: Manifest, signed: number[], claimed = signed): Respond {
  return async () => stream([linkSigned(signedForgery(txId, manifest, claimed), signed)])
}

export async function assertTrue(result: ClientResult, transaction: Transaction, what = ''): Promise<void> {
  assert.is(covered(result), covered(await waitAtNode(cluster.writer, idOf(transaction), 1)), what)
  assert.ok(result.verified, what)
}

/** Registers the cases that take little time. */
export function testForgedResults(): void {
  test('one honest signer proves a result, and a client that does not verify says so', async () => {
    const { client, culprits } = cluster.connect({ addresses: [cluster.liar.url] })
    // A plain assignment would lose this key of the position.
    for (const transaction of [
      put(),
      { ...put(), deps: ['__proto__'], payload: utf8(''), client: null, signature: null },
    ])
      await assertTrue(await client.submit(transaction, { to: 0 }), transaction)
    const transaction = put()
    const results = await client.submitAll([transaction, put(), transaction], { to: 0 })
    assert.ok(results.every((result) => 'verified' in result && result.verified))
    assert.equal(culprits, [])
    lie(changeParts((part) => ({ ...part, results: [{ status: 'executed', verified: true }] })))
    assert.is((await cluster.connect({ verify: false }).client.submit(put(), { to: 0 })).verified, false)
  })

  test('the forgeries of this file would be accepted if enough signers had signed them', async () => {
    const transaction = put()
    lie(async () => stream([signedForgery(idOf(transaction), cluster.files.manifest, [0, 1])]))
    assert.equal((await cluster.connect().client.submit(transaction, { to: 0 })).receipt, FORGED)
    lie(linkForgery(idOf(transaction), cluster.files.manifest, [0, 1]))
    assert.equal((await cluster.connect().client.submit(transaction, { to: 0 })).receipt, FORGED)
  })

  test('submit returns the true result and names the signer, whatever that signer forges', async () => {
    const { manifest } = cluster.files
    let other: Part | undefined
    lie(changeParts((part) => (other = part)))
    await cluster.connect().client.submit(put(), { to: 0 })
    assert.is(other?.proof?.keys, 'link')
    const invented = (txId: string, fields: object) => async () =>
      stream([{ ...signedForgery(txId, manifest, [0]), ...fields }])
    const forgeries: Record<string, (txId: string) => Respond> = {
      'a changed receipt': () => changeParts((part) => ({ ...part, receipts: [FORGED] })),
      'a changed receipt without a proof': () => changeParts((part) => ({ ...part, receipts: [FORGED], proof: null })),
      'an invented result without a proof': (txId) => invented(txId, { proof: undefined }),
      'a proof of one signer': (txId) => invented(txId, {}),
      'the proved result of another transaction': () => async () => stream([other]),
      'a proof of another cluster': (txId) => async () =>
        stream([signedForgery(txId, makeManifest({ ...manifest, name: 'other' }), [0, 1, 2])]),
      'a proof of a later epoch': () =>
        changeParts((part) => ({ ...part, receipts: [FORGED], proof: { ...(part.proof as object), epoch: 2 ** 30 } })),
      'a link proof of one signer': (txId) => linkForgery(txId, manifest, [0]),
      'a link proof that lacks a signature': (txId) => linkForgery(txId, manifest, [0], [0, 1]),
      'a link proof with one signature twice': (txId) => linkForgery(txId, manifest, [0, 0], [0, 1]),
      'a link proof of another cluster': (txId) =>
        linkForgery(txId, makeManifest({ ...manifest, name: 'other' }), [0, 1, 2]),
      'a changed receipt under a BLS proof': () => (url, forward) => {
        url.searchParams.delete('linkProof')
        return changeParts((part) => ({ ...part, receipts: [FORGED] }))(url, () => forward(url))
      },
      'a malformed proof': () => changeParts((part) => ({ ...part, proof: 'none' })),
      'a changed batch': () => changeParts((part) => ({ ...part, batches: [{ ...part.batches?.[0], sequence: 999 }] })),
      'no batch': () => changeParts((part) => ({ ...part, batches: [] })),
      'a wrong place': () => changeParts((part) => ({ ...part, places: [7] })),
      'malformed results': () => changeParts((part) => ({ ...part, shared: null })),
      'the status pending': (txId) =>
        invented(txId, {
          results: [{ txId, status: 'pending', batchId: null, index: null, position: {}, receipt: null }],
        }),
      'endless parts': () => async () => stream(Array(1000).fill({ places: [], results: [] })),
      'a rejection of what it forwards': () => refuse({ code: 'REJECTED' }, true),
      'a rejection of what it drops': () => refuse({ code: 'REJECTED' }, false),
    }
    for (const [name, forge] of Object.entries(forgeries)) {
      const { client, culprits } = cluster.connect()
      const transaction = put()
      lie(forge(idOf(transaction)))
      await assertTrue(await client.submit(transaction, { to: 0 }), transaction, name)
      assert.match(culprits.join('\n'), /^signer 0 \(s0, key \w{8}\) at [^\n]+$/, name)
      assert.is.not(client.presentSigner, 0, name)
    }
  })

  test('a valid proof does not vouch for the receipt of a transaction without keys', async () => {
    const transaction = put()
    const { results, ...part } = signedForgery(idOf(transaction), cluster.files.manifest, [0, 1], null, {})
    lie(async () => stream([{ ...part, results: [{ ...results[0], receipt: FORGED }] }]))
    await assertTrue(await cluster.connect().client.submit(transaction, { to: 0 }), transaction)
  })

  test('an error is definite only if the client can check it, and keeps its code if enough signers agree', async () => {
    const outcomeOf = async (transaction: Transaction, options = {}) => {
      const { code, definite } = await failure(cluster.connect(options).client.submit(transaction, { to: 0 }))
      return [code, definite]
    }
    const alone = { addresses: [cluster.liar.url] }
    assert.equal(await outcomeOf({ ...put(), signature: new Uint8Array(64) }, alone), ['REJECTED', true])
    assert.equal(await outcomeOf({ ...put(), deps: ['b', 'a'] }, alone), ['BAD_ENCODING', true])
    const invalid = { ...put(), payload: utf8('nonsense'), client: null, signature: null }
    assert.equal(await outcomeOf(invalid), ['REJECTED', false])
    assert.equal(await outcomeOf(invalid, alone), ['TIMED_OUT', false])
    assert.equal(await outcomeOf({ ...put(), expiry: 1, client: null, signature: null }), ['REJECTED', false])
    assert.equal(await outcomeOf(put(), { token: 'wrong' }), ['BAD_INPUT', false])
    lie(refuse({ code: 'BUSY' }, false), [0, 1, 2])
    assert.equal(await outcomeOf(put()), ['BUSY', false])
  })

  test('the session token of one signer reaches no other, and does not break reads there', async () => {
    for (const verify of [true, false]) {
      const { client } = cluster.connect({ verify })
      const name = `session-${verify}`
      cluster.liar.lies.respond = async (_, forward) => {
        const response = await forward()
        const headers = { ...response.headers, 'musig-reached': '77777-77777' }
        return { ...response, headers, body: response.body.replace(/"reached":"[^"]*"/g, '"reached":"77777-77777"') }
      }
      await client.submit(putDocument(cluster.files.manifest, name, { name }), { to: 0 })
      assert.match(JSON.stringify(await client.query(`doc:${name}`, { from: 1 })), name)
      assert.not.match(cluster.proxies[1]?.requests.join() ?? '', /77777-|-77777/)
    }
  })
}

/** Registers the other cases. The last one evicts a signer. */
export function testStallsAndFallbacks(): void {
  test('results that swap their places are not taken', async () => {
    lie(changeParts((part) => ({ ...part, places: part.places.map((place) => 1 - place) })))
    const transactions = [put(), put()]
    const results = await cluster.connect().client.submitAll(transactions, { to: 0 })
    for (const [i, transaction] of transactions.entries()) await assertTrue(results[i] as ClientResult, transaction)
  })

  test('no error or silence of one signer keeps a transaction from being executed', async () => {
    const refusals: Record<string, Respond> = {
      'busy for ever': refuse({ code: 'BUSY', afterMs: 1e9 }, true),
      'busy again and again': refuse({ code: 'BUSY', afterMs: 1 }, false),
      'a wrong clock': refuse({ code: 'REJECTED', message: 'the transaction was rejected: past its expiry' }, false),
      'a dropped transaction': refuse({ code: 'NO_QUORUM' }, false),
      'a bad request': refuse({ code: 'BAD_INPUT' }, true),
      'no JSON': async () => ({ status: 200, headers: {}, body: '<html>' }),
      silence: () => new Promise(() => {}),
    }
    const transactions = Object.keys(refusals).map(put)
    const calls: Promise<void>[] = []
    for (const [i, [name, respond]] of Object.entries(refusals).entries()) {
      const { client, culprits } = cluster.connect()
      const transaction = transactions[i] as Transaction
      lie(respond)
      calls.push(assertTrue(await client.submit(transaction, { to: 0, timeoutMs: 4000 }), transaction, name))
      assert.equal(culprits, [], name)
      if (name === 'silence') await until('the silent signer is avoided', async () => client.presentSigner !== 0)
      client.close()
    }
    await Promise.all(calls)
  })

  test('frozen signers get no transaction after its deadline, and do not hide the missing quorum', async () => {
    const frozen = cluster.proxies.slice(1)
    for (const proxy of frozen) proxy.lies.respond = () => new Promise(() => {})
    const noQuorum = refuse({ code: 'NO_QUORUM' }, false)
    // The answer comes after the deadline, while the client still waits for its health checks.
    lie((url, forward) => sleep(350).then(() => noQuorum(url, forward)))
    const error = await failure(cluster.connect().client.submit(put(), { to: 0, timeoutMs: 300 }))
    const submitted = frozen.flatMap(({ requests }) => requests).filter((path) => path.startsWith('/api/transactions'))
    assert.equal([error.code, error.definite, submitted], ['NO_QUORUM', false, []], error.message)
  })

  test('a signer cannot multiply requests by reporting them as undecodable', async () => {
    lie(async () => ({ status: 400, headers: {}, body: JSON.stringify({ error: { code: 'BAD_ENCODING' } }) }))
    const results = await cluster.connect().client.submitAll(Array.from({ length: 8 }, put), { to: 0 })
    assert.ok(results.every((result) => !(result instanceof Error)))
    assert.is(cluster.liar.requests.length, 1)
  })

  test('signers without proofs are believed only if enough of them agree', async () => {
    const { client, culprits } = cluster.connect()
    const [first, second] = [put(), put()]
    lie(withoutProofs, [0, 1, 2])
    await assertTrue(await client.submit(first, { to: 0 }), first)
    await assertTrue(await client.wait(idOf(first)), first)
    assert.equal(culprits, [])
    lie(changeParts((part) => ({ ...part, receipts: [FORGED], proof: undefined })))
    await assertTrue(await client.submit(second, { to: 0 }), second)
    assert.is(culprits.length, 1)
  })

  test('fields on which too few signers agree are left empty', async () => {
    lie(withoutProofs, [1])
    lie(refuse({ code: 'INTERNAL' }, false), [2])
    const moved = ([txId, shared, , ...rest]: unknown[]) => [txId, shared, ['key', 9], ...rest]
    lie(changeParts((part) => ({ ...part, results: [moved(part.results[0] as unknown[])], proof: null })))
    const { verified, receipt, position, batchId } = await cluster.connect().client.submit(put(), { to: 0 })
    assert.equal([verified, receipt?.ok, position, batchId], [true, true, {}, null])
  })

  test('a client that reaches only the liar gets an error that names it and is not definite', async () => {
    const lies = [
      changeParts((part) => ({ ...part, receipts: [FORGED] })),
      changeParts((part) => ({ ...part, receipts: [FORGED], proof: null })),
      refuse({ code: 'REJECTED' }, true),
      refuse({ code: 'BUSY' }, true),
      refuse({ code: 'BAD_INPUT' }, true),
    ]
    // Three entries with one address are one signer.
    for (const addresses of [[cluster.liar.url], Array<string>(3).fill(cluster.liar.url)])
      for (const respond of lies) {
        lie(respond)
        const error = await failure(cluster.connect({ addresses }).client.submit(put(), { to: 0, timeoutMs: 700 }))
        assert.equal([error.definite, error.exitCode], [false, 3], error.message)
        assert.ok(/signer [012]/.test(error.message), error.message)
      }
  })

  test('a submission that does not wait is unverified, and takes no receipt without a proof', async () => {
    const { client } = cluster.connect()
    const queued = await client.submit(put(), { to: 0, wait: 'none' })
    assert.equal([queued.status, queued.verified], ['pending', false])
    for (const status of ['executed', 'pending']) {
      lie(changeParts((part) => ({ ...part, results: [{ ...part.results[0], status, receipt: FORGED }] })))
      assert.not.equal((await client.submit(put(), { to: 0, wait: 'none' })).receipt, FORGED)
    }
  })

  test('wait and show return the true result, whatever the first signer says', async () => {
    const transaction = put()
    const { txId } = await cluster.writer.submit(transaction)
    await waitAtNode(cluster.writer, txId, 0)
    const other = (await cluster.put('other', {})).txId
    const change =
      (fields: object): Respond =>
      async (_, forward) =>
        withDocument(await forward(), (result: object) => ({ ...result, ...fields }))
    const unexecuted = { receipt: null, index: null, position: {}, proof: undefined }
    const lies: Record<string, Respond> = {
      'a changed receipt': change({ receipt: FORGED }),
      'a changed receipt without a proof': change({ receipt: FORGED, proof: null }),
      'another transaction': (url, forward) => forward(new URL(url.href.replace(/[0-9a-f]{12,}/, other))),
      pending: change({ ...unexecuted, status: 'pending' }),
      rejected: change({ ...unexecuted, status: 'rejected' }),
      'an error': async () => ({ status: 400, headers: {}, body: JSON.stringify({ error: { code: 'BAD_INPUT' } }) }),
      silence: () => new Promise(() => {}),
    }
    for (const [name, respond] of Object.entries(lies)) {
      lie(respond)
      const calls = [cluster.connect().client.wait(txId), cluster.connect().client.show(txId.slice(0, 12))]
      for (const result of await Promise.all(calls)) await assertTrue(result, transaction, name)
    }
    lie(change({ receipt: FORGED }))
    assert.match(
      (await failure(cluster.connect().client.wait(txId, { from: 0 }))).message,
      /^signer 0 .* false response/,
    )
    lie(change({ receipt: FORGED, proof: null }))
    await assertTrue(await cluster.connect().client.wait(txId, { from: 0 }), transaction)
  })

  test('wait and show do not return a transaction that only one signer knows', async () => {
    const txId = 'cd'.repeat(32)
    const body = JSON.stringify(signedForgery(txId, cluster.files.manifest, [0]).results[0])
    lie(async () => ({ status: 200, headers: {}, body }))
    const { client } = cluster.connect()
    for (const { message } of await Promise.all([failure(client.wait(txId)), failure(client.show(txId))]))
      assert.match(message, /^signer 0 reported without a proof/)
    assert.is((await failure(client.show('ef'.repeat(32), { from: 1 }))).code, 'NOT_FOUND')
  })

  test('a false manifest is not returned', async () => {
    const { manifest } = cluster.files
    const step = { type: 'evict', publicKey: manifest.signers[1]?.publicKey as Uint8Array } as const
    for (const forged of [makeManifest({ ...manifest, name: 'other' }), manifestAfter(manifest, step)]) {
      const body = JSON.stringify(manifestToJson(forged))
      cluster.liar.lies.respond = async (url, forward) =>
        url.pathname === '/api/manifest' ? { status: 200, headers: {}, body } : forward()
      assert.is((await cluster.connect().client.manifest()).manifestId, manifest.manifestId)
    }
  })

  test('a client follows a reconfiguration, and then takes nothing from the earlier signer set', async () => {
    const { manifest } = cluster.files
    const step = { type: 'evict', publicKey: manifest.signers[2]?.publicKey as Uint8Array } as const
    const approvals = new Map(secrets.map((secret, signer) => [signer, approve(crypto.bls, manifest, step, secret)]))
    const eviction = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16))
    await cluster.writer.submit(eviction as Transaction, { to: 0, timeoutMs: 30_000 })
    const { client } = cluster.connect()
    const [first, second] = [put(), put()]
    await assertTrue(await client.submit(first, { to: 0, timeoutMs: 30_000 }), first)
    assert.ok(cluster.liar.requests.includes('/api/reconfigurations?after=0&until=1'))
    // Signer 0 and the evicted signer were enough in epoch 0, for a proof and for matching replies.
    lie(async () => stream([signedForgery(idOf(second), manifest, [0, 2])]), [0, 2])
    lie(async (_, forward) => sleep(700).then(() => forward()), [1])
    await assertTrue(await client.submit(second, { to: 0 }), second)
    const third = put()
    const page = signedPage(`[[0,"${idOf(third)}",${JSON.stringify(FORGED)},1]]`, manifest, [0, 2])
    lie(async () => stream([page]), [0, 2])
    await assertTrue(await client.submit(third, { to: 0 }), third)
  })
}
