/**
 * Rebuilds the records of a signer that lost its store. Other signers return copies of the
 * statements that the recovering signer signed earlier, and a copy is trusted only if the
 * recovering signer's signature on it is valid. The rebuilt records keep the signer from
 * contradicting any of those statements.
 */
import { hasBit } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import { isSignedOrder, type Order, stripOrder } from '../../model/certificate.js'
import { isValidSignedStatement, type SignedStatement } from '../../model/evidence-gossip-messages.js'
import { findPadding } from '../../model/find-order-padding.js'
import { type BallotValue, type Lock, validateLock } from '../../model/lock.js'
import type { MessageOf } from '../../model/message.js'
import { proveOrderInvalid } from '../../model/prove-order-is-invalid.js'
import { orderPhaseOf, valueDigest, voteDigest } from '../../model/signed-statement-digests.js'
import type { NonExecutingRecord } from '../../model/write-ahead-log-records.js'
import { recordedStatementsOf } from '../evidence/extract-signed-statements.js'
import { type Statement, statementsIn } from '../evidence/statement-parsing.js'
import { type KnownBatch, lastAcceptOf } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The statements of this signer about one batch that have been recovered so far. */
interface RecoveredStatements {
  /** The identifiers (`Statement.name`) of the statements that have already been processed. */
  readonly names: Set<string>
  view?: ArrivalView
  /** This signer's accept in the highest ballot. */
  accepted?: BallotValue
  readonly endorsed: BallotValue[]
  /** The valid lock of the highest ballot that another signer returned. */
  lock?: Lock
  /** The highest ballot in which this signer signed any statement. */
  ballot: number
  /**
   * The digest of the value that this signer proposed in its ORDER message of ballot 0, as the
   * batch's root signer.
   */
  ordered?: Id
  /** The returned ORDER messages that this signer has signed or supported, by ballot and value digest. */
  readonly orders: Map<string, Order>
  /** The endorsements for which the previous attempt found no ORDER. */
  readonly lacking: readonly BallotValue[]
}

function nothingRecovered(): RecoveredStatements {
  return { names: new Set(), ballot: 0, endorsed: [], orders: new Map(), lacking: [] }
}

export class RecordRebuilder {
  readonly #recoveredByBatch = new Map<Id, RecoveredStatements>()

  constructor(private readonly ctx: SignerContext) {}

  /**
   * Adds the signed statements and ORDER messages that another signer returned about a batch. The
   * batch must already have arrived at this signer.
   */
  addResponse(
    known: KnownBatch,
    { halves: signedStatements, orders, lock }: Omit<MessageOf<'recalled'>['said'][number], 'batchId'>,
  ): void {
    const { crypto, manifest } = this.ctx
    const recovered = this.#recoveredFor(known.batch.id)
    const isHigher = lock && lock.ballot > (recovered.lock?.ballot ?? -1)
    if (isHigher && validateLock(crypto, manifest, known.batch.id, lock) === undefined) recovered.lock = lock
    for (const signed of signedStatements) this.#addIfOwn(known, recovered, signed)
    for (const order of orders) this.#addIfSupported(known, recovered, stripOrder(order))
  }

  /**
   * Begins another attempt. It forgets the statements, which the others may no longer hold, but
   * keeps the ORDER messages and notes the missing ones.
   */
  restart(): void {
    for (const [batchId, { endorsed, orders }] of this.#recoveredByBatch) {
      const lacking = endorsed.filter((one) => !orders.has(nameOf(one.ballot, one.valueDigest)))
      this.#recoveredByBatch.set(batchId, { ...nothingRecovered(), orders, lacking })
    }
  }

  /**
   * The ballots whose ORDER must be requested. The signers that hold a lock with this signer's
   * endorsement need not be those that hold its ORDER (LOCK-17).
   */
  get lackingOrders(): { batchId: Id; ballot: number }[] {
    return [...this.#recoveredByBatch].flatMap(([batchId, { lacking }]) =>
      this.ctx.journal.isDecided(batchId) ? [] : lacking.map(({ ballot }) => ({ batchId, ballot })),
    )
  }

