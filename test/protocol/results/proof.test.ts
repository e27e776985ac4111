/** Tests that proofs verify, are small, and become invalid if anything in them is changed. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ProtocolVectors } from '../../../scripts/generators/protocol-vectors.js'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { jointSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { type Manifest, readManifest } from '../../../src/lib/protocol/model/manifest.js'
import { manifestAfter } from '../../../src/lib/protocol/model/reconfiguration.js'
import { MAX_SUBJECTS, type Subject } from '../../../src/lib/protocol/model/result-messages.js'
import {
  type BatchFact,
  type Fact,
  leafHash,
  leafHashes,
  type PageFact,
} from '../../../src/lib/protocol/results/facts.js'
import {
  PROOF_LIMITS,
  readProof,
  resultsDigest,
  resultThreshold,
  validateProof,
} from '../../../src/lib/protocol/results/proof.js'
import { PAGE_LIMITS } from '../../../src/lib/protocol/results/receipt-pages.js'
import { ResultCertificate } from '../../../src/lib/protocol/results/result-certificate.js'
import { certifiedTree, type Subtree, valueSubtree } from '../../../src/lib/protocol/results/subjects.js'
import type { Signers } from '../../../src/lib/simulator/signer-keys.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import { freshSeed } from '../../fresh-seed.js'
import { batchWith, idOf, pagedBatchWith, signersOf } from './result-cluster.js'

type Results = { subject: Subject; subtree: Subtree }

function certify({ manifest, keys }: Signers, results: Results[], count = resultThreshold(manifest)) {
  const [subjects, subtrees] = [results.map(({ subject }) => subject), results.map(({ subtree }) => subtree)]
  const digest = resultsDigest(manifest, manifest.epoch, certifiedTree(subjects, subtrees).hash)
  const shares = keys.slice(0, count).map(({ bls }) => fake.sign(bls, digest))
  const joint = jointSignature(fake, manifest.n, digest, new Map(shares.entries()))
  assert.ok(joint)
  return new ResultCertificate({ epoch: manifest.epoch, subjects, summaries: subtrees, ...joint }, subtrees)
}

function isValid(manifest: Manifest, proof: unknown, facts: unknown): boolean {
  try {
    return validateProof(fake, manifest, readProof(proof), facts as Fact[]) === undefined
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_ENCODING') return false
    throw error
  }
}

/** Yields JSON values that differ from `value` in one place, for every place. */
function* changesOf(value: unknown, random: SeededRandom): Iterable<unknown> {
  yield value === null ? 0 : null
  if (typeof value === 'boolean') yield !value
  if (typeof value === 'number') yield* [value + 1, value - 1, String(value), value === 0 ? -0 : 0, idOf('other')]
  if (typeof value === 'string') {
    const at = random.upTo(value.length - 1)
    const digit = random.pick([...'0123456789abcdef'].filter((one) => one !== value[at]))
    yield* [value.slice(0, at) + digit + value.slice(at + 1), `${value}00`, value.slice(2), 0]
    if (value !== value.toUpperCase()) yield value.toUpperCase()
  }
  if (Array.isArray(value)) {
    yield* [value.toReversed(), value.slice(1), [...value, idOf('other')], value[0]]
    for (const [i, item] of value.entries()) for (const changed of changesOf(item, random)) yield value.with(i, changed)
  } else if (typeof value === 'object' && value !== null) {
    yield { ...value, extra: 1 }
    for (const [name, item] of Object.entries(value)) {
      yield Object.fromEntries(Object.entries(value).filter(([other]) => other !== name))
      for (const changed of changesOf(item, random)) yield { ...value, [name]: changed }
    }
  }
}

function randomResults(random: SeededRandom): Results[] {
  return Array.from({ length: 1 + random.upTo(4) }, (_, i): Results => {
    const subject = { type: 'value', epoch: random.upTo(2), key: `key ${i}`, height: random.upTo(2) } as const
    if (random.upTo(2) === 0)
      return { subject, subtree: valueSubtree({ ...subject, valueHash: random.pick([null, idOf('value')]) }) }
    const results = Array.from({ length: random.upTo(12) }, () => random.pick([null, 0, 'text', { a: true, b: 2 }]))
    return batchWith(`batch ${i}`, results)
  })
}

