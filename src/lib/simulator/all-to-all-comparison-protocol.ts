/**
 * An all-to-all baseline protocol, used only for performance comparisons. The root signer sends its
 * batch to all signers, every signer sends its vote to every other signer, and each signer collects
 * a quorum and derives the same result. There is no tree, phase 3 or recovery, so a batch with
 * disagreeing votes stays undecided. To keep the comparison fair, batches and votes are made
 * durable before they are sent, although a restarted signer does not read them.
 */
import { bitmapOf } from '../base/bitmap.js'
import { type MultiSignature, mergeMultiSignatures, singleSignature } from '../base/bls/multi-signature.js'
import { type Id, toHex } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { Effect, Event, ExecutedBatch } from '../protocol/core/events-and-effects.js'
import { KeyLogs } from '../protocol/core/ordering/dependency-key-logs.js'
import { ExecutionScheduler } from '../protocol/core/ordering/execution-scheduler.js'
import type { SignerOptions } from '../protocol/core/signer.js'
import { type ArrivalView, emptyView, freezeView } from '../protocol/model/arrival-view.js'
import { validateSignatures } from '../protocol/model/manifest.js'
import type { Message } from '../protocol/model/message.js'
import { isFast } from '../protocol/model/ordering-score.js'
import { voteDigest } from '../protocol/model/signed-statement-digests.js'
import { priorityOf } from '../protocol/model/signer-priority.js'
import { type Batch, isSignedBatch, makeBatch, type Transaction, transactionId } from '../protocol/model/transaction.js'
import { countedViews, type VoteSet, voteSetOf } from '../protocol/model/vote-set.js'
import { fastValue, tallyOf, type Value } from '../protocol/model/vote-tally.js'
import type { SimulatedSigner } from './simulated-machine-running-a-signer.js'

interface Ballot {
  batch?: Batch
  /** The received votes, by signer index. */
  votes: Map<number, MultiSignature>
  views: Map<Id, ArrivalView>
  committed?: { votes: VoteSet; value: Value }
}

/** A signer that exchanges votes directly with every other signer. */
export class MeshSigner implements SimulatedSigner {
  readonly #options: SignerOptions
  readonly #logs: KeyLogs
  readonly #execution: ExecutionScheduler
  readonly #ballots = new Map<Id, Ballot>()
  readonly #pending = new Set<Id>()
  readonly #executedTxs = new Set<Id>()
  #sequence = 0
  #effects: Effect[] = []

