/**
 * The results and errors of the functions in the pure entry point. The correctness of verification
 * and order derivation is tested with the modules that implement them.
 */
// time limit: 300 s
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as library from '../../src/index.js'
import { INPUT } from './documents.js'

const {
  boundsOf,
  buildTree,
  countVotes,
  deriveOrder,
  machineByName,
  loadCrypto,
  loadManifest,
  MusigError,
  manifestToJson,
  newTransaction,
  putPayload,
  readBatch,
  readManifest,
  readTransaction,
  signatureClaim,
  signTransaction,
  simulate,
  transactionId,
  transactionToJson,
  transferPayload,
  verifyCertificate,
  verifyEvidence,
  verifySignature,
} = library

const crypto = loadCrypto()
const manifest = loadManifest(INPUT.manifest, { crypto })

/** Asserts that `work` throws an error with this code and a one-line reason. */
function refused(work: () => unknown, code: string, reason: RegExp): void {
  try {
    work()
  } catch (error) {
    assert.instance(error, MusigError)
    assert.is((error as library.MusigError).code, code)
    assert.match((error as library.MusigError).message, reason)
    return
  }
  assert.unreachable('nothing was refused')
}

test('loading a manifest checks its proofs, reading does not, and writing reproduces it', () => {
  assert.equal({ schema: 1, ...manifestToJson(manifest) }, INPUT.manifest)
  const [first, second, ...rest] = (INPUT.manifest as { signers: { proof: string }[] }).signers
  if (!first || !second) throw new Error('no signers')
  const unproved = { ...(INPUT.manifest as object), signers: [{ ...first, proof: second.proof }, second, ...rest] }
  assert.is(readManifest(unproved).clusterId, manifest.clusterId)
  for (const options of [{}, { crypto }])
    refused(() => loadManifest(unproved, options), 'BAD_INPUT', /signer 0 of the manifest lacks a valid proof/)
  refused(() => loadManifest(null), 'BAD_ENCODING', /not an object/)
})

test('nothing is verified with a manifest whose proofs were not checked', () => {
  const unproved = readManifest(INPUT.manifest) as library.ProvedManifest
  const claim = signatureClaim(unproved, INPUT.fast)
  for (const verify of [
    () => verifyCertificate(unproved, INPUT.fast),
    () => verifyEvidence(unproved, {}),
    () => verifySignature(claim, { manifest: unproved }),
  ])
    refused(verify, 'BAD_INPUT', /the manifest of “default”, because its proofs of possession were not checked/)
  assert.is(verifyCertificate(structuredClone(manifest), INPUT.fast, { crypto }).valid, true)
})

test('fault bounds are parsed from text and limited to possible clusters', () => {
  assert.equal(boundsOf(7), {
    n: 7,
    quorum: 6,
    crashBound: 1,
    asyncByzantineBound: 1,
    syncByzantineBound: 3,
    inclusion: 2,
    fastQuorum: 6,
    resultThreshold: 4,
    fairThreshold: 4,
    hasLockRound: false,
  })
  assert.is(boundsOf(7, '0.75').quorum, boundsOf(7, '3/4').quorum)
  refused(() => boundsOf(0), 'BAD_INPUT', /n is 0/)
  refused(() => boundsOf(1.5), 'BAD_INPUT', /n is 1.5/)
  refused(() => boundsOf(1e9), 'BAD_INPUT', /4096 signers/)
  refused(() => boundsOf(7, '2/5'), 'BAD_INPUT', /below 1\/2/)
})

test('both signature backends give the same verdict on a certificate', () => {
  for (const document of [INPUT.fast, INPUT.slow]) {
    const verdict = verifyCertificate(manifest, document, { crypto })
    assert.is(verdict.valid, true)
    assert.equal(verifyCertificate(manifest, document), verdict)
  }
  refused(() => verifyCertificate(manifest, [], { crypto }), 'BAD_INPUT', /the document is not a certificate/)
  refused(() => verifyEvidence(manifest, {}, { crypto }), 'BAD_INPUT', /the document is not evidence/)
})

test('evidence that is not two signed statements of one kind gets a verdict, not an exception', () => {
  const half = { valueDigest: '11'.repeat(32), proofDigest: '22'.repeat(32), signature: '33'.repeat(64) }
  const evidence = { type: 'double-order', batchId: '44'.repeat(32), ballot: 0, signer: 1, first: half, second: half }
  const { valid, kind, signers } = verifyEvidence(manifest, evidence)
  assert.equal([valid, kind, signers], [false, 'double-order', []])
})

