/**
 * A few real signers in memory, in virtual time, for tests that check every message. Delays are
 * constant unless the test changes them, and everything that was sent, recorded and executed is
 * kept in order. Messages and records pass through their encodings. Signatures are fast and
 * insecure unless others are given. For random runs with faults use the simulator.
 */
import * as assert from 'uvu/assert'
import type { Crypto } from '../../../src/lib/base/bls/backend.js'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import type { Effect, Event, ExecutedBatch } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { EarlyRenewalPolicy } from '../../../src/lib/protocol/core/journal/next-garbage-collection-time.js'
import {
  type ExecutedBatchSummary,
  encodeSnapshot,
  snapshotAfterStateSync,
  summarizeBatch,
} from '../../../src/lib/protocol/core/journal/snapshot.js'
import { END_EPOCH_AFTER_LOSS } from '../../../src/lib/protocol/core/membership/renewal-after-loss.js'
import type { Rules } from '../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import type { RootShares } from '../../../src/lib/protocol/core/shares/root-shares.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import type { RecordReader } from '../../../src/lib/protocol/indexes/archive.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { type Tree, treeOf } from '../../../src/lib/protocol/model/aggregation-tree.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import {
  decodeMessage,
  encodeMessage,
  type Message,
  type MessageOf,
  messageCodec,
} from '../../../src/lib/protocol/model/message.js'
import { RenewalAllowance } from '../../../src/lib/protocol/model/renewal-allowance.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import {
  type DurableRecord,
  decodeRecord,
  encodeRecord,
  recordCodec,
} from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { PruningPolicy } from '../../../src/lib/protocol/pruning/pruning-policy.js'
import { getSigners, type SecretKeys, type SignersOptions } from '../../../src/lib/simulator/signer-keys.js'
import type { DiskSnapshot } from '../../../src/lib/simulator/virtual-disk.js'

export const FAKE: Crypto = { bls: fake, ed25519: fakeEd25519 }

/** A message that was sent, with its send time, sender and receiver. */
export interface Sent {
  at: number
  from: number
  to: number
  message: Message
}

/** An effect of a signer, with its position in the sequence of all steps. */
export interface Done {
  step: number
  at: number
  signer: number
  effect: Effect
}

export interface SmallClusterOptions extends Partial<SignersOptions> {
  n: number
  crypto?: Crypto
  check?: (transaction: Transaction) => string | undefined
  /** An additional admission check that a signer applies to client transactions. */
  objection?: (signer: number, transaction: Transaction) => string | undefined
  earlyRenewal?: (signer: number) => EarlyRenewalPolicy | undefined
  rootShares?: readonly (RootShares | undefined)[]
  /**
   * Whether a signer goes on in the next epoch, whose signers must be the same. Otherwise a signer's
   * request to end the epoch after a loss of records is not delivered.
   */
  entersEpochs?: boolean
  /** Room for executed batches in each signer's memory. Default: none. */
  cache?: RecordReader['room']
  /** Overrides that disable protocol rules at the signers. */
  rules?: Partial<Rules>
  /** The maximum number of transactions that a signer packs into one batch. */
  batchSize?: number
  /**
   * The number of executed batches between two snapshots, after which a signer prunes. 0 disables
   * pruning.
   */
  snapshotEvery?: (signer: number) => number
  /**
   * The delay of a message in milliseconds, or undefined if the message is lost. Messages on one
   * link stay in order.
   */
  delay?: (sent: Sent) => number | undefined
  /**
   * The milliseconds that a signer's signing thread takes to sign or verify. If this is absent,
   * signers have no signing thread.
   */
  signingMs?: (signer: number) => number
  /** How long a signer's messages wait before they leave, as behind a slow disk. */
  sendingMs?: (signer: number) => number
  /** Whether the signers learn when their messages have left. */
  reportsSending?: boolean
}

/** The default delay of a message. */
export const HOP_MS = 10
/** With a time bound, the Unix time in milliseconds at which a cluster starts. */
export const START_MS = 1_700_000_000_000