  constructor(options: SignerOptions) {
    this.#options = options
    this.#logs = new KeyLogs(options.manifest.clusterId)
    this.#execution = new ExecutionScheduler(this.#logs, (id) => {
      const { batch, committed } = this.#ballots.get(id) ?? {}
      return (
        batch &&
        committed && { id, keys: batch.keys, value: committed.value, priority: priorityOf(options.manifest, batch) }
      )
    })
  }

  restore(): ExecutedBatch[] {
    return []
  }

  get wakeAt(): number | undefined {
    return undefined
  }

  step(event: Event): Effect[] {
    if (event.type === 'submit')
      for (const { requestId, transaction } of event.requests) this.#submit(requestId, transaction, event.time)
    if (event.type === 'message') this.#receive(event.from, event.message)
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  #submit(requestId: number, transaction: Transaction, time: number): void {
    const { manifest, crypto, linkSecretKey, self, check } = this.#options
    const txId = transactionId(manifest.clusterId, transaction)
    const reason = check(transaction)
    if (reason !== undefined) {
      this.#effects.push({ type: 'reply', requestId, txId, status: 'rejected', reason })
      return
    }
    const body = {
      epoch: manifest.epoch,
      initiator: self,
      sequence: this.#sequence++,
      time,
      transactions: [transaction],
    }
    const batch = makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, body)
    this.#effects.push({ type: 'reply', requestId, txId, status: 'taken' })
    this.#arrive(batch)
  }

  #receive(from: number, message: Message): void {
    const { manifest, crypto } = this.#options
    if (message.type === 'propose') {
      const { batch } = message
      const linkKey = manifest.signers[batch.initiator]?.linkKey
      if (linkKey && isSignedBatch(crypto.ed25519, linkKey, batch)) this.#arrive(batch)
    }
    if (message.type === 'vote' && message.votes) this.#count(from, message.batchId, message.votes)
  }

  /** Votes on a new batch and broadcasts the vote. The root signer broadcasts the batch first. */
  #arrive(batch: Batch): void {
    const { manifest, crypto, blsSecretKey, self } = this.#options
    const ballot = this.#ballotOf(batch.id)
    if (ballot.batch) return
    ballot.batch = batch
    const before = [...this.#pending].filter((id) =>
      this.#ballots.get(id)?.batch?.keys.some((key) => batch.keys.includes(key)),
    )
    const view = freezeView(batch.keys, before, this.#logs)
    this.#pending.add(batch.id)
    const signature = crypto.bls.sign(blsSecretKey, voteDigest(manifest, batch.id, view))
    this.#effects.push(
      { type: 'persist', record: { type: 'batch', batch } },
      { type: 'persist', record: { type: 'vote', batchId: batch.id, view, signature } },
    )
    if (batch.initiator === self) this.#sendAll({ type: 'propose', batch, reference: emptyView() })
    const votes: VoteSet = { entries: [{ view, signers: bitmapOf(manifest.n, [self]) }], signature }
    this.#sendAll({ type: 'vote', batchId: batch.id, votes, postponed: bitmapOf(manifest.n, []) })
    this.#count(self, batch.id, votes)
  }

  #count(from: number, batchId: Id, { entries, signature }: VoteSet): void {
    const { manifest } = this.#options
    const ballot = this.#ballotOf(batchId)
    const view = entries[0]?.view
    if (!view || ballot.committed || ballot.votes.has(from)) return
    const digest = voteDigest(manifest, batchId, view)
    ballot.views.set(toHex(digest), view)
    ballot.votes.set(from, singleSignature(manifest.n, from, digest, signature))
    this.#decide(batchId, ballot)
  }

  /**
   * Tallies the votes once a quorum has voted, and again after each further vote until they decide
   * the batch.
   */
  #decide(batchId: Id, ballot: Ballot): void {
    const { manifest, crypto } = this.#options
    if (!ballot.batch || ballot.committed || ballot.votes.size < manifest.quorum) return
    const merged = mergeMultiSignatures(crypto.bls, [...ballot.votes.values()])
    if (!merged || validateSignatures(crypto, manifest, merged) !== undefined) return
    const votes = voteSetOf(merged, ballot.views)
    const tally = tallyOf(ballot.batch.keys, countedViews(votes), this.#logs)
    if (!tally || 'behindOn' in tally || !isFast(tally, manifest)) return
    ballot.committed = { votes, value: fastValue(tally, manifest) }
    for (const id of this.#execution.commit(batchId)) this.#executed(id)
    // Votes that referred to heights beyond this signer's logs may be countable now.
    for (const id of [...this.#pending]) this.#decide(id, this.#ballotOf(id))
  }

  #executed(batchId: Id): void {
    const { batch, committed } = this.#ballotOf(batchId)
    if (!batch || !committed) return
    this.#pending.delete(batchId)
    const { epoch, clusterId } = this.#options.manifest
    const skipped = new Map<number, 'duplicate'>()
    batch.transactions.forEach((transaction, index) => {
      const txId = transactionId(clusterId, transaction)
      if (this.#executedTxs.has(txId)) skipped.set(index, 'duplicate')
      this.#executedTxs.add(txId)
    })
    const certificate = { type: 'fast' as const, epoch, batchId, votes: committed.votes }
    const heights = this.#logs.heightsOf(batchId) ?? new Map<string, number>()
    this.#effects.push({ type: 'execute', executed: { batch, heights, certificate, value: committed.value, skipped } })
  }

  #ballotOf(batchId: Id): Ballot {
    return getOrAdd(this.#ballots, batchId, () => ({ votes: new Map(), views: new Map() }))
  }

  #sendAll(message: Message): void {
    const { manifest, self } = this.#options
    for (let to = 0; to < manifest.n; to++) if (to !== self) this.#effects.push({ type: 'send', to, message })
  }
}
