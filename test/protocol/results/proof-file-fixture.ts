/** Builds proof files without running a cluster, and lists the ways to tamper with them. */

import { jointSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { canonicalJson, type Json } from '../../../src/lib/base/canonical-json.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { entryHash, sha256OfText } from '../../../src/lib/base/hash.js'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import { chainBetween } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { transactionId, unsignedTransactionCodec } from '../../../src/lib/protocol/model/transaction.js'
import { type FactTree, joinTrees, leafOf, pruneTree } from '../../../src/lib/protocol/results/fact-tree.js'
import { type Fact, leafHash } from '../../../src/lib/protocol/results/facts.js'
import { resultsDigest, resultThreshold } from '../../../src/lib/protocol/results/proof.js'
import { makeProofFile, type ProofFile } from '../../../src/lib/protocol/results/proof-file.js'
import type { EpochsFixture } from '../model/epochs-fixture.js'

/** How many facts the batch has, how many subjects the certificate has, and how many sign it. */
export interface ProofShape {
  facts?: number
  subjects?: number
  signers?: number
}

const filler = (count: number): FactTree[] => Array.from({ length: count }, (_, i) => leafOf(sha256OfText(`${i}`)))

/** Returns a file for facts that are the first leaves of the first subject of a certificate. */
function fileOf(cluster: EpochsFixture, claim: object, facts: Fact[], shape: ProofShape): ProofFile {
  const { manifest } = cluster.epochs
  const { facts: size = 5, subjects = 3, signers: count = resultThreshold(manifest) } = shape
  const subtree = joinTrees([...facts.map((fact) => leafOf(leafHash(fact))), ...filler(size - facts.length)])
  const tree = joinTrees([...filler(1), subtree, ...filler(subjects - 1)])
  const digest = resultsDigest(manifest, manifest.epoch, tree.hash)
  const { bls } = cluster.crypto
  const keys = cluster.secretKeysOf(manifest).slice(0, count)
  const joint = jointSignature(bls, manifest.n, digest, new Map(keys.map((key, i) => [i, bls.sign(key, digest)])))
  if (!joint) throw new Error('the shares cannot be aggregated')
  const proof = {
    epoch: manifest.epoch,
    signers: toHex(joint.signers),
    signature: toHex(joint.signature),
    tree: pruneTree(tree, new Map(facts.map((_, i) => [1 + i, i]))),
  }
  return makeProofFile(manifest.clusterId, claim, proof, chainBetween(cluster.epochs, 0, manifest.epoch)) as ProofFile
}

/** Returns the proof of a transaction with these keys, signed in the cluster's latest epoch. */
export function receiptFile(
  cluster: EpochsFixture,
  deps: string[],
  shape: ProofShape = {},
  { op, result }: { op: string; result: Json } = { op: 'pay', result: { left: 1.5e-7, name: 'Zoë \u{1f600}' } },
): ProofFile {
  const { clusterId, epoch, n } = cluster.epochs.manifest
  const unsigned = {
    deps,
    payload: utf8(JSON.stringify({ op })),
    client: new Uint8Array(32).fill(7),
    nonce: utf8('n'),
    expiry: 9,
  }
  const txId = transactionId(clusterId, { ...unsigned, signature: null })
  const [batchId, sequence, receipts] = [sha256OfText('batch'), 1_000_000, (shape.facts ?? 5) - 1]
  const position = Object.fromEntries(deps.map((key, i) => [key, 1_000_000 + i]))
  const receipt = deps.length === 0 ? null : { ok: true, result }
  const claim = {
    type: 'receipt',
    transaction: toJson(unsignedTransactionCodec, unsigned),
    batch: { batchId, epoch, initiator: n - 1, sequence, receipts },
    ...{ index: 0, position, receipt: receipt && canonicalJson(receipt) },
  }
  const facts: Fact[] = [
    { type: 'batch', batchId, epoch, rootSigner: n - 1, sequence, receipts },
    { type: 'receipt', batchId, index: 0, txId, position, receipt },
  ]
  return fileOf(cluster, claim, facts, shape)
}

/** Returns the proof of one key with a value and one without. */
export function valuesFile(cluster: EpochsFixture, height = 3): ProofFile {
  const { epoch } = cluster.epochs.manifest
  const values = [
    { key: 'acct:zoë', epoch, height, text: '{"balance":70,"note":"\ufffd"}' },
    { key: 'acct:nobody', epoch, height: 0, text: null },
  ]
  const facts = values.map(
    ({ text, ...at }): Fact => ({ type: 'value', ...at, valueHash: text && entryHash(at.key, text) }),
  )
  return fileOf(cluster, { type: 'values', values }, facts, {})
}

/** Yields copies of a JSON value in which one field or item is changed, added, moved or removed. */
export function* tampered(value: unknown, random: SeededRandom, path = ''): Iterable<[what: string, copy: unknown]> {
  for (const other of replacements(value, random))
    if (JSON.stringify(other) !== JSON.stringify(value)) yield [`${path} = ${JSON.stringify(other)}`, other]
  if (Array.isArray(value))
    for (const [i, item] of value.entries()) {
      yield [`${path}[${i}] removed`, value.toSpliced(i, 1)]
      yield [`${path}[${i}] repeated`, value.toSpliced(i, 0, item)]
      yield [`${path}[${i}] appended`, [...value, item]]
      if (i > 0) yield [`${path}[${i}] moved up`, value.toSpliced(i - 1, 2, item, value[i - 1])]
      for (const [what, copy] of tampered(item, random, `${path}[${i}]`)) yield [what, value.with(i, copy)]
    }
  else if (typeof value === 'object' && value !== null) {
    for (const [name, added] of [
      ['extra', 1],
      ['epoch', 1],
      ['epoch', 4],
      ['signature', null],
    ] as const)
      if (!(name in value)) yield [`${path}.${name} added`, { ...value, [name]: added }]
    for (const [name, item] of Object.entries(value)) {
      yield [`${path}.${name} removed`, Object.fromEntries(Object.entries(value).filter(([key]) => key !== name))]
      for (const [what, copy] of tampered(item, random, `${path}.${name}`)) yield [what, { ...value, [name]: copy }]
    }
  }
}

function replacements(value: unknown, random: SeededRandom): unknown[] {
  const ofAnyType = [null, true, 0, '', 'null', [], {}, [value]]
  if (typeof value === 'number') return [...ofAnyType, value + 1, value - 1, value + 0.5, String(value)]
  if (typeof value !== 'string') return ofAnyType
  const at = Math.floor(random.fraction() * value.length)
  const changed = `${value.slice(0, at)}${random.pick([...'0123456789abcdef'])}${value.slice(at + 1)}`
  const respelled = [value.toUpperCase(), value.replace(':', ': '), value.replace('\ufffd', '\ud800')]
  return [...ofAnyType, ...respelled, changed, `${value}00`, value.slice(0, -2)]
}