export class SmallCluster {
  readonly manifest: Manifest
  readonly keys: SecretKeys[]
  readonly signers: (Signer | undefined)[] = []
  readonly records: DurableRecord[][]
  /**
   * For each signer, the snapshot that replaced its first records. `past` is the complete execution
   * history.
   */
  readonly bases: (DiskSnapshot | undefined)[] = []
  readonly #prunings: PruningPolicy[] = []
  /** For each signer, the summaries of the batches that it has executed and not pruned. */
  readonly #outlines: ExecutedBatchSummary[][] = []
  readonly #taken: number[] = []
  readonly #allowances: RenewalAllowance[] = []
  readonly executed: ExecutedBatch[][]
  readonly sent: Sent[] = []
  readonly done: Done[] = []
  /** The number of records that the signers have read back. */
  reads = 0
  now = 0
  /** With a time bound, the error of each signer's wall clock in milliseconds. Default: none. */
  readonly clockErrorsMs = new Map<number, number>()
  delay: (sent: Sent) => number | undefined
  readonly #options: SmallClusterOptions
  readonly #codec
  readonly #recordCodec
  #queue: { at: number; to: number; event: (now: number) => Event }[] = []
  #number = 0
  #step = 0
  readonly #lastArrival = new Map<string, number>()
  /** The links that are cut, each identified by its two ends. */
  readonly #cut = new Set<string>()

  constructor(options: SmallClusterOptions) {
    const {
      n,
      tolerance = '1/2',
      deltaMs = 0,
      fanout = 2,
      treeBytes,
      flatTreeSigners,
      regions = [],
      timing = {},
      window = 4,
      timeBoundMs = 0,
      order,
      priority,
      crypto = FAKE,
    } = options
    this.#options = options
    const { manifest, keys } = getSigners(crypto, {
      n,
      tolerance,
      deltaMs,
      fanout,
      treeBytes,
      flatTreeSigners,
      regions,
      timing,
      window,
      timeBoundMs,
      ...(options.retentionSeconds && { retentionSeconds: options.retentionSeconds }),
      ...(order && { order }),
      ...(priority && { priority }),
    })
    this.manifest = manifest
    this.keys = keys
    this.delay = options.delay ?? (() => HOP_MS)
    this.#codec = messageCodec(manifest.clusterId)
    this.#recordCodec = recordCodec(manifest.clusterId)
    this.records = Array.from({ length: n }, () => [])
    this.executed = Array.from({ length: n }, () => [])
    for (let i = 0; i < n; i++) this.#boot(i)
    for (let i = 0; i < n; i++)
      for (let j = 0; j < n; j++) if (i !== j) this.#happen(i, { type: 'connected', now: 0, signer: j })
    this.run(5 * HOP_MS)
    this.forget()
  }

  /** Clears the recorded messages and effects. */
  forget(): void {
    this.sent.length = 0
    this.done.length = 0
  }