test('the claim of a certificate is what its signers signed, and any change invalidates it', () => {
  for (const document of [INPUT.fast, INPUT.slow]) {
    const claim = signatureClaim(manifest, document)
    const verdict = verifySignature(claim, { manifest, crypto })
    assert.equal([verdict.valid, verdict.signers, verdict.reachesQuorum], [true, [0, 1, 2, 3, 4], true])
    assert.is(verifySignature({ ...claim, messages: [...claim.messages].fill('0x00') }, { crypto }).valid, false)
    assert.is(
      verifySignature(
        { ...claim, publicKeys: claim.publicKeys.slice(1), messages: claim.messages.slice(1) },
        { crypto },
      ).valid,
      false,
    )
  }
  const { certificate } = INPUT.slow as { certificate: object }
  refused(
    () => signatureClaim(manifest, { ...certificate, signers: '20' }),
    'BAD_INPUT',
    /lists signer 5, but the manifest has only signers 0 to 4/,
  )
  refused(() => verifySignature({ publicKeys: [], messages: [], signature: '' }), 'BAD_INPUT', /the claim/)
})

test('the batch in a certificate is read back, with its transactions', () => {
  const { batch, batchId } = INPUT.fast as { batch: string; batchId: string }
  const read = readBatch(manifest, batch)
  assert.is(read.id, batchId)
  assert.is(
    new TextDecoder().decode(read.transactions[0]?.payload),
    '{"op":"transfer","from":"bob","to":"alice","amount":2}',
  )
  refused(() => readBatch(manifest, 'zz'), 'BAD_INPUT', /the batch is not hex/)
  refused(() => readBatch(manifest, 'ff'), 'BAD_ENCODING', /CBOR/)
})

test('counting the votes on one batch agrees with the full order derivation', () => {
  const { n, batches, arrivals } = INPUT.votes as { n: number; batches: Record<string, string[]>; arrivals: string[][] }
  const derived = deriveOrder({ n, batches, arrivals })
  const conflicts = (a: string, b: string) => (batches[a] ?? []).some((key) => batches[b]?.includes(key))
  for (const { id, keys, views, ...shown } of derived.batches) {
    const votes = arrivals.map((list, signer) => ({
      signer,
      before: list.slice(0, list.indexOf(id)).filter((other) => conflicts(id, other)),
    }))
    const { before, ...count } = countVotes(votes, boundsOf(n))
    assert.equal(count, shown, id)
    assert.is(
      views?.reduce((sum, { signers }) => sum + signers.length, 0),
      count.votes,
      id,
    )
    assert.ok(keys && Object.keys(before).every((other) => conflicts(id, other)))
  }
  assert.is(countVotes([], boundsOf(4)).path, 'undecided')
  refused(() => countVotes([{ signer: 4, before: [] }], boundsOf(4)), 'BAD_INPUT', /no signer 4/)
  const twice = { signer: 0, before: [] }
  refused(() => countVotes([twice, twice], boundsOf(4)), 'BAD_INPUT', /signer 0 votes twice/)
  refused(() => countVotes([{ signer: 0.5, before: [] }], boundsOf(4)), 'BAD_ENCODING', /votes\[0\]\.signer/)
  refused(() => countVotes('votes' as never, boundsOf(4)), 'BAD_ENCODING', /votes: not a list/)
})

test('an order is derived from collected votes, and invalid input is rejected', () => {
  const vote = (signer: number, ...before: string[]) => ({ signer, before })
  const votes = { A: [0, 1, 2, 3].map((signer) => vote(signer)), B: [0, 1, 2, 3].map((signer) => vote(signer, 'A')) }
  assert.equal(deriveOrder({ n: 4, batches: { A: ['k'], B: ['k'] }, votes }).order, ['A', 'B'])
  refused(() => deriveOrder({ n: 4, batches: {}, votes }), 'BAD_INPUT', /“A”, which is not among the batches/)
  refused(() => deriveOrder({ n: 0, batches: {}, arrivals: [] }), 'BAD_INPUT', /at least one/)
  refused(() => deriveOrder({ n: 4, tolerance: '1/5', batches: {}, votes: {} }), 'BAD_INPUT', /below 1\/2/)
})