test('changing any field of a proof or of its facts makes the proof invalid', () => {
  const first = freshSeed()
  for (let seed = first; seed < first + 12; seed++) {
    const random = new SeededRandom(seed)
    const [signers, results] = [signersOf(random.pick([1, 4, 9])), randomResults(random)]
    const { manifest } = signers
    const all = results.flatMap(({ subtree }) => subtree.facts)
    const facts = [...new Set(Array.from({ length: 1 + random.upTo(2) }, () => random.pick(all)))]
    const proof = JSON.parse(JSON.stringify(certify(signers, results).prove(facts)))
    assert.ok(isValid(manifest, proof, facts), `seed ${seed}`)
    for (const changed of changesOf(proof, random))
      assert.not.ok(isValid(manifest, changed, facts), `seed ${seed}: ${JSON.stringify(changed)}`)
    for (const [i, fact] of facts.entries())
      for (const [name, value] of Object.entries(fact).filter(([name]) => name !== 'type'))
        for (const changed of changesOf(value, random))
          assert.not.ok(isValid(manifest, proof, facts.with(i, { ...fact, [name]: changed })), `seed ${seed}: ${name}`)
    const unproved = batchWith('other').subtree.facts
    for (const other of [facts.slice(1), [...facts, ...unproved]]) assert.not.ok(isValid(manifest, proof, other))
  }
})

test('the order of a receipt’s fields does not matter, and a fact may be listed twice', () => {
  const [signers, batch] = [signersOf(4), batchWith('a', [{ a: 1, b: 2 }])]
  const fact = { ...batch.subtree.facts[1], receipt: { result: { b: 2, a: 1 }, ok: true } } as Fact
  assert.ok(isValid(signers.manifest, certify(signers, [batch]).prove([fact, fact]), [fact, fact]))
})

test('a list of facts has the leaves of its single facts, whatever they share or contain', () => {
  const shared = { result: { b: [1], a: '"\n\ud800' }, ok: true }
  const facts = ['a', 'b'].flatMap((name): Fact[] => {
    const [batch, first] = batchWith(name).subtree.facts as [Fact, Fact]
    const changes = [
      ...[shared, shared, null, { ok: false }, shared].map((receipt) => ({ receipt })),
      ...[{}, { z: 1, 10: 2, 9: 3, '"': 4 }, JSON.parse('{"__proto__":5}')].map((position) => ({ position })),
      ...['0', '0,"'].flatMap((text) => [{ index: text }, { txId: text }, { batchId: text }]),
    ]
    return [batch, ...changes.map((change) => ({ ...first, ...change }) as Fact)]
  })
  assert.equal(leafHashes(facts), facts.map(leafHash))
})

test('a number that JSON would write as null does not pass for null', () => {
  const [signers, batch] = [signersOf(4), batchWith('a', [null])]
  const [forged] = batchWith('a', [JSON.parse('1e999')]).subtree.facts.slice(1) as [Fact]
  assert.not.ok(isValid(signers.manifest, certify(signers, [batch]).prove([forged]), [forged]))
})

test('a proof needs f_s + 1 signers, also without the synchrony guard', () => {
  const batch = batchWith('a')
  const { facts } = batch.subtree
  for (const signers of [signersOf(5), signersOf(5, { deltaMs: 0 })])
    for (const count of [2, 3])
      assert.is(isValid(signers.manifest, certify(signers, [batch], count).prove(facts), facts), count === 3)
})

test('a proof verifies across automatic renewals, and across no other step', () => {
  const batch = batchWith('a')
  const { facts } = batch.subtree
  for (const retentionSeconds of [0, 60]) {
    const genesis = signersOf(4, { retentionSeconds })
    const renewed = { ...genesis, manifest: manifestAfter(genesis.manifest, { type: 'renew', time: 1 }) }
    const publicKey = genesis.publicKeys[3] as Uint8Array
    const evicted = { ...genesis, manifest: manifestAfter(renewed.manifest, { type: 'evict', publicKey }) }
    const holds = (signed: Signers, trusted: Signers) =>
      isValid(trusted.manifest, certify(signed, [batch], 3).prove(facts), facts)
    assert.equal([holds(renewed, genesis), holds(genesis, renewed)], Array(2).fill(retentionSeconds > 0))
    assert.equal([holds(evicted, evicted), holds(evicted, renewed), holds(renewed, evicted)], [true, false, false])
  }
})

test('the largest proof of one receipt with 31 signers has less than 1.6 kB', () => {
  const signers = signersOf(31)
  const full = batchWith('full', Array(1024).fill(1))
  const others = Array.from({ length: MAX_SUBJECTS - 1 }, (_, i) => batchWith(`${i}`, []))
  const certificate = certify(signers, [full, ...others])
  const [batch, ...receipts] = full.subtree.facts as [Fact, ...Fact[]]
  const largest = Math.max(...receipts.map((fact) => JSON.stringify(certificate.prove([batch, fact])).length))
  assert.ok(largest > 1500 && largest < 1600, `${largest} bytes`)
  assert.ok(isValid(signers.manifest, certificate.prove(full.subtree.facts), full.subtree.facts))
})

