/** A user's credential for one signer. It is signed at its first use, and again for each ticket. */
import { backoffMs } from '../../base/backoff.js'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import {
  type CredentialScope,
  credentialFor,
  isTicket,
  type UnsignedCredential,
  unsignedTicketCredential,
  unsignedUserCredential,
} from '../../protocol/contract/credentials.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { awaitCallback, CALLBACK_TIMEOUT_MS } from '../await-callback.js'
import { platform } from '../platform/node.js'
import { type SigningKey, signWith } from '../signing-key.js'
import { checkTicket, type TicketNeed, type TicketRenewal } from './ticket-renewal.js'

/**
 * One signer causes a renewal only this often, or a Byzantine one could flood the login server. The
 * pause doubles while the signer refuses the new tickets too, as after their token was revoked.
 */
const REFUSAL_PAUSE_MS = { first: 10_000, max: 60_000 }

/** The client key that a user proves to the signers of a cluster. */
export interface UserIdentity {
  manifest: () => Manifest
  secretKey: Uint8Array | SigningKey
  publicKey: Uint8Array
  tickets: TicketRenewal | undefined
  onDenied?: (() => void) | undefined
}

export class UserCredential {
  /** What the key signs: renewed tickets, one ticket, or the credential of a token. */
  readonly #source: TicketRenewal | string
  #signed: { basis: string; signing: Promise<string>; text?: string } | undefined
  /** The last renewal that this signer has caused. */
  #refusal: { at: number; renewal: Promise<unknown> } | undefined
  /** How many tickets this signer has had replaced since it last accepted one. */
  #replaced = 0

  /** Throws `BAD_INPUT` if the user has neither tickets nor a suitable token. */
  constructor(
    private readonly user: UserIdentity,
    token: string | undefined,
    private readonly scope: CredentialScope,
  ) {
    this.#source = user.tickets ?? basisOf(token ?? '', user, scope)
  }

  get needsTickets(): boolean {
    return typeof this.#source !== 'string' || isTicket(this.#source)
  }

  /** Returns the credential if that needs no waiting. */
  peek(): string | undefined {
    const basis = typeof this.#source === 'string' ? this.#source : this.#source.current()
    return this.#signed?.basis === basis ? this.#signed?.text : undefined
  }

  /** Throws the errors of `TicketRenewal.renew`, and `BAD_INPUT` or `TIMED_OUT` if the key does not sign. */
  async obtain(need: TicketNeed = 'call'): Promise<string> {
    const source = this.#source
    const basis = typeof source === 'string' ? source : (source.current() ?? (await source.renew(need)))
    if (this.#signed?.basis !== basis) this.#signed = { basis, signing: this.#sign(basis) }
    const signed = this.#signed
    try {
      signed.text = await signed.signing
      return signed.text
    } catch (error) {
      // A key that was locked is asked again.
      if (this.#signed === signed) this.#signed = undefined
      throw error
    }
  }

  /**
   * Returns another credential after the signer has refused one, if there is any. The signer's clock
   * may be ahead of this device's, or the login server may have a new token.
   */
  async replace(refused: string, need: TicketNeed = 'call'): Promise<string | undefined> {
    const { tickets } = this.user
    if (!tickets) return undefined
    if ((await this.obtain(need)) === refused) {
      const pauseMs = backoffMs(REFUSAL_PAUSE_MS, this.#replaced - 1)
      if (!this.#refusal || Math.abs(Date.now() - this.#refusal.at) >= pauseMs)
        this.#refusal = { at: Date.now(), renewal: tickets.renew(need).then(() => this.#replaced++) }
      await this.#refusal.renewal
    }
    const text = await this.obtain(need)
    return text === refused ? undefined : text
  }

  /** Records that the signer has accepted a credential. */
  recordAccepted(): void {
    this.#replaced = 0
  }

  /** Reports that the signer has accepted a credential, but has not permitted the request. */
  recordDenied(): void {
    // An exception in the user's callback must not replace the signer's refusal.
    if (this.user.onDenied) queueMicrotask(this.user.onDenied)
  }

  /** Like `TicketRenewal.onRenewal`. */
  onRenewal(listener: () => void): (() => void) | undefined {
    return this.user.tickets?.onRenewal(listener)
  }

  async #sign(basis: string): Promise<string> {
    const { start, statement }: UnsignedCredential = isTicket(basis)
      ? unsignedTicketCredential(basis, this.scope)
      : unsignedUserCredential(basis, this.user.publicKey, this.scope)
    const limit = { timeoutMs: CALLBACK_TIMEOUT_MS, isBackground: true }
    const signing = signWith(this.user.secretKey, statement)
    return start + toHex(await awaitCallback(signing, 'the client key has not signed', limit))
  }
}

function basisOf(token: string, { publicKey }: UserIdentity, { linkKey }: CredentialScope): string {
  if (isTicket(token)) {
    checkTicket(token, toHex(publicKey))
    return token
  }
  const credential = credentialFor(token, linkKey, platform.ed25519)
  if (credential) return credential
  throw new MusigError(
    'BAD_INPUT',
    'the option “user” needs a token that starts with musig_token1_, or tickets; create one with: musig access add NAME --role user',
  )
}