test('a tree: every signer once, the root first, coordinators in the order of the permutation', () => {
  const { batchId } = INPUT.fast as { batchId: string }
  const { root, depth, nodes, permutation } = buildTree(manifest, batchId, 3)
  assert.equal([root, depth, nodes[0]?.signer, permutation[0]], [3, 2, 3, 3])
  assert.equal([...permutation].sort(), [0, 1, 2, 3, 4])
  for (const { signer, parent, children } of nodes) {
    if (parent !== null && parent !== undefined)
      assert.ok(nodes.find((node) => node.signer === parent)?.children.includes(signer))
    assert.ok(children.length <= 2)
  }
  refused(() => buildTree(manifest, 'T1', 0), 'BAD_INPUT', /“T1” is not a batch id/)
  refused(() => buildTree(manifest, batchId, 5), 'BAD_INPUT', /no signer 5/)
  refused(() => buildTree({ ...manifest, n: 1e9 }, batchId, 5), 'BAD_INPUT', /n is 1000000000/)
  refused(
    () => buildTree({ ...manifest, tree: { strategy: 'random', fanout: 0 } }, batchId, 0),
    'BAD_INPUT',
    /cannot build a tree with a fanout of 0/,
  )
})

test('transactions are unique, owned by their key, and unchanged by a JSON round trip', () => {
  const secretKey = new Uint8Array(32).fill(7)
  const content = { ...transferPayload('alice', 'bob', 10), secretKey, expiresIn: 60 }
  const [one, other] = [newTransaction(manifest, content), newTransaction(manifest, content, { crypto })]
  assert.is.not(transactionId(manifest, one), transactionId(manifest, other))
  assert.ok((one.expiry ?? 0) > Date.now() / 1000)
  assert.equal(one.client, other.client)
  assert.is(machineByName('ledger/4').check(one), undefined)
  const again = readTransaction(JSON.parse(JSON.stringify(transactionToJson(one))))
  assert.equal(again, one)
  assert.equal(signTransaction(manifest, { ...one, signature: null }, secretKey).signature, one.signature)
  assert.is(newTransaction(manifest, { deps: ['b', 'a', 'b'], payload: new Uint8Array() }).deps.join(), 'a,b')
  refused(() => newTransaction(manifest, { ...content, secretKey: new Uint8Array(3) }), 'BAD_INPUT', /32 bytes, not 3/)
  refused(
    () => newTransaction(manifest, { ...content, deps: ['k'.repeat(129)] }),
    'BAD_INPUT',
    /the dependency key has 129 bytes; a dependency key has 1 to 128/,
  )
  refused(
    () => newTransaction(manifest, { ...content, payload: new Uint8Array(300_000) }),
    'BAD_INPUT',
    /the limit is 262144/,
  )
  refused(() => newTransaction(manifest, { ...content, expiresIn: Number.NaN }), 'BAD_INPUT', /expiresIn is NaN/)
  refused(() => readTransaction({}), 'BAD_ENCODING', /transaction: “deps” is missing/)
  const unread = transactionToJson(one) as typeof one
  refused(() => transactionId(manifest, unread), 'BAD_INPUT', /read it first with readTransaction/)
  refused(() => signTransaction(manifest, unread, secretKey), 'BAD_INPUT', /read it first/)
})

test('a state machine runs standalone', () => {
  const documents = machineByName('documents/4')
  const put = newTransaction(manifest, putPayload('a', { is: 1 }))
  const txId = transactionId(manifest, put)
  assert.equal(documents.apply(put, { txId, batchId: txId, index: 0, heights: new Map() }), {
    ok: true,
    result: { id: 'a', version: 1 },
  })
  assert.equal(documents.query('doc:a'), { id: 'a', version: 1, document: { is: 1 } })
  assert.is(txId.length, 64)
})

test('a simulated cluster: the same settings give the same result', () => {
  const settings = { n: 5, seed: 11, txs: 6, restarts: 1 }
  const { verdict, command, batches } = simulate(settings)
  assert.equal([verdict, command], ['ok', 'musig sim replay 11 -n 5 --txs 6 --restarts 1'])
  assert.equal(simulate(settings).batches, batches)
  refused(() => simulate({ crashes: 7 }), 'BAD_INPUT', /7 of 7 signers would crash/)
  refused(() => simulate({ n: 1e9 }), 'BAD_INPUT', /n is 1000000000/)
  refused(() => simulate({ n: 0 }), 'BAD_INPUT', /at least one/)
  refused(() => simulate({ txs: 1e9 }), 'BAD_INPUT', /txs is 1000000000/)
  refused(() => simulate({ topology: 'ring' as never }), 'BAD_INPUT', /topology must be one of tree, star, mesh/)
  refused(() => simulate({ delay: null as never }), 'BAD_INPUT', /delay must be a string/)
  refused(() => simulate({ tolerance: {} as never }), 'BAD_INPUT', /tolerance/)
  refused(() => simulate({ limitMs: '9' as never }), 'BAD_INPUT', /limitMs must be a number/)
  refused(() => simulate({ reorder: 'no' as never }), 'BAD_INPUT', /reorder must be a boolean/)
  refused(() => simulate({ crash: 1 } as never), 'BAD_INPUT', /“crash” is not a setting/)
})

test.run()
