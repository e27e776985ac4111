/**
 * A background thread that signs and verifies for all signers in a process. Without it, the main
 * thread would spend a third of its time on signatures.
 */
import type { Worker } from 'node:worker_threads'
import { concat } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { CryptoCounts } from '../../bls/signature-operation-counters.js'
import type { VerificationCache } from '../../bls/verification-cache.js'
import type { ClientSignature } from '../../core/model/transaction.js'
import { cacheTrustedSignature } from '../../crypto/blst-backend.js'
import type { Signing } from '../../storage/interfaces.js'
import { startThread } from '../../system/worker-threads.js'
import type { SigningRequest, SigningResponse } from './signing-worker.js'

export interface SigningThreadOptions {
  /** The verification cache. It receives each result before the requesting signer does. */
  verdicts: VerificationCache
  /** Called if the thread fails. The process must then exit. */
  failed: (error: MusigError) => void
}

/**
 * The number of client signatures verified in one request. Other requests run in between, so a vote
 * waits for at most this many verifications.
 */
const CLIENT_SIGNATURES_PER_REQUEST = 32

export class SigningThread {
  readonly #options: SigningThreadOptions
  readonly #worker: Worker
  /** The number by which the worker knows each key, keyed by the key's byte array. */
  readonly #keys = new Map<Uint8Array, number>()
  /** Callbacks of the pending requests. Responses arrive in the order of the requests. */
  readonly #waiting: ((response: SigningResponse) => void)[] = []
  /** Resolves when all client signatures queued so far are verified. */
  #clients: Promise<void> = Promise.resolve()

  constructor(options: SigningThreadOptions) {
    this.#options = options
    this.#worker = startThread('signing-worker', {})
    this.#worker.on('message', (response: SigningResponse) => this.#waiting.shift()?.(response))
    this.#worker.on('error', (cause) =>
      options.failed(new MusigError('INTERNAL', `the signing thread failed: ${cause.message}`, { cause })),
    )
    // The thread must not keep the process alive.
    this.#worker.unref()
  }

  /** Returns a `Signing` port that signs with this key and counts its operations in `counts`. */
  signingWith(secretKey: Uint8Array, counts: CryptoCounts): Signing {
    return {
      sign: (message, then) => {
        counts.signatures++
        this.#request({ type: 'sign', secretKey: this.#numberOf(secretKey), message }, (response) => {
          if (response.type !== 'signed') return
          cacheTrustedSignature(response.signature, response.uncompressed)
          then(response.signature)
        })
      },
      verify: (parts, signature, then) => {
        counts.verifications++
        counts.pairings += parts.length + 1
        const numbered = parts.map(({ message, publicKeys }) => ({
          message,
          publicKeys: publicKeys.map((key) => this.#numberOf(key)),
        }))
        this.#request({ type: 'verify', parts: numbered, signature }, (response) => {
          if (response.type !== 'verified') return
          this.#options.verdicts.recordAggregate(parts, signature, response.holds)
          then(response.holds)
        })
      },
    }
  }

  /**
   * Verifies client signatures in advance, so that the signers in this process find the results in
   * the cache. A small remainder is skipped, because the signers verify it just as fast themselves.
   */
  async verifyClients(signatures: readonly ClientSignature[]): Promise<void> {
    const { verdicts } = this.#options
    const unknown = signatures.filter(
      ({ publicKey, message, signature }) => !verdicts.hasEd25519(publicKey, message, signature),
    )
    for (
      let from = 0;
      from + CLIENT_SIGNATURES_PER_REQUEST / 2 < unknown.length;
      from += CLIENT_SIGNATURES_PER_REQUEST
    ) {
      const part = unknown.slice(from, from + CLIENT_SIGNATURES_PER_REQUEST)
      this.#clients = this.#clients.then(() => this.#verifyPart(part))
      await this.#clients
    }
  }

  async #verifyPart(part: readonly ClientSignature[]): Promise<void> {
    const signatures = concat(...part.flatMap(({ publicKey, message, signature }) => [publicKey, message, signature]))
    const response = await new Promise<SigningResponse>((resolve) =>
      this.#request({ type: 'verify-clients', signatures }, resolve),
    )
    if (response.type !== 'clients-verified') return
    part.forEach(({ publicKey, message, signature }, i) => {
      this.#options.verdicts.recordEd25519(publicKey, message, signature, response.hold[i] === true)
    })
  }

  #request(request: SigningRequest, then: (response: SigningResponse) => void): void {
    this.#waiting.push(then)
    this.#worker.postMessage(request)
  }

  #numberOf(key: Uint8Array): number {
    let number = this.#keys.get(key)
    if (number === undefined) {
      number = this.#keys.size
      this.#keys.set(key, number)
      this.#worker.postMessage({ type: 'key', key } satisfies SigningRequest)
    }
    return number
  }
}
