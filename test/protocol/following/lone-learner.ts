/**
 * A single learner, for tests that build every message to it, with valid or invalid certificates of
 * a small cluster.
 */
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { mergeMultiSignatures, singleSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import type { Effect, Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { Learner } from '../../../src/lib/protocol/following/learner.js'
import type { RecordReader } from '../../../src/lib/protocol/indexes/archive.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import type { ArrivalView } from '../../../src/lib/protocol/model/arrival-view.js'
import type { Certificate } from '../../../src/lib/protocol/model/certificate.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { acceptDigest, valueDigest, voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Batch, makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { voteSetOf } from '../../../src/lib/protocol/model/vote-set.js'
import type { Value } from '../../../src/lib/protocol/model/vote-tally.js'
import {
  type DurableRecord,
  encodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../core/small-cluster.js'

const N = 4
export const EVERYONE = [0, 1, 2, 3]
export const { manifest, keys: secrets } = getSigners(FAKE, {
  n: N,
  tolerance: '1/2',
  deltaMs: 0,
  fanout: 2,
  regions: [],
  timing: {},
})
const { clusterId } = manifest
/**
 * The number of signers that may be Byzantine. A learner rolls back and resynchronizes if more
 * signers contradict it.
 */
export const MAY_LIE = 1
export const DISTRUST_MS = 60_000

let made = 0
/** A batch of signer 0 on these keys. */
export function batchOn(...keys: string[]): Batch {
  return batchOf(1, keys)
}

export function batchOf(length: number, keys: string[]): Batch {
  const sequence = made++
  const transaction = {
    deps: [...keys].sort(),
    payload: new Uint8Array(),
    client: null,
    nonce: utf8(`${sequence}`),
    expiry: null,
    signature: null,
  }
  const transactions = Array.from({ length }, (_, i) => ({
    ...transaction,
    payload: new Uint8Array(i > 0 ? [i >> 8, i] : []),
  }))
  const body = { epoch: 0, initiator: 0, sequence, time: 0, transactions }
  return makeBatch(FAKE.ed25519, clusterId, secrets[0]?.link ?? new Uint8Array(), body)
}

export const value = (predecessors: Batch[], base: [string, number][] = []): Value => ({
  base: new Map(base),
  predecessors: predecessors.map(({ id }) => id).sort(),
  tallies: null,
})

export const secretOf = (signer: number) => secrets[signer]?.bls ?? new Uint8Array()

/** A batch with a phase-3 certificate of all signers for this value. */
export function slow(batch: Batch, decided: Value, signedFor = clusterId): MessageOf<'have'> {
  const message = acceptDigest({ ...manifest, clusterId: signedFor }, batch.id, 0, valueDigest(signedFor, decided))
  const signature =
    FAKE.bls.aggregate(EVERYONE.map((signer) => FAKE.bls.sign(secretOf(signer), message))) ?? new Uint8Array()
  const certificate: Certificate = {
    type: 'slow',
    epoch: 0,
    batchId: batch.id,
    ballot: 0,
    value: decided,
    signers: bitmapOf(N, EVERYONE),
    signature,
  }
  return { type: 'have', batch, certificate }
}

/** A batch with a fast certificate of these views, one for each signer. */
export function fast(batch: Batch, views: ArrivalView[]): MessageOf<'have'> {
  const singles = views.map((view, signer) => {
    const digest = voteDigest(manifest, batch.id, view)
    return singleSignature(N, signer, digest, FAKE.bls.sign(secretOf(signer), digest))
  })
  const merged = mergeMultiSignatures(FAKE.bls, singles)
  assert.ok(merged)
  const votes = voteSetOf(merged, new Map(views.map((view) => [toHex(voteDigest(manifest, batch.id, view)), view])))
  return { type: 'have', batch, certificate: { type: 'fast', epoch: 0, batchId: batch.id, votes } }
}

/** Chains batches so that each has the previous batch as its predecessor. */
export const chained = (...batches: Batch[]): MessageOf<'have'>[] =>
  batches.map((batch, i) => slow(batch, value(batches.slice(Math.max(0, i - 1), i))))

/** The heads of these logs. */
export function headsOf(logs: Record<string, Batch[]>): MessageOf<'heads'> {
  const all = new KeyLogs(clusterId)
  const heads = Object.entries(logs).map(([key, log]) => {
    for (const batch of log) all.append(batch.id, [key])
    return [key, { height: log.length, head: toHex(all.headOf(key)) }] as const
  })
  return { type: 'heads', heads: new Map(heads) }
}

export const NOT_THIS = headsOf({ k: [batchOn('k')] })

/** The learner, its clock, and its effects. */
export class Alone {
  now = 1000
  readonly effects: Effect[] = []
  readonly learner: Learner
  /** The number of times that the learner has read records back. */
  reads = 0

  constructor({
    confirm = 0,
    deliversInOrder = false,
    earlier = [],
    linked = EVERYONE,
    deltaMs = 0,
  }: {
    confirm?: number
    deliversInOrder?: boolean
    earlier?: DurableRecord[]
    linked?: number[]
    deltaMs?: number
  } = {}) {
    const [all, codec] = [() => [...earlier, ...this.records], recordCodec(clusterId)]
    const records: RecordReader = {
      first: 0,
      get durable() {
        return all().length
      },
      recordAt: (number) => {
        this.reads++
        return encodeRecord(codec, all()[number] as DurableRecord)
      },
      room: { transactions: 0, bytes: 0 },
    }
    const memory = compactMemory({ records })
    this.learner = new Learner({ manifest: { ...manifest, deltaMs }, crypto: FAKE, confirm, deliversInOrder, memory })
    for (const executed of this.learner.restore(earlier)) this.effects.push({ type: 'execute', executed })
    this.step({ type: 'start', now: this.now })
    for (const signer of linked) this.step({ type: 'connected', now: this.now, signer })
  }

  step(event: Event): void {
    this.effects.push(...this.learner.step(event))
  }

  tell(from: number, ...messages: Message[]): void {
    for (const message of messages) this.step({ type: 'message', now: this.now, from, message })
  }

  /** Delivers the same message from several signers. */
  all(signers: number[], message: Message): void {
    for (const signer of signers) this.tell(signer, message)
  }

  pass(ms: number): void {
    for (const end = this.now + ms; this.now < end; ) {
      this.now = Math.min(end, Math.max(this.now, this.learner.wakeAt ?? end))
      this.step({ type: 'tick', now: this.now })
    }
  }

  /** The messages of one type that were sent since the last call, with their receivers. */
  sent<T extends Message['type']>(type: T, to?: number): { to: number; message: MessageOf<T> }[] {
    return this.effects.flatMap((effect) => {
      if (effect.type !== 'send' || effect.message.type !== type || (to !== undefined && effect.to !== to)) return []
      return [{ to: effect.to, message: effect.message as MessageOf<T> }]
    })
  }

  forgetSent(): void {
    this.effects.splice(0, this.effects.length, ...this.effects.filter(({ type }) => type !== 'send'))
  }

  get executed(): string[] {
    return this.effects.flatMap((effect) => (effect.type === 'execute' ? [effect.executed.batch.id] : []))
  }

  get records(): DurableRecord[] {
    return this.effects.flatMap((effect) => (effect.type === 'persist' ? [effect.record] : []))
  }

  get suspected(): number[] {
    return this.effects.flatMap((effect) => (effect.type === 'suspect' ? [effect.signer] : []))
  }
}

export const idsOf = (...batches: Batch[]): string[] => batches.map(({ id }) => id)