  #boot(self: number): void {
    const { crypto = FAKE, check = () => undefined, objection, rules = {}, batchSize } = this.#options
    const { bls, link } = this.keys[self] as SecretKeys
    this.#allowances[self] ??= new RenewalAllowance()
    const signer = new Signer({
      self,
      manifest: this.manifest,
      crypto,
      blsSecretKey: bls,
      linkSecretKey: link,
      check,
      objection: (transaction) => objection?.(self, transaction),
      earlyRenewal: this.#options.earlyRenewal?.(self),
      rootShares: this.#options.rootShares?.[self],
      renewalAllowance: this.#allowances[self],
      rules,
      ...(batchSize !== undefined && { batchSize }),
      memory: compactMemory({ records: this.#readerOf(self) }),
      hasSigningThread: this.#options.signingMs !== undefined,
      reportsSending: this.#options.reportsSending === true,
    })
    this.signers[self] = signer
    const base = this.bases[self]
    if (base) signer.restoreSnapshot(base.history, base.journal)
    this.#prunings[self] = new PruningPolicy(signer, {
      every: this.#options.snapshotEvery?.(self) ?? 0,
      isReady: ({ records }) => (this.records[self]?.length ?? 0) >= records,
    })
    this.#taken[self] = base?.records ?? 0
    const records = (this.records[self] ?? [])
      .slice(base?.records ?? 0)
      .map((one) => decodeRecord(this.#recordCodec, encodeRecord(this.#recordCodec, one)))
    this.#outlines[self] = []
    for (const executed of signer.restore(records)) this.#applied(self, executed)
    this.#taken[self] = (this.#taken[self] ?? 0) + records.length
    this.#happen(self, { type: 'start', now: this.now })
  }

  /** Executed batches are immediately read from the records, unless the test gives a cache. */
  #readerOf(self: number): RecordReader {
    const [records, bases, codec] = [this.records[self] ?? [], this.bases, this.#recordCodec]
    return {
      get first() {
        return bases[self]?.records ?? 0
      },
      get durable() {
        return records.length
      },
      recordAt: (number) => {
        this.reads++
        assert.ok(number >= (bases[self]?.records ?? 0), `record ${number} is pruned`)
        return encodeRecord(codec, records[number] as DurableRecord)
      },
      room: this.#options.cache ?? { transactions: 0, bytes: 0 },
    }
  }

  /**
   * Counts the records that a signer's step produced, and prunes the records before a snapshot that
   * is ready.
   */
  #take(self: number, records: number): void {
    this.#taken[self] = (this.#taken[self] ?? 0) + records
    const pruned = this.#prunings[self]?.poll(this.now, this.#taken[self])
    const earlier = this.bases[self]?.history ?? []
    if (pruned)
      this.bases[self] = {
        ...pruned,
        history: [...earlier, ...(this.#outlines[self] ?? []).splice(0, pruned.executed - earlier.length)],
      }
  }

  #applied(self: number, executed: ExecutedBatch): void {
    this.#outlines[self]?.push(summarizeBatch(executed))
  }

  /** Stops the signer immediately. The messages that it has already sent still arrive. */
  crash(signer: number): void {
    this.signers[signer] = undefined
    this.#queue = this.#queue.filter(({ to }) => to !== signer)
    for (const other of this.signers.keys())
      if (this.signers[other]) this.#happen(other, { type: 'disconnected', now: this.now, signer })
  }

  /** Replaces all records of a signer that is down with the state of another signer. */
  beginFrom(signer: number, other: number): void {
    const executed = [...(this.executed[other] ?? [])]
    const begun = { records: this.records[signer]?.length ?? 0, executed: executed.length, changes: [] }
    this.bases[signer] = {
      records: begun.records,
      history: executed.map((one) => ({ ...summarizeBatch(one), isFast: null })),
      journal: encodeSnapshot(this.manifest.clusterId, snapshotAfterStateSync(begun)),
    }
    this.executed[signer] = executed
  }

  /** Crashes and restarts each signer in turn. */
  restartEach(): void {
    for (const signer of this.signers.keys()) {
      this.crash(signer)
      this.restart(signer)
    }
  }

  /** Restarts the signer from its records. */
  restart(signer: number): void {
    this.#boot(signer)
    for (const other of this.signers.keys()) {
      if (other === signer || !this.signers[other]) continue
      this.#happen(other, { type: 'connected', now: this.now, signer })
      this.#happen(signer, { type: 'connected', now: this.now, signer: other })
    }
  }

  /**
   * Cuts the link between two signers. Both are notified, and no message passes until the link is
   * restored.
   */
  cut(a: number, b: number): void {
    this.#cut.add(linkOf(a, b))
    this.#happen(a, { type: 'disconnected', now: this.now, signer: b })
    this.#happen(b, { type: 'disconnected', now: this.now, signer: a })
  }

  /** Restores the link between two signers. */
  join(a: number, b: number): void {
    this.#cut.delete(linkOf(a, b))
    this.#happen(a, { type: 'connected', now: this.now, signer: b })
    this.#happen(b, { type: 'connected', now: this.now, signer: a })
  }

  /** Builds a transaction from its keys and a text payload, with a nonce that makes it unique. */
  transaction(deps: readonly string[], payload = '', more: Partial<Transaction> = {}): Transaction {
    const nonce = utf8(`${++this.#number}`)
    return {
      deps: [...deps].sort(),
      payload: utf8(payload),
      client: null,
      nonce,
      expiry: null,
      signature: null,
      ...more,
    }
  }

  /** Submits a transaction to a signer, and returns its id. `time` is in seconds since 1970. */
  submit(signer: number, transaction: Transaction, time = 1_700_000_000): string {
    this.submitAll(signer, [transaction], time)
    return transactionId(this.manifest.clusterId, transaction)
  }

  /** What submissions say about the signer's load. */
  isSaturated = false

  /** Submits several transactions to a signer together. */
  submitAll(signer: number, transactions: readonly Transaction[], time = 1_700_000_000): void {
    const requests = transactions.map((transaction) => ({ requestId: ++this.#number, transaction }))
    this.#happen(signer, { type: 'submit', now: this.now, requests, time, isSaturated: this.isSaturated })
  }

  /** Submits transactions to these signers as a client does that says it sends them to all. */
  broadcast(transactions: readonly Transaction[], signers: Iterable<number> = this.signers.keys()): string[] {
    for (const signer of signers) {
      const requests = transactions.map((transaction) => ({ requestId: ++this.#number, transaction }))
      this.#happen(signer, { type: 'submit', now: this.now, requests, time: 0, isSentToAll: true })
    }
    return transactions.map((transaction) => transactionId(this.manifest.clusterId, transaction))
  }

  /**
   * Tells a signer that no client waits for these transactions any more. Returns the transactions
   * that the signer drops.
   */
  withdraw(signer: number, txIds: readonly string[]): readonly string[] {
    this.#happen(signer, { type: 'withdraw', now: this.now, txIds })
    return this.done.flatMap(({ effect }) => (effect.type === 'withdrawn' ? effect.txIds : []))
  }

  /**
   * Submits a transaction and returns the resulting batch. An idle signer proposes immediately, and
   * a busy signer after the batching delay.
   */
  propose(signer: number, deps: readonly string[], payload = ''): { id: string; tree: Tree } {
    const own = () => this.recordsOf(signer, 'batch').filter(({ batch }) => batch.initiator === signer)
    const before = own().length
    this.submit(signer, this.transaction(deps, payload))
    this.runUntil(() => own().length > before, 10 * HOP_MS)
    const made = own()[before]
    if (!made) throw new Error('no batch was made')
    return { id: made.batch.id, tree: treeOf(made.batch.id, signer, this.manifest) }
  }

  /**
   * Starts a linearizable read of these keys at a signer, or of all keys if `keys` is null. Returns
   * a function that reports whether the read may proceed.
   */
  read(signer: number, keys: readonly string[] | null, limitMs = 60_000): () => boolean {
    const requestId = ++this.#number
    this.#happen(signer, { type: 'level', now: this.now, requestId, keys, limitMs })
    return () => this.done.some(({ effect }) => effect.type === 'level' && effect.requestId === requestId)
  }

  /** The number of the latest NEWS-REQUEST. */
  get lastReadNumber(): number {
    return present(this.sentOf('news-request').at(-1), 'a read').message.number
  }

  /** Gives a signer a message as if it came from another. */
  inject(from: number, to: number, message: Message): void {
    this.#happen(to, { type: 'message', now: this.now, from, message })
  }

  /** Gives signer `by` its operator's order to ignore another. */
  ignore(by: number, signer: number, durationMs: number): void {
    this.#happen(by, { type: 'ignore', now: this.now, signer, durationMs })
  }

  /** Tells signer `by` which signers do not vote. */
  setNonVoting(by: number, signers: readonly number[]): void {
    this.#happen(by, { type: 'non-voting', now: this.now, signers })
  }

  /** Lets `ms` pass. */
  run(ms: number): void {
    this.runUntil(() => false, ms)
  }

  /**
   * Advances time until the condition holds, or `limitMs` have passed. Returns whether it holds.
   */
  runUntil(holds: () => boolean, limitMs = 60_000): boolean {
    const end = this.now + limitMs
    for (;;) {
      if (holds()) return true
      const wakes = this.signers.map((signer) => signer?.wakeAt ?? Number.POSITIVE_INFINITY)
      const wake = Math.min(...wakes)
      const head = this.#queue[0]
      const at = Math.max(this.now, Math.min(wake, head?.at ?? Number.POSITIVE_INFINITY))
      if (at > end) break
      this.now = at
      if (head && head.at <= wake) {
        this.#queue.shift()
        if (this.signers[head.to]) this.#happen(head.to, head.event(at))
      } else this.#happen(wakes.indexOf(wake), { type: 'tick', now: at })
    }
    this.now = end
    return holds()
  }

  /** Runs until all running signers have executed these batches. */
  settle(...batchIds: string[]): boolean {
    return this.runUntil(() =>
      this.signers.every((signer) => !signer || batchIds.every((batchId) => signer.journal.isExecuted(batchId))),
    )
  }

  #happen(signer: number, event: Event): void {
    const time = (START_MS + this.now + (this.clockErrorsMs.get(signer) ?? 0)) / 1000
    const clock = this.manifest.timeBoundMs !== undefined && { time }
    const effects = this.signers[signer]?.step({ ...event, ...clock }) ?? []
    this.#take(signer, effects.filter(({ type }) => type === 'persist').length)
    // As with a real driver, all records of a step are written before a signer rolls back.
    const isEnd = ({ type }: Effect) => type === 'start-over' || type === 'next-epoch'
    for (const effect of [...effects.filter((one) => !isEnd(one)), ...effects.filter(isEnd)])
      this.#carryOut(signer, effect)
  }

  #carryOut(signer: number, effect: Effect): void {
    this.done.push({ step: this.#step++, at: this.now, signer, effect })
    if (effect.type === 'persist') this.records[signer]?.push(effect.record)
    if (effect.type === 'start-over') {
      this.crash(signer)
      this.executed[signer] = (this.executed[signer] ?? []).slice(0, this.bases[signer]?.history.length ?? 0)
      this.restart(signer)
    }
    if (effect.type === 'next-epoch' && this.#options.entersEpochs) {
      this.crash(signer)
      this.restart(signer)
    }
    if (effect.type === 'execute') {
      this.executed[signer]?.push(effect.executed)
      this.#applied(signer, effect.executed)
    }
    if (effect.type === 'sign' || effect.type === 'verify')
      return this.#queueEvent(
        signer,
        this.now + (this.#options.signingMs?.(signer) ?? 0),
        this.#answerOf(signer, effect),
      )
    const sendingMs = this.#options.sendingMs?.(signer) ?? 0
    if (effect.type === 'report-sent')
      return this.#queueEvent(signer, this.now + sendingMs, (now) => ({ type: 'sent', now, task: effect.task }))
    if (effect.type !== 'send') return
    const { to, message } = effect
    if (message.type === 'renewal-request' && message.time >= END_EPOCH_AFTER_LOSS && !this.#options.entersEpochs)
      return
    const sent = { at: this.now, from: signer, to, message }
    this.sent.push(sent)
    const delay = this.signers[to] && !this.#cut.has(linkOf(signer, to)) ? this.delay(sent) : undefined
    if (delay === undefined) return
    const link = `${signer}>${to}`
    const at = Math.max(this.now + sendingMs + delay, this.#lastArrival.get(link) ?? 0)
    this.#lastArrival.set(link, at)
    const frame = encodeMessage(this.#codec, message)
    this.#queueEvent(to, at, (now) => ({
      type: 'message',
      now,
      from: signer,
      message: decodeMessage(this.#codec, frame),
    }))
  }

  #queueEvent(to: number, at: number, event: (now: number) => Event): void {
    const place = this.#queue.findIndex((other) => other.at > at)
    this.#queue.splice(place < 0 ? this.#queue.length : place, 0, { at, to, event })
  }

  #answerOf(signer: number, effect: Extract<Effect, { type: 'sign' | 'verify' }>): (now: number) => Event {
    const { bls } = this.#options.crypto ?? FAKE
    const { task } = effect
    if (effect.type === 'verify')
      return (now) => ({ type: 'verified', now, task, holds: bls.verify(effect.parts, effect.signature) })
    return (now) => ({
      type: 'signed',
      now,
      task,
      signature: bls.sign(this.keys[signer]?.bls ?? new Uint8Array(), effect.message),
    })
  }

  /** Returns the sent messages of one type, in order. */
  sentOf<T extends Message['type']>(type: T, batchId?: string): (Sent & { message: MessageOf<T> })[] {
    const isOf = (sent: Sent): sent is Sent & { message: MessageOf<T> } => sent.message.type === type
    return this.sent.filter(isOf).filter(({ message }) => batchId === undefined || batchOf(message) === batchId)
  }

  /** Returns a signer's records of one type, in order. */
  recordsOf<T extends DurableRecord['type']>(signer: number, type: T): Extract<DurableRecord, { type: T }>[] {
    const isOf = (record: DurableRecord): record is Extract<DurableRecord, { type: T }> => record.type === type
    return (this.records[signer] ?? []).filter(isOf)
  }

  /** Executed batches of a signer, in its order. */
  orderAt(signer: number): string[] {
    return (this.executed[signer] ?? []).map(({ batch }) => batch.id)
  }

  /** The suspicions raised so far, each with the suspected signer and the reason. */
  get suspicions(): { signer: number; reason: string }[] {
    return this.done.flatMap(({ effect }) =>
      effect.type === 'suspect' ? [{ signer: effect.signer, reason: effect.reason }] : [],
    )
  }
}

function linkOf(a: number, b: number): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`
}

/** Returns the id of the batch that a message refers to. */
export function batchOf(message: Message): string | undefined {
  if ('batchId' in message) return message.batchId
  if (message.type === 'propose' || message.type === 'have') return message.batch.id
  if (message.type === 'certificate') return message.certificate.batchId
  return message.type === 'order' ? message.order.batchId : undefined
}

/**
 * Delays under which signer `to` gets the PROPOSE of batch b at `arrival(to, b)`, from any sender,
 * and everything else takes one hop.
 */
export function arrivals(arrival: (to: number, batchId: string) => number | undefined): (sent: Sent) => number {
  return ({ at, to, message }) => {
    const wanted = message.type === 'propose' ? arrival(to, message.batch.id) : undefined
    return wanted === undefined ? HOP_MS : Math.max(0, wanted - at)
  }
}
