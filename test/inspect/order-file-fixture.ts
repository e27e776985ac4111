/** Order files for tests, from batches that a test signs as it likes. */
import * as assert from 'uvu/assert'
import type { Crypto } from '../../src/lib/base/bls/backend.js'
import { type Id, toHex, utf8 } from '../../src/lib/base/bytes.js'
import { toJson } from '../../src/lib/base/codec.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { verifyOrderFile } from '../../src/lib/inspect/verification/verify-order.js'
import { signReport } from '../../src/lib/protocol/model/arrival-report.js'
import { type Certificate, certificateCodec } from '../../src/lib/protocol/model/certificate.js'
import { encodeReports } from '../../src/lib/protocol/model/fair-order.js'
import type { Manifest } from '../../src/lib/protocol/model/manifest.js'
import { type CertifiedBatch, type OrderFile, readOrderFile } from '../../src/lib/protocol/model/order-file.js'
import { valueDigest } from '../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../src/lib/simulator/signer-keys.js'
import { freshSeed } from '../fresh-seed.js'
import { FAKE } from '../protocol/core/small-cluster.js'
import { Liars } from '../protocol/model/evidence-samples.js'
import { tampered } from '../protocol/results/proof-file-fixture.js'

export const START_US = 1_700_000_000_000_000

export const seed = freshSeed()
export const verify = (genesis: Manifest, file: unknown) => verifyOrderFile(FAKE, genesis, readOrderFile(file, 'file'))

export function provedBy(genesis: Manifest, file: unknown) {
  const verdict = verify(genesis, file)
  assert.ok(verdict.valid, `seed ${seed}: ${JSON.stringify(verdict).slice(0, 300)}`)
  return verdict
}

/** Changes each field of a valid file in several ways. Only leaving out batches keeps it valid. */
export function assertTamperProof(genesis: Manifest, file: OrderFile): void {
  provedBy(genesis, file)
  let count = 0
  for (const [what, copy] of tampered(file, new SeededRandom(seed))) {
    if (/^\.epochs\[\d\](\.batches\[\d\])? removed$/.test(what)) continue
    count++
    try {
      assert.not.ok(verify(genesis, copy).valid, `seed ${seed}: still valid with ${what}`)
    } catch (error) {
      if (!(error instanceof MusigError) || error.code === 'INTERNAL') throw error
    }
  }
  assert.ok(count > 300, `${count} copies`)
}

export function fileOf(
  clusterId: Id,
  batches: readonly CertifiedBatch[],
  chain = (_after: number, _until: number): unknown[] => [],
): OrderFile {
  const epochs = [...new Set(batches.map(({ batch }) => batch.epoch))]
  return {
    schema: 1,
    clusterId,
    epochs: epochs.map((epoch, i) => ({
      epoch,
      reconfigurations: chain(epochs[i - 1] ?? 0, epoch),
      batches: batches
        .filter(({ batch }) => batch.epoch === epoch)
        .map(({ batch, certificate }) => ({
          batch: toHex(batch.bytes),
          certificate: toJson(certificateCodec, certificate),
        })),
    })),
  }
}

/** The content of a made-up batch on the key `k`. A transaction is named by a word. */
interface BatchContent {
  root?: number
  sequence: number
  /** The transactions in the order in which they arrived, and in the order of the batch. */
  arrived: string[]
  listed?: string[]
  /** The sequence number of signer 3's report. The others have a new one for each batch. */
  reportNumber?: number
}

/** Four signers with fair order, which sign whatever the test asks for. */
export class SignedOrder {
  readonly liars: Liars
  #batches = 0

  constructor(crypto: Crypto) {
    const options = { n: 4, tolerance: '1/2', fanout: 2, regions: [], timing: {}, deltaMs: 0, timeBoundMs: 10_000 }
    this.liars = new Liars(crypto, getSigners(crypto, { ...options, order: 'fair' }))
  }

  get genesis(): Manifest {
    return this.liars.manifest
  }

  txId(name: string): Id {
    return transactionId(this.genesis.clusterId, transactionOf(name))
  }

  /** In the b-th batch, signer s got the i-th transaction b seconds and 10i + s µs after the start. */
  batch({ root = 0, sequence, arrived, listed = arrived, reportNumber }: BatchContent): Batch {
    const { crypto, manifest, signers } = this.liars
    const number = this.#batches++
    const startUs = START_US + 1_000_000 * number
    const reports = signers.keys.slice(0, manifest.n).map(({ link }, signer) =>
      signReport(crypto.ed25519, manifest, link, {
        signer,
        root,
        run: new Uint8Array(8),
        sequence: signer === 3 ? (reportNumber ?? number) : number,
        upToUs: startUs + 500,
        txIds: arrived.map((name) => this.txId(name)),
        timesUs: arrived.map((_, i) => startUs + 10 * i + signer),
      }),
    )
    return makeBatch(crypto.ed25519, manifest.clusterId, signers.keys[root]?.link as Uint8Array, {
      ...{ epoch: 0, initiator: root, sequence, time: startUs / 1_000_000, ms: 0 },
      ...{ transactions: listed.map(transactionOf), reports: encodeReports(reports) },
    })
  }

  /** Decides that a batch follows the first `height` batches on its key, and the given ones. */
  decide(batch: Batch, height: number, after: readonly Batch[] = [], signers = [0, 1, 2, 3]): CertifiedBatch {
    const value = {
      base: new Map(height > 0 ? [['k', height]] : []),
      predecessors: after.map(({ id }) => id).sort(),
      tallies: null,
    }
    const accepts = this.liars.accepts(batch.id, 0, valueDigest(this.genesis.clusterId, value), signers)
    const certificate: Certificate = {
      type: 'slow',
      epoch: 0,
      batchId: batch.id,
      ballot: 0,
      value,
      signers: accepts.signers,
      signature: accepts.signature,
    }
    return { batch, certificate }
  }

  file(...batches: CertifiedBatch[]): OrderFile {
    return fileOf(this.genesis.clusterId, batches)
  }
}

function transactionOf(name: string) {
  return { deps: ['k'], payload: utf8(name), client: null, nonce: utf8('n'), expiry: null, signature: null }
}
