/**
 * Attackers that send valid messages by routes that no honest signer uses. They complete every
 * certificate and lock as soon as enough honest signers have signed, and send it from any position in
 * the tree to any subset. They also have honest signers forward proposals that nobody has signed.
 */
import { emptyBitmap } from '../../../src/lib/base/bitmap.js'
import type { Id } from '../../../src/lib/base/bytes.js'
import { emptyView } from '../../../src/lib/protocol/model/arrival-view.js'
import { timestampAt } from '../../../src/lib/protocol/model/batch-time.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import type { DurableRecord } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import type { Observer, Script } from '../core/cluster.js'
import type { Dice } from '../dice.js'
import type { Forger } from './forger.js'

const AGGREGATES = ['fast certificate', 'lock', 'slow certificate'] as const
const AUDIENCES = ['the root signer', 'all', 'all but the root signer', 'one', 'some'] as const
const SIGNATURES: ReadonlySet<Message['type']> = new Set(['vote', 'endorse', 'accept', 'shares'])
const INVENTION_PAUSE_MS = 500

type Aggregate = (typeof AGGREGATES)[number]

export interface EarlyAggregatesPlan {
  /** What the attackers complete. */
  aggregates: readonly Aggregate[]
  /** Each aggregate goes to one of these. */
  audiences: readonly (typeof AUDIENCES)[number][]
  /** Each aggregate leaves after one of these numbers of hops. */
  delaysInHops: readonly number[]
  /** What the attackers give when they are asked for their own signatures. */
  responses: 'signatures' | 'empty responses' | 'nothing'
}

/** Most runs repeat one move for every batch, because only that costs much throughput. */
export function earlyAggregatesPlanOf(dice: Dice): EarlyAggregatesPlan {
  const oneOrAll = <T>(choices: readonly T[]): readonly T[] => (dice.chance(0.7) ? [dice.pick(choices)] : choices)
  return {
    aggregates: oneOrAll(AGGREGATES),
    audiences: oneOrAll(AUDIENCES),
    delaysInHops: oneOrAll([0, 0.5, 1, 1.5, 2, 2.5, 3, 3.5]),
    responses: dice.pick(['signatures', 'empty responses', 'empty responses', 'nothing'] as const),
  }
}

export class EarlyAggregates implements Observer {
  readonly #completed = new Set<string>()

  constructor(
    private readonly forger: Forger,
    private readonly plan: EarlyAggregatesPlan,
    private readonly hopMs: number,
  ) {}

  *run(): Script {
    const { cluster, dice, honest, liars, manifest } = this.forger
    for (; cluster.manifest.epoch === manifest.epoch; yield INVENTION_PAUSE_MS) {
      const batch = makeBatch(this.forger.keysOf(dice.pick(liars)).crypto.ed25519, manifest.clusterId, dice.bytes(32), {
        ...{ epoch: manifest.epoch, initiator: dice.upTo(manifest.n - 1), sequence: 0 },
        ...timestampAt(manifest, cluster.unixMs),
        transactions: [this.forger.transaction(['invented'])],
      })
      this.forger.send({ type: 'propose', batch, reference: emptyView() }, [dice.pick(honest)])
    }
  }

  onDurable(host: number, record: DurableRecord): void {
    const { forger } = this
    forger.onDurable(host, record)
    if (record.type === 'vote') {
      const { batchId } = record
      this.#complete('fast certificate', batchId, -1, () => messageWith(forger.fastCertificate(batchId)))
    } else if (record.type === 'endorse') {
      const { batchId, ballot } = record.order
      this.#complete('lock', batchId, ballot, () => {
        const lock = forger.lock(record.order)
        return lock && { type: 'lock', batchId, lock }
      })
    } else if (record.type === 'accept-lock') {
      const accepted = { epoch: forger.manifest.epoch, batchId: record.batchId, ...record.lock }
      this.#complete('slow certificate', record.batchId, accepted.ballot, () =>
        messageWith(forger.slowCertificate(accepted)),
      )
    }
  }

  /** `build` returns undefined while too few honest signers have signed. */
  #complete(aggregate: Aggregate, batchId: Id, ballot: number, build: () => Message | undefined): void {
    const { cluster, dice, manifest } = this.forger
    const name = `${aggregate} ${batchId} ${ballot}`
    if (cluster.manifest.epoch !== manifest.epoch) return
    const message = this.plan.aggregates.includes(aggregate) && !this.#completed.has(name) && build()
    if (!message) return
    this.#completed.add(name)
    const receivers = this.#receiversFor(batchId)
    cluster.timeline.after(dice.pick(this.plan.delaysInHops) * this.hopMs, () => this.forger.send(message, receivers))
  }

  #receiversFor(batchId: Id): readonly number[] {
    const { cluster, dice, honest } = this.forger
    const [root] = honest.flatMap((host) => cluster.journalOf(host)?.get(batchId)?.batch.initiator ?? [])
    const isRoot = (host: number) => root !== undefined && host === this.forger.hostOf(root)
    const receivers = {
      'the root signer': () => honest.filter(isRoot),
      all: () => honest,
      'all but the root signer': () => honest.filter((host) => !isRoot(host)),
      one: () => [dice.pick(honest)],
      some: () => honest.filter(() => dice.chance(0.5)),
    }
    return receivers[dice.pick(this.plan.audiences)]()
  }

  intercept(from: number, to: number, message: Message): boolean {
    const { cluster, manifest } = this.forger
    const { responses } = this.plan
    if (responses === 'signatures' || !SIGNATURES.has(message.type) || cluster.manifest.epoch !== manifest.epoch)
      return false
    const empty = responses === 'empty responses' && withoutSignatures(message, manifest.n)
    if (empty) cluster.timeline.after(this.hopMs, () => cluster.inject(from, to, empty))
    return true
  }
}

function messageWith(certificate: Certificate | undefined): Message | undefined {
  return certificate && { type: 'certificate', certificate }
}

function withoutSignatures(message: Message, n: number): Message | undefined {
  if (message.type === 'vote') return { ...message, votes: null, postponed: emptyBitmap(n) }
  return message.type === 'endorse' || message.type === 'accept' ? { ...message, accepts: null } : undefined
}
