// runs in CI
/** Tests the verification of proof files (reference/proof-verifier.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withVerificationCache } from '../../../src/lib/base/bls/verification-cache.js'
import { utf8Length } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { MAX_SUBJECTS } from '../../../src/lib/protocol/model/result-messages.js'
import { proofFileText, readProofFile } from '../../../src/lib/protocol/results/proof-file.js'
import { verifyProofFile } from '../../../src/lib/protocol/results/verify-proof-file.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { loadManifest, manifestToJson, verifyProof } from '../../../src/pure.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { FAKE } from '../core/small-cluster.js'
import { EpochsFixture } from '../model/epochs-fixture.js'
import { receiptFile, tampered, valuesFile } from './proof-file-fixture.js'

const seed = freshSeed()
console.log(`proof files: seed ${seed}`)
const crypto = withVerificationCache(loadCrypto())

function verdictOf({ crypto, genesis }: EpochsFixture, json: unknown) {
  return verifyProofFile(crypto, genesis, readProofFile(json, 'file'))
}

function isValid(cluster: EpochsFixture, json: unknown): boolean {
  try {
    return verdictOf(cluster, json).valid
  } catch (error) {
    if (error instanceof MusigError && ['BAD_INPUT', 'BAD_ENCODING'].includes(error.code)) return false
    throw error
  }
}

test('changing, adding, moving or removing any part of a proof file makes it invalid', () => {
  const random = new SeededRandom(seed)
  const first = new EpochsFixture(crypto, 4)
  const later = new EpochsFixture(FAKE, 4).withVariedHistory()
  const renewed = new EpochsFixture(FAKE, 3, 60).renew(3)
  const cases = [
    [first, receiptFile(first, ['a', 'b'])],
    [first, receiptFile(first, [])],
    [first, valuesFile(first)],
    [later, receiptFile(later, ['a'])],
    [renewed, valuesFile(renewed)],
  ] as const
  let count = 0
  for (const [cluster, file] of isLongRun ? cases : cases.slice(3)) {
    assert.ok(isValid(cluster, JSON.parse(proofFileText(file))))
    for (const [what, copy] of tampered(file, random)) {
      assert.not.ok(isValid(cluster, copy), `seed ${seed}: still valid with ${what}`)
      count++
    }
  }
  assert.ok(count > (isLongRun ? 2500 : 500), `${count} copies`)
})

test('the verdict of the pure library states the receipt, the position and who signed', () => {
  const cluster = new EpochsFixture(crypto, 3)
  const file = receiptFile(cluster.take(cluster.evict(0)), ['a'])
  const verdict = verifyProof(loadManifest(manifestToJson(cluster.genesis), { crypto }), file)
  assert.ok(verdict.valid && verdict.type === 'receipt')
  const { position, receipt, epoch, signers, n, needed, reconfigurations } = verdict
  assert.equal(
    { position, receipt, epoch, signers, n, needed, reconfigurations },
    {
      ...{ position: { a: 1_000_000 }, receipt: { ok: true, result: { left: 1.5e-7, name: 'Zoë \u{1f600}' } } },
      ...{ epoch: 1, signers: [0, 1], n: 2, needed: 2, reconfigurations: 1 },
    },
  )
  assert.throws(() => verifyProofFile(crypto, cluster.epochs.manifest, file), /give the genesis manifest/)
})

test('as many signers as may be Byzantine cannot make a proof', () => {
  const cluster = new EpochsFixture(FAKE, 5)
  assert.ok(isValid(cluster, receiptFile(cluster, ['a'], { signers: 3 })))
  assert.not.ok(isValid(cluster, receiptFile(cluster, ['a'], { signers: 2 })))
})

test('a proof does not verify with the chain of a step that was approved but never took effect', () => {
  const [real, abandoned] = [60, 90].map((seconds) => new EpochsFixture(FAKE, 4).take({ type: 'retention', seconds }))
  assert.ok(real && abandoned)
  const { reconfigurations } = receiptFile(abandoned, ['a'])
  assert.equal(verdictOf(real, { ...receiptFile(real, ['a']), reconfigurations }), {
    valid: false,
    reason: 'the proof does not cover what the file states, because its signature does not verify',
  })
})

test('with 31 signers and the deepest tree, a file is at most 2 kB more than transaction and receipt', () => {
  const cluster = new EpochsFixture(FAKE, 31)
  const file = receiptFile(cluster, ['acct:alice', 'acct:bob'], {
    facts: 1 + LIMITS.transactionsPerBatch,
    subjects: MAX_SUBJECTS,
  })
  assert.ok(isValid(cluster, file) && file.type === 'receipt')
  const overhead = utf8Length(proofFileText(file)) - utf8Length(`${JSON.stringify(file.transaction)}${file.receipt}`)
  console.log(`proof files: at most ${overhead} bytes beyond the transaction and the receipt`)
  assert.ok(overhead <= 2000, `${overhead} bytes`)
})

test.run()