test('a tree that is too deep or too large is rejected while it is parsed', () => {
  const batch = batchWith('a')
  const proof = certify(signersOf(4), [batch]).prove(batch.subtree.facts)
  const nest = (depth: number, right: (tree: unknown) => unknown) =>
    Array.from({ length: depth }).reduce((tree) => [tree, right(tree)], 0)
  readProof({ ...proof, tree: nest(PROOF_LIMITS.depth, () => 1) })
  assert.throws(() => readProof({ ...proof, tree: nest(100_000, () => 1) }), /proof.tree: nested more than 32 deep/)
  assert.throws(() => readProof({ ...proof, tree: nest(30, (tree) => tree) }), /more than 524288 pairs/)
})

test('the test vectors follow from the text of the specification', () => {
  const file = new URL('../../vectors/protocol.json', import.meta.url)
  const { results, manifest } = JSON.parse(readFileSync(file, 'utf8')) as ProtocolVectors
  const h = (tag: string, text: string) => createHash('sha256').update(`musig/v1/${tag}\0${text}`).digest('hex')
  const pair = (left = '', right = '') => h('fact-pair', left + right)
  const leaves = results.facts.map(({ leaf }) => leaf)
  const [a, b, c, d, e, f, present, absent] = leaves
  const { batchId } = results.subjects[0] as { batchId: string }
  const receipt = '{"ok":true,"result":{"10":true,"9":0,"z":[1.5,1e+21,null],"é":"\\n"}}'
  assert.is(b, h('fact', `["receipt","${batchId}",0,"${'a0'.repeat(32)}",{"alice":2,"bob":7},${receipt}]`))
  assert.is(absent, h('fact', '["value",0,"carol",0,null]'))
  const receipts = pair(a, pair(pair(pair(b, c), pair(d, e)), f))
  const writes = h('writes', `[["alice","${h('entry', '["alice",90]')}"],["bob",null]]`)
  const names = `["receipts ${batchId}",6],["values ${batchId}",2],["value 0 2 alice",1],["value 0 0 carol",1]`
  const contents = h('subjects', `[${names},["receipts ${'f'.repeat(64)}",null]]`)
  assert.is(results.root, pair(contents, pair(pair(pair(receipts, writes), pair(present, absent)), '0'.repeat(64))))
  for (const { proof, facts } of results.proofs)
    assert.is(validateProof(blst, readManifest(manifest), readProof(proof), facts), undefined)

  const row = (index: number, rest: string) => `[${index},"${`a${index}`.repeat(32)}",${rest}]`
  const added = (index: number, receipt = '0') => `[${index},"${index.toString(16).padStart(64, '0')}",${receipt},7]`
  const five = '{"ok":true,"result":5}'
  const rows = [
    row(0, `${receipt},2,7`),
    row(1, '{"ok":false,"reason":"insufficient funds"},2'),
    row(3, 'null'),
    row(4, '{"ok":true,"result":null},7'),
    row(5, `${five},7`),
    ...Array.from({ length: 27 }, (_, i) => added(6 + i)),
  ]
  const texts = [`[${rows}]`, `[${added(33, five)},${added(34)}]`]
  const [first, second] = texts.map((text) => h('fact', `["page","${batchId}",${text}]`))
  const batch = leafHash({ ...(results.facts[0]?.fact as BatchFact), receipts: 34 })
  assert.equal(results.pages.texts, texts)
  assert.equal(results.pages.summary, { size: 3, digest: pair(batch, pair(first, second)) })
})

test('a page has at most 8,192 characters, and half of a surrogate pair is not taken for U+FFFD', () => {
  const textOf = (result: string) => (pagedBatchWith('a', [result]).subtree.facts[1] as PageFact).text
  const room = PAGE_LIMITS.characters - textOf('').length
  assert.is(textOf('x'.repeat(room)).length, 8192)
  assert.throws(() => textOf('x'.repeat(room + 1)), /too long/)

  const signers = signersOf(4)
  const results = pagedBatchWith('a', ['\ufffd \u{1f600} \ud800'])
  const [batch, page] = results.subtree.facts as [BatchFact, PageFact]
  const proof = certify(signers, [results]).prove([batch, page])
  const forged = { ...page, text: page.text.replace('\ufffd', '\ud800') }
  assert.is(leafHash(forged), leafHash(page))
  assert.is(validateProof(fake, signers.manifest, proof, [batch, page]), undefined)
  assert.match(validateProof(fake, signers.manifest, proof, [batch, forged]) ?? '', 'not plain JSON')
})

test.run()
