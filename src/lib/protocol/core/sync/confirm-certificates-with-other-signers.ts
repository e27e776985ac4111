/**
 * Lets a signer that is far behind skip the verification of thousands of certificates
 * (protocol/catch-up.md, *Fetching and catching up*). It asks the other signers which certificate
 * they used to execute each batch. If more signers than may be Byzantine attest to the same
 * certificate, an honest signer has verified it and its value is final.
 */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd, inChunks } from '../../../base/collections.js'
import { type Certificate, certificateDigest } from '../../model/certificate.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { Batch } from '../../model/transaction.js'
import { witnessesNeeded } from '../../model/witnesses.js'
import { ConnectionSet } from '../connections.js'
import { HeldMessages } from '../held-messages.js'
import type { Journal } from '../journal/journal.js'
import type { SignerContext } from '../shared-signer-state.js'

/** Returns the digest of a batch's certificate, or null if it is unexecuted or pruned. */
export function executedDigestOf(journal: Journal, batchId: Id): Id | null {
  const certificate = journal.isExecuted(batchId) && journal.batches.certificateOf(batchId)
  return certificate ? certificateDigest(certificate) : null
}

/** The attestations collected for one batch. */
interface AttestationQuery {
  /** The signers that have not responded yet. */
  readonly awaited: Set<number>
  /** The signers that have executed the batch, by the digest of the certificate they used. */
  readonly holders: Map<Id, Set<number>>
  /** No certificate waits for a repeated query, or repetitions could renew the wait for ever. */
  readonly isRepeated: boolean
}

export class CertificateAttestations {
  readonly #queries = new Map<Id, AttestationQuery>()
  /**
   * The callbacks that process certificates once their query is settled, or this signer is no longer
   * far behind. Dropping one is safe, because the certificate is fetched again with its batch.
   */
  readonly #waiting = new HeldMessages(() => this.ctx.heldMemory, 4)
  /** The signers that missed the response deadline, until they respond or reconnect. */
  readonly #unresponsive: ConnectionSet

  constructor(private readonly ctx: SignerContext) {
    this.#unresponsive = new ConnectionSet(ctx.connections, 'latest')
  }

  /**
   * Requests attestations from all other signers for batches that are about to be fetched. Signers
   * that are not connected yet, as after a restart, are asked when they connect.
   */
  requestAttestations(ids: readonly Id[]): void {
    const { connected, manifest, self } = this.ctx
    const others = manifest.signers.flatMap((_, signer) =>
      signer === self || this.#unresponsive.has(signer) ? [] : signer,
    )
    if (ids.length < THRESHOLDS.attestedBatches || others.length < this.#needed) return
    for (const part of inChunks(ids, LIMITS.idsPerFetch)) {
      for (const batchId of part) {
        this.#queries.set(batchId, {
          awaited: new Set(others),
          holders: new Map(),
          isRepeated: this.#queries.has(batchId),
        })
      }
      for (const signer of connected) if (!this.#unresponsive.has(signer)) this.#request(signer, part)
    }
    this.#dropOldestQueries()
    this.#restartTimeout()
  }

