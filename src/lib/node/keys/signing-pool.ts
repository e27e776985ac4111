/**
 * The threads that sign and verify for all signers in a process (spec/adr/0032-signing-thread.md).
 * Whatever no thread can take is done on the main thread, with the same result.
 */
import type { Worker } from 'node:worker_threads'
import type { Logger } from 'pino'
import type { Crypto, SignedBy } from '../../base/bls/backend.js'
import type { CryptoCounts } from '../../base/bls/signature-operation-counters.js'
import type { VerificationCache } from '../../base/bls/verification-cache.js'
import { concatAll, type Id } from '../../base/bytes.js'
import { inChunks } from '../../base/collections.js'
import { reasonOf } from '../../base/errors.js'
import { type ClientSignature, clientSignatureOf, type Transaction } from '../../protocol/model/transaction.js'
import { cacheTrustedSignature } from '../../system/crypto/blst-backend.js'
import { startThread } from '../../system/worker-threads.js'
import type { Signing } from '../storage/interfaces.js'
import { SigningThread } from './signing-thread.js'
import type { SigningRequest, SigningResponse } from './signing-worker.js'

export interface SigningPoolOptions {
  /** Its cache receives each verdict before the requesting signer does. */
  crypto: Crypto & VerificationCache
  /** Returns the number of threads that may be used now. */
  size: () => number
  log: Pick<Logger, 'info' | 'warn'>
  /** Tests replace these. */
  startWorker?: () => Worker
  now?: () => number
}

/** The most client signatures that wait for threads. Their verdicts all fit into the cache. */
const MAX_WAITING_SIGNATURES = 8192
/** Fewer client signatures than this are not divided among threads. */
const MIN_SIGNATURES_PER_THREAD = 16
/** How long no thread is started after one has ended. */
const RESTART_PAUSE_MS = 10_000

export class SigningPool {
  #threads: SigningThread[] = []
  #pausedUntil = 0
  /**
   * The callbacks that wait for each list of transactions. Signers in one process share the list of
   * a batch, so it is verified once.
   */
  readonly #waiting = new Map<readonly Transaction[], (() => void)[]>()
  #waitingSignatures = 0

  constructor(private readonly options: SigningPoolOptions) {}

  /** Returns a `Signing` port that signs with this key and counts its operations in `counts`. */
  signingWith(secretKey: Uint8Array, counts: CryptoCounts): Signing {
    return {
      sign: (message, then) => {
        counts.signatures++
        this.#sign(secretKey, message, then)
      },
      verify: (parts, signature, then) => {
        counts.verifications++
        counts.pairings += parts.length + 1
        this.#verify(parts, signature, then)
      },
      verifyAhead: (clusterId, transactions, then) => this.#verifyAhead(clusterId, transactions, then),
    }
  }

  #sign(secretKey: Uint8Array, message: Uint8Array, then: (signature: Uint8Array) => void): void {
    this.#run(
      () => ({ type: 'sign', secretKey: new Uint8Array(secretKey), message: new Uint8Array(message) }),
      (response) => {
        if (response?.type !== 'signed') return then(this.options.crypto.bls.sign(secretKey, message))
        cacheTrustedSignature(response.signature, response.uncompressed)
        then(response.signature)
      },
    )
  }

  #verify(parts: readonly SignedBy[], signature: Uint8Array, then: (holds: boolean) => void): void {
    const { crypto } = this.options
    this.#run(
      () => ({
        type: 'verify',
        parts: parts.map((part) => ({ message: new Uint8Array(part.message), publicKeys: concatAll(part.publicKeys) })),
        signature: new Uint8Array(signature),
      }),
      (response) => {
        if (response?.type !== 'verified') return then(crypto.bls.verify(parts, signature))
        crypto.recordAggregate(parts, signature, response.holds)
        then(response.holds)
      },
    )
  }

  /** Calls `then` later, without a response if no thread has done the work. */
  #run(request: () => SigningRequest, then: (response?: SigningResponse) => void): void {
    const [thread] = this.#readyThreads()
    if (thread) thread.request(request(), then)
    else queueMicrotask(then)
  }

  #verifyAhead(clusterId: Id, transactions: readonly Transaction[], then: () => void): boolean {
    const waiting = this.#waiting.get(transactions)
    if (waiting) {
      waiting.push(then)
      return true
    }
    const threads = this.#readyThreads()
    if (threads.length === 0 || this.#waitingSignatures + transactions.length > MAX_WAITING_SIGNATURES) return false
    const unknown = this.#unknownSignaturesOf(clusterId, transactions)
    if (unknown.length === 0) return false
    const callbacks = [then]
    this.#waiting.set(transactions, callbacks)
    const share = Math.max(MIN_SIGNATURES_PER_THREAD, Math.ceil(unknown.length / threads.length))
    const chunks = [...inChunks(unknown, share)]
    let left = chunks.length
    for (const [i, chunk] of chunks.entries())
      this.#verifyClients(threads[i] as SigningThread, chunk, () => {
        if (--left > 0) return
        this.#waiting.delete(transactions)
        for (const callback of callbacks) callback()
      })
    return true
  }

  #unknownSignaturesOf(clusterId: Id, transactions: readonly Transaction[]): ClientSignature[] {
    const unknown: ClientSignature[] = []
    for (const transaction of transactions) {
      const signed = clientSignatureOf(clusterId, transaction)
      // The thread splits its input at fixed lengths.
      if (signed?.publicKey.length !== 32 || signed.signature.length !== 64) continue
      if (!this.options.crypto.hasEd25519(signed.publicKey, signed.message, signed.signature)) unknown.push(signed)
    }
    return unknown
  }

  #verifyClients(thread: SigningThread, chunk: readonly ClientSignature[], then: () => void): void {
    const signatures = concatAll(chunk.flatMap(({ publicKey, message, signature }) => [publicKey, message, signature]))
    this.#waitingSignatures += chunk.length
    thread.request({ type: 'verify-clients', signatures }, (response) => {
      this.#waitingSignatures -= chunk.length
      if (response?.type === 'clients-verified')
        for (const [i, { publicKey, message, signature }] of chunk.entries())
          this.options.crypto.recordEd25519(publicKey, message, signature, response.hold[i] === true)
      then()
    })
  }

  /** Returns the threads that may take work, the least busy first, and starts a missing one. */
  #readyThreads(): SigningThread[] {
    const size = this.options.size()
    if (this.#threads.length < size && this.#now() >= this.#pausedUntil) this.#addThread()
    return this.#threads
      .slice(0, size)
      .filter(({ isReady }) => isReady)
      .sort((a, b) => a.taskCount - b.taskCount)
  }

  #addThread(): void {
    const { log, startWorker = () => startThread('signing-worker', {}) } = this.options
    try {
      const thread: SigningThread = new SigningThread(startWorker(), (reason) => {
        this.#threads = this.#threads.filter((other) => other !== thread)
        this.#onFailure(reason)
      })
      log.info({ threads: this.#threads.push(thread) }, 'started a signing thread')
    } catch (error) {
      this.#onFailure(reasonOf(error))
    }
  }

  #onFailure(reason: string): void {
    this.#pausedUntil = this.#now() + RESTART_PAUSE_MS
    this.options.log.warn({ reason }, 'a signing thread has failed; other threads do its work until it is replaced')
  }

  #now(): number {
    return this.options.now?.() ?? performance.now()
  }
}