  /** Keeps one valid ORDER for each value that this signer has ordered, endorsed or accepted. */
  #addIfSupported({ batch }: KnownBatch, { names, orders, lacking }: RecoveredStatements, order: Order): void {
    const { crypto, manifest, self } = this.ctx
    const name = nameOf(order.ballot, valueDigest(manifest.clusterId, order.value))
    const coordinator = this.ctx.coordinatorOf(batch, order.ballot)
    const isLacking = lacking.some((one) => nameOf(one.ballot, one.valueDigest) === name)
    const isSupported = coordinator === self || isLacking || names.has(`${orderPhaseOf(manifest)} ${name}`)
    if (order.batchId !== batch.id || orders.has(name) || !isSupported) return
    // A Byzantine coordinator can sign the same value again, with any proof.
    const isValid =
      isSignedOrder(crypto, manifest, coordinator, order) &&
      findPadding(manifest, batch, order) === undefined &&
      proveOrderInvalid(crypto, manifest, coordinator, batch, order).type === 'unproved'
    if (isValid) orders.set(name, order)
  }

  #recoveredFor(batchId: Id): RecoveredStatements {
    return getOrAdd(this.#recoveredByBatch, batchId, nothingRecovered)
  }

  #addIfOwn({ batch }: KnownBatch, recovered: RecoveredStatements, signed: SignedStatement): void {
    const { crypto, manifest, self } = this.ctx
    if (signed.batchId !== batch.id) return
    const ownStatements = [...statementsIn(this.ctx, signed)].filter(({ signers }) => hasBit(signers, self))
    const unseen = ownStatements.filter(({ name }) => !recovered.names.has(name))
    if (unseen.length === 0 || !isValidSignedStatement(crypto, manifest, signed, self)) return
    for (const statement of unseen) {
      recovered.names.add(statement.name)
      mergeStatement(recovered, statement)
    }
  }

  /**
   * Rebuilds the records of this signer's statements about a batch. Returns undefined if this
   * signer had accepted or endorsed a value but no other signer has supplied the ORDER message or
   * the lock that contains the value.
   */
  recordsOf(known: KnownBatch): NonExecutingRecord[] | undefined {
    const { manifest } = this.ctx
    const batchId = known.batch.id
    const recovered = this.#recoveredFor(batchId)
    // The certificates and ORDER messages in the local journal may also contain statements that
    // this signer signed.
    for (const signed of recordedStatementsOf(manifest, known)) this.#addIfOwn(known, recovered, signed)
    const { view, accepted, endorsed, lock, ballot, ordered } = recovered
    const records: NonExecutingRecord[] = []
    const orderOf = (inBallot: number, value: Id) => recovered.orders.get(nameOf(inBallot, value))
    if (view && !known.vote)
      records.push({
        type: 'vote',
        batchId,
        view,
        signature: this.ctx.sign(voteDigest(manifest, batchId, view)),
      })
    const own = ordered === undefined || known.orders.has(0) ? undefined : orderOf(0, ordered)
    if (own) records.push({ type: 'order', order: own })
    // If this signer sent an ORDER message in ballot 0 and that message cannot be recovered, record
    // a promise for ballot 1. The promise keeps the signer from proposing a second value in ballot
    // 0.
    const promised = Math.max(ballot, ordered !== undefined && !own && !known.orders.has(0) ? 1 : 0)
    if (promised > known.promised) records.push({ type: 'promise', batchId, ballot: promised })
    for (const one of endorsed.toSorted((a, b) => a.ballot - b.ballot)) {
      if (known.committed || known.endorsed?.some((order) => order.ballot === one.ballot)) continue
      const order = orderOf(one.ballot, one.valueDigest)
      if (!order) return undefined
      records.push({ type: 'endorse', order })
    }
    const isNewer = accepted && accepted.ballot > (lastAcceptOf(known)?.ballot ?? -1)
    if (!isNewer) return records
    if (manifest.hasLockRound) {
      // A later lock serves as well, because it has the value of any decision before it (LOCK-17).
      if (lock && lock.ballot >= accepted.ballot) return [...records, { type: 'accept-lock', batchId, lock }]
      return known.committed && records
    }
    const order = orderOf(accepted.ballot, accepted.valueDigest)
    return order && [...records, { type: 'accept', order }]
  }
}

function nameOf(ballot: number, valueDigest: Id): string {
  return `${ballot} ${valueDigest}`
}

function mergeStatement(recovered: RecoveredStatements, statement: Statement): void {
  switch (statement.type) {
    case 'vote':
      recovered.view ??= statement.view
      return
    case 'endorse':
      recovered.ballot = Math.max(recovered.ballot, statement.ballot)
      recovered.endorsed.push(statement)
      return
    case 'accept':
      recovered.ballot = Math.max(recovered.ballot, statement.ballot)
      if (statement.ballot > (recovered.accepted?.ballot ?? -1)) recovered.accepted = statement
      return
    case 'promise':
      recovered.ballot = Math.max(recovered.ballot, statement.ballot)
      return
    case 'order':
      if (statement.ballot === 0) recovered.ordered ??= statement.valueDigest
      recovered.ballot = Math.max(recovered.ballot, statement.ballot)
  }
}