  /**
   * Asks about a fast certificate that this signer rejects, and calls `onAttested` if enough signers
   * have executed it all the same. A store of release 0.3.0 or earlier can hold such a certificate (CERT-8).
   */
  askAbout(from: number, certificate: Certificate, onAttested: () => void): void {
    const { manifest, connected } = this.ctx
    const { batchId } = certificate
    const open = this.#queries.get(batchId)
    if (!this.ctx.passesRateLimit('attest', from, manifest.timing.hopTimeoutMs)) return
    const check = () => {
      if (this.#hasAttestations(certificate)) onAttested()
    }
    this.#waiting.hold(from, batchId, certificate, check)
    if (open && !this.#isSettled(open)) return
    const query = { awaited: new Set(connected), holders: new Map(), isRepeated: true }
    this.#queries.set(batchId, query)
    this.#dropOldestQueries()
    for (const signer of connected) this.#request(signer, [batchId])
    if (!this.ctx.timers.has('vouchers')) this.#restartTimeout()
  }

  /**
   * A log of invented ids can displace the query for which a real certificate waits. Neither a
   * response nor the timeout would then release that certificate, so it is treated as deferred.
   */
  #dropOldestQueries(): void {
    if (this.#queries.size <= THRESHOLDS.attestationQueries) return
    dropOldest(this.#queries, THRESHOLDS.attestationQueries)
    if (!this.ctx.timers.has('kept')) this.#scheduleDeferredCheck()
  }

  #request(signer: number, ids: Id[]): void {
    this.ctx.send(signer, { type: 'certified-request', ids })
  }

  /** Discards what a signer has attested. */
  forgetSigner(signer: number): void {
    for (const { holders } of this.#queries.values()) for (const signers of holders.values()) signers.delete(signer)
  }

  onConnected(signer: number): void {
    const ids = [...this.#queries].flatMap(([batchId, { awaited }]) => (awaited.has(signer) ? batchId : []))
    for (const part of inChunks(ids, LIMITS.idsPerFetch)) this.#request(signer, part)
  }

  /**
   * Restarts the response timeout, so that the wait continues as long as responses keep arriving.
   */
  #restartTimeout(): void {
    this.ctx.setAdaptiveTimer('vouchers', 2 * this.ctx.manifest.timing.hopTimeoutMs, () => this.stopWaiting())
  }

  /**
   * Builds the response to CERTIFIED-REQUEST, which asks with which certificate this signer
   * executed each listed batch.
   */
  buildResponse({ ids }: MessageOf<'certified-request'>): MessageOf<'certified'> {
    return { type: 'certified', items: ids.map((batchId) => ({ batchId, digest: this.ctx.finality.attest(batchId) })) }
  }

  onCertified(from: number, { items }: MessageOf<'certified'>): void {
    this.#unresponsive.delete(from)
    let madeProgress = false
    for (const { batchId, digest } of items) {
      const query = this.#queries.get(batchId)
      if (!query?.awaited.delete(from)) continue
      madeProgress = true
      if (digest !== null) getOrAdd(query.holders, digest, () => new Set()).add(from)
      if (this.#isSettled(query)) this.#retry(batchId)
    }
    if (madeProgress) this.#restartTimeout()
  }

  /**
   * Whether enough other signers attest to a certificate. Returns undefined while it is worth
   * waiting for responses, and calls `retry` once the result is known. `retry` may retain the
   * certificate's `batch`.
   */
  isAttested(from: number, certificate: Certificate, retry: () => void, batch?: Batch): boolean | undefined {
    const query = this.#queries.get(certificate.batchId)
    if (!query || this.#isSettled(query)) return this.#hasAttestations(certificate)
    this.#waiting.hold(from, certificate.batchId, [certificate, batch?.bytes], retry)
    return query.isRepeated ? false : undefined
  }

  /** A signer may be replaying an epoch that tolerated fewer faults than the cluster does now. */
  get #needed(): number {
    return witnessesNeeded(this.ctx.manifest, this.ctx.journal.epochs.manifests, true)
  }

  #hasAttestations(certificate: Certificate): boolean {
    const holders = this.#queries.get(certificate.batchId)?.holders.get(certificateDigest(certificate))
    return (holders?.size ?? 0) >= this.#needed
  }

  /** Whether the outstanding responses can no longer change the result. */
  #isSettled({ awaited, holders }: AttestationQuery): boolean {
    const maxHolders = Math.max(0, ...[...holders.values()].map((signers) => signers.size))
    return maxHolders >= this.#needed || maxHolders + awaited.size < this.#needed
  }

  #retry(batchId: Id): void {
    for (const retry of this.#waiting.take(batchId)) retry()
  }

  /**
   * Stops waiting for responses. Certificates with too few attestations are verified locally. The
   * collected attestations are kept, because the batches may arrive much later. A stalled scan
   * calls this too, because Byzantine signers can renew the timeout for ever (SYNC-13).
   */
  stopWaiting(): void {
    const late = [...this.#queries].filter(([, { awaited }]) => awaited.size > 0)
    for (const [, { awaited }] of late) {
      for (const signer of awaited) this.#unresponsive.add(signer)
      awaited.clear()
    }
    for (const [batchId] of late) this.#retry(batchId)
  }

  /**
   * Postpones the verification of a certificate until this signer asks the others to attest to it,
   * or until this signer is no longer far behind.
   */
  defer(from: number, certificate: Certificate, retry: () => void): void {
    this.#waiting.hold(from, certificate.batchId, certificate, retry)
    if (!this.ctx.timers.has('kept')) this.#scheduleDeferredCheck()
  }

  #scheduleDeferredCheck(): void {
    const { timers, now, manifest, upcalls } = this.ctx
    timers.set('kept', now + manifest.timing.catchUpWaitMs, () => {
      if (upcalls.certificates.isFarBehind) return this.#scheduleDeferredCheck()
      for (const retry of this.#waiting.takeAll()) retry()
    })
  }

  onBatchCommitted(batchId: Id): void {
    this.#queries.delete(batchId)
    const retries = this.#waiting.take(batchId)
    if (retries.length > 0) this.ctx.finality.provisional?.onOvertaken(batchId, retries)
  }

  onDisconnected(signer: number): void {
    for (const [batchId, query] of this.#queries)
      if (query.awaited.delete(signer) && this.#isSettled(query)) this.#retry(batchId)
  }
}
