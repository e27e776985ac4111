/** The epochs that the clusters of the verdict's property test have passed through, and what their signers sign. */
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { present } from '../../../src/lib/base/errors.js'
import type { EvidenceContext } from '../../../src/lib/inspect/faults/fault-sources.js'
import { type Evidence, evidenceCodec } from '../../../src/lib/protocol/model/evidence.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { chainBetween } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { EpochsFixture } from '../../protocol/model/epochs-fixture.js'
import { Liars, view } from '../../protocol/model/evidence-samples.js'

export const CRYPTO = { bls: fake, ed25519: fakeEd25519 }

/** A document, and how a node lists it. */
export interface Listed {
  readonly claim: { kind: Evidence['type']; signers: number[]; batchIds: string[] }
  readonly document: object
}

/** Two proofs against a signer, and two of its honest acts in the form of a proof. */
export type Deed = 'double batch' | 'order with one vote' | 'correct order' | 'two batches'

export interface Plan {
  n: number
  retentionSeconds: number
  /** What the operators did, and how many epochs the signers then started by themselves. */
  change: 'none' | 'admit' | 'evict' | 'replace'
  renewals: number
}

export class History {
  readonly #fixture: EpochsFixture
  readonly genesis: Manifest
  readonly manifest: Manifest
  /** The numbers of the current signers, by index. */
  readonly numbers: number[]
  /** The manifest after the operators' step, and every key in the order of the signers' numbers. */
  readonly #changed: Manifest
  readonly #keys: string[]
  readonly #deeds = new Map<string, Listed>()

  constructor({ n, retentionSeconds, change, renewals }: Plan) {
    const fixture = new EpochsFixture(CRYPTO, n, retentionSeconds, { tolerance: '1/3', deltaMs: 0 })
    const [evict, admit] = [fixture.evict(1), fixture.admit(0)]
    const steps = { admit, evict, replace: { ...evict, ...admit, type: 'replace' } } as const
    if (change !== 'none') fixture.take(steps[change])
    this.#changed = fixture.epochs.manifest
    this.#fixture = fixture.renew(renewals)
    this.genesis = fixture.genesis
    this.manifest = fixture.epochs.manifest
    const keysOf = ({ signers }: Manifest) => signers.map(({ publicKey }) => toHex(publicKey))
    this.#keys = [...new Set([...keysOf(this.genesis), ...keysOf(this.manifest)])]
    this.numbers = keysOf(this.manifest).map((key) => this.#keys.indexOf(key))
  }

  /** Returns what a folder knows. It never has the epochs that the signers have started. */
  folder(isOutdated: boolean): EvidenceContext & { numbers: Map<string, number> } {
    const keys = isOutdated ? this.#keys.slice(0, this.genesis.n) : this.#keys
    const manifest = isOutdated ? this.genesis : this.#changed
    const numbers = new Map(keys.map((key, number) => [key, number]))
    return { manifest, earlier: manifest.epoch > 0 ? [this.genesis] : [], numbers }
  }

  keyOf(signer: number): string {
    return present(this.#keys[signer], 'a key')
  }

  chain(after: number, until: number): unknown[] {
    return chainBetween(this.#fixture.epochs, after, until)
  }

  /** Returns what the signer with this number has signed in the current epoch. */
  deedOf(signer: number, deed: Deed): Listed {
    return getOrAdd(this.#deeds, `${signer} ${deed}`, () => {
      const { clusterId, epoch } = this.manifest
      const index = this.numbers.indexOf(signer)
      const evidence = this.#sign(index, deed)
      const batchIds = evidence.type === 'false-order' ? [evidence.batch.id] : [evidence.first.id, evidence.second.id]
      const json = toJson(evidenceCodec(clusterId), evidence)
      return {
        claim: { kind: evidence.type, signers: [index], batchIds },
        document: { schema: 1, clusterId, epoch, reconfigurations: this.chain(0, epoch), evidence: json },
      }
    })
  }

  #sign(index: number, deed: Deed): Extract<Evidence, { type: 'false-order' | 'double-batch' }> {
    const { manifest } = this
    const signers = new Liars(CRYPTO, { manifest, keys: this.#fixture.keysOf(manifest) })
    const batch = signers.batch(index, [deed])
    if (deed === 'double batch' || deed === 'two batches') {
      const other = signers.batch(index, ['other'], deed === 'double batch' ? 0 : 1)
      const [first, second] = batch.id < other.id ? [batch, other] : [other, batch]
      return { type: 'double-batch', first, second }
    }
    const m = deed === 'correct order' ? manifest.quorum : 1
    const votes = signers.votes(
      batch.id,
      Array.from({ length: m }, (_, voter) => [voter, view()]),
    )
    const value = { base: new Map(), predecessors: [], tallies: { m, inc: new Map() } }
    return { type: 'false-order', batch, order: signers.order(batch, 0, value, { type: 'votes', votes }) }
  }
}

const histories = new Map<string, History>()

export function historyOf(plan: Plan): History {
  return getOrAdd(histories, JSON.stringify(plan), () => new History(plan))
}
