/** Evidence of every kind, signed with real keys as Byzantine signers would sign it. */
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import type { Crypto } from '../../../src/lib/base/bls/backend.js'
import { mergeMultiSignatures, singleSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { signReport, statementOf } from '../../../src/lib/protocol/model/arrival-report.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import { proofOfOrderDigest, signOrder } from '../../../src/lib/protocol/model/certificate.js'
import type { Evidence } from '../../../src/lib/protocol/model/evidence.js'
import { areInCanonicalOrder } from '../../../src/lib/protocol/model/evidence.js'
import {
  type PromiseStatement,
  promiseDigest,
  VALUE_DIGESTS,
  type ValuePhase,
  valueDigest,
  voteDigest,
} from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { coordinatorOf } from '../../../src/lib/protocol/model/signer-priority.js'
import { type Batch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { type VoteSet, voteSetOf } from '../../../src/lib/protocol/model/vote-set.js'
import type { Value } from '../../../src/lib/protocol/model/vote-tally.js'
import { getSigners, type Signers } from '../../../src/lib/simulator/signer-keys.js'

export const view = (pending: string[] = [], heights: [string, number][] = []): ArrivalView => ({
  heights: new Map(heights),
  pending: [...pending].sort(),
})

export const ID = 'ab'.repeat(32)

/** A manifest with the keys of its signers. */
export type Signing = Pick<Signers, 'manifest' | 'keys'>

/** Signs any statement that a test needs, true or false. */
export class Liars {
  readonly signers: Signing
  readonly crypto: Crypto

  /** `signers` is a manifest with its keys, or the number of signers. */
  constructor(crypto: Crypto, signers: Signing | number = 4, deltaMs = 0) {
    this.crypto = crypto
    this.signers =
      typeof signers === 'number'
        ? getSigners(crypto, { n: signers, tolerance: '1/2', fanout: 2, regions: [], timing: {}, deltaMs })
        : signers
  }

  get manifest() {
    return this.signers.manifest
  }

  #keys(signer: number) {
    const keys = this.signers.keys[signer]
    if (!keys) throw new Error(`no signer ${signer}`)
    return keys
  }

  batch(initiator: number, keys: string[], sequence = 0, nonce = 'n'): Batch {
    const transactions = [
      { deps: keys, payload: utf8('p'), client: null, nonce: utf8(nonce), expiry: null, signature: null },
    ]
    return makeBatch(this.crypto.ed25519, this.manifest.clusterId, this.#keys(initiator).link, {
      epoch: this.manifest.epoch,
      initiator,
      sequence,
      time: 0,
      transactions,
    })
  }

  #merge(statements: [number, Uint8Array][]) {
    const shares = statements.map(([signer, message]) =>
      singleSignature(this.manifest.n, signer, message, this.crypto.bls.sign(this.#keys(signer).bls, message)),
    )
    const merged = mergeMultiSignatures(this.crypto.bls, shares)
    if (!merged) throw new Error('no multi-signature')
    return merged
  }

  votes(batchId: string, views: [number, ArrivalView][]): VoteSet {
    const known = new Map(views.map(([, one]) => [toHex(voteDigest(this.manifest, batchId, one)), one]))
    return voteSetOf(
      this.#merge(views.map(([signer, one]) => [signer, voteDigest(this.manifest, batchId, one)])),
      known,
    )
  }

  accepts(batchId: string, ballot: number, digest: string, signers: number[], phase: ValuePhase = 'accept') {
    const message = VALUE_DIGESTS[phase](this.manifest, batchId, ballot, digest)
    const merged = this.#merge(signers.map((signer) => [signer, message]))
    return { valueDigest: digest, signers: bitmapOf(this.manifest.n, signers), signature: merged.signature }
  }

  /** Evidence against signer 1, which is valid only in a cluster with a lock round. */
  doubleEndorsement(phase: ValuePhase = 'endorse'): Extract<Evidence, { type: 'double-endorsement' }> {
    const first = this.accepts(ID, 2, '1'.repeat(64), [0, 1], phase)
    const second = this.accepts(ID, 2, '2'.repeat(64), [1, 2], phase)
    return { type: 'double-endorsement', batchId: ID, ballot: 2, first, second }
  }

  promises(batchId: string, ballot: number, said: [number, PromiseStatement][]) {
    const statements = new Map(said.map(([, one]) => [toHex(promiseDigest(this.manifest, batchId, ballot, one)), one]))
    const merged = this.#merge(
      said.map(([signer, one]) => [signer, promiseDigest(this.manifest, batchId, ballot, one)]),
    )
    return {
      ballot,
      statements: merged.entries.flatMap(({ message, signers }) => {
        const statement = statements.get(toHex(message))
        return statement ? [{ ...statement, signers }] : []
      }),
      signature: merged.signature,
    }
  }

  coordinator(batch: Batch, ballot: number): number {
    return coordinatorOf(this.manifest, batch, ballot)
  }

  order(
    batch: Batch,
    ballot: number,
    value: Value,
    proof: Parameters<typeof signOrder>[3]['proof'],
    signer = this.coordinator(batch, ballot),
  ) {
    return signOrder(this.crypto, this.manifest, this.#keys(signer).link, { batchId: batch.id, ballot, value, proof })
  }

  orderHalf(batch: Batch, value: Value, votes: VoteSet) {
    const proof = { type: 'votes' as const, votes }
    return {
      valueDigest: valueDigest(this.manifest.clusterId, value),
      proofDigest: proofOfOrderDigest(this.manifest.clusterId, proof),
      signature: this.order(batch, 0, value, proof).signature,
    }
  }

  /** Signs an empty arrival report that ends at `upToUs`. */
  report(signer: number, upToUs: number, { run = new Uint8Array(8), sequence = 0 } = {}) {
    const report = { signer, run, sequence, root: 0, upToUs, txIds: [], timesUs: [] }
    return signReport(this.crypto.ed25519, this.manifest, this.#keys(signer).link, report)
  }

  #doubleReport(signer: number): Evidence {
    const halfOf = (upToUs: number) => {
      const report = this.report(signer, upToUs)
      return { content: statementOf(this.manifest, report).content, signature: report.signature }
    }
    const [one, other] = [halfOf(1), halfOf(2)]
    const [first, second] = one.content < other.content ? [one, other] : [other, one]
    return { type: 'double-report', signer, run: new Uint8Array(8), sequence: 0, first, second }
  }

  /** Returns one proof of every kind, with the signers that it proves faulty. */
  samples(): { evidence: Evidence; guilty: number[] }[] {
    const a = this.batch(0, ['k', 'l'], 0, 'a')
    const b = this.batch(1, ['k', 'm'], 0, 'b')
    const [low, high] = a.id < b.id ? [a, b] : [b, a]
    const one = this.votes(a.id, [
      [0, view()],
      [1, view()],
      [2, view([ID])],
    ])
    const other = this.votes(a.id, [
      [1, view([b.id])],
      [2, view([ID])],
      [3, view([b.id])],
    ])
    const [first, second] = areInCanonicalOrder(one, other) ? [one, other] : [other, one]
    const value = (named: string[]): Value => ({
      base: new Map(),
      predecessors: named,
      tallies: { m: 4, inc: new Map(named.map((id) => [id, 4])) },
    })
    const digests = ['11'.repeat(32), '22'.repeat(32)] as const
    const honest: PromiseStatement = { voteDigest: ID, accepted: { ballot: 1, valueDigest: digests[0] }, blockers: [] }
    const all = this.votes(
      a.id,
      [0, 1, 2, 3].map((signer) => [signer, view([ID])]),
    )
    const halves = [this.orderHalf(a, value([ID]), all), this.orderHalf(a, value([]), all)] as const
    const [less, more] = halves[0].valueDigest < halves[1].valueDigest ? halves : [halves[1], halves[0]]
    const twin = this.batch(0, ['x'], 0, 'twin')
    return [
      { evidence: { type: 'double-vote', batchId: a.id, first, second }, guilty: [1] },
      {
        evidence: {
          type: 'incoherent-votes',
          first: {
            batch: low,
            votes: this.votes(
              low.id,
              [0, 1, 2].map((signer) => [signer, signer === 2 ? view([high.id]) : view()]),
            ),
          },
          second: {
            batch: high,
            votes: this.votes(
              high.id,
              [1, 2, 3].map((signer) => [signer, view([], [['m', 3]])]),
            ),
          },
        },
        guilty: [1],
      },
      {
        evidence: {
          type: 'double-accept',
          batchId: a.id,
          ballot: 2,
          first: this.accepts(a.id, 2, digests[0], [0, 1, 2]),
          second: this.accepts(a.id, 2, digests[1], [1, 2, 3]),
        },
        guilty: [1, 2],
      },
      {
        evidence: {
          type: 'false-promise',
          batchId: a.id,
          ballot: 1,
          accepts: this.accepts(a.id, 1, digests[0], [0, 1, 2]),
          promises: this.promises(a.id, 2, [
            [0, honest],
            [1, { ...honest, accepted: null }],
            [2, { ...honest, accepted: { ballot: 0, valueDigest: digests[0] } }],
            [3, { ...honest, accepted: null }],
          ]),
        },
        guilty: [1, 2],
      },
      {
        evidence: { type: 'double-order', batchId: a.id, ballot: 0, signer: 0, first: less, second: more },
        guilty: [0],
      },
      {
        evidence: { type: 'false-order', batch: a, order: this.order(a, 0, value([]), { type: 'votes', votes: all }) },
        guilty: [0],
      },
      {
        evidence: { type: 'double-batch', first: a.id < twin.id ? a : twin, second: a.id < twin.id ? twin : a },
        guilty: [0],
      },
      { evidence: this.#doubleReport(2), guilty: [2] },
    ]
  }
}
