/** A company's login server decides who its users are (building/accounts.md). */

import { MusigError, reasonOf } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { Client } from '../../client/client.js'
import { ticketFor } from '../../client/issue-tickets.js'
import { type PageSettings, pageSettingsOf } from '../../client/page-settings.js'
import { platform } from '../../client/platform/node.js'
import type { SigningKey } from '../../client/signing-key.js'
import { readManifest } from '../../protocol/model/manifest.js'
import {
  ACCOUNT_HEADER,
  DELETED_KEYS_HEADER,
  LOGIN_STATUS,
  type LoginSettings,
  PUBLIC_KEY_HEADER,
} from '../client/login-routes.js'
import { readIfPresent } from '../client/read-if-present.js'
import { PARTNER_PATIENCE } from '../client/sealed/body-reader.js'
import { isOutage, Refusal } from '../client/sealed/refusals.js'
import { HttpTransport } from '../client/sealed/requests.js'
import { type Device, MAX_CLOCK_LEAD_MS, newAccount, type StoredAccount } from '../machine/accounts.js'
import { type Outcome, outcomeOf } from '../machine/failures.js'
import { type Account, accountKey, accountsPrefix, ISSUER_FORM, isAccount, PUBLIC_KEY_FORM } from '../machine/keys.js'
import { hideLoginTime, revealLoginTime } from './hidden-login-time.js'
import { type CompanySealer, Holder, type SealedOptions } from './sealed/holder.js'
import type { ClusterAccess } from './sealed/holder-state.js'
import { SealedRoute } from './sealed/sealed-route.js'
import { UserAllowance } from './user-allowance.js'

/** How a login server reaches its cluster. */
export interface IssuerOptions {
  /** The path that `clusterFileOf` returns, or the JSON from `musig cluster page-settings`. */
  cluster: string | PageSettings
  /** The part of its accounts after the `@`. */
  name: string
  /** The key that the application has for this name. */
  secretKey: Uint8Array | SigningKey
  /** A token with the role `user` that has never been public. */
  token: string
  /** Lets this server keep sealed values and random pseudonyms. */
  sealed?: SealedOptions | undefined
}

/** What the login server's session knows about a visitor. */
export interface Login {
  /** The part of the account before the `@`. All operators can read it, so use a pseudonym. */
  user: string
  /** When the user last proved who they are, by `Date.now()`. Renewing a session must not move it. */
  signedInAtMs: number
}

/** The short expiry bounds how late a signer can have an enrolment or the end of a ban ordered. */
const SUBMISSION = { deps: 'auto', expiresIn: 60, timeoutMs: 20_000 } as const
const MINUTE_MS = 60_000
const MAX_ATTEMPTS = 3
const PARTNER_URL = /^(https:\/\/[^/@?#\s]+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?)(\/[^?#\s]*)?$/
const NOT_CACHED = { 'cache-control': 'no-store' }

/**
 * Enrols the devices of one company's users, and issues their tickets. It is itself a user of the
 * cluster, and can read only its own accounts. Its methods throw the errors of `Client`.
 */
export class Issuer {
  readonly #options: IssuerOptions
  readonly #clients: Client[] = []
  readonly #client: Client
  readonly #sealed: { holder: Holder; route: SealedRoute } | undefined
  readonly #tickets = new UserAllowance(120, MINUTE_MS, 'tickets for one login')
  readonly #questions = new UserAllowance(120, MINUTE_MS, 'questions about one login')
  readonly #enrolments = new UserAllowance(20, 10 * MINUTE_MS, 'new devices for one account')

  constructor(options: IssuerOptions) {
    const { name, sealed } = options
    if (typeof name !== 'string' || !ISSUER_FORM.test(name))
      throw new MusigError('BAD_INPUT', `an issuer’s name has 1 to 16 small letters, digits or “-”, unlike “${name}”`)
    this.#options = options
    this.#client = this.#connect(`@${name}`)
    const holder = sealed && this.#holderFor(sealed)
    this.#sealed = holder && { holder, route: new SealedRoute(holder) }
    holder?.upkeep.start(sealed?.onWarning ?? platform.warn)
  }

  /** Seals and opens values as the company `@NAME`. Throws `UNSUPPORTED` without the option `sealed`. */
  get sealed(): CompanySealer {
    return this.#holder().sealer
  }

  /**
   * Returns the random `user` of a person, and stores a new one if there is none or if its account was
   * erased. `identity` is the person's permanent id at the login provider. If you have derived users
   * before, pass that one as `formerUser`, and an account that exists keeps it. Needs the option `sealed`.
   */
  async pseudonymOf(identity: string, { formerUser }: { formerUser?: string | undefined } = {}): Promise<string> {
    if (typeof identity !== 'string' || identity === '')
      throw new MusigError('BAD_INPUT', 'pseudonymOf needs the id that the login provider has for the person')
    const former = formerUser === undefined ? undefined : this.accountOf(formerUser)
    const account = await this.#holder().accountOf(identity, former)
    return account.slice(0, account.indexOf('@'))
  }

  /**
   * Answers the requests of `connectPage` and of partners, whose paths end in `/settings`, `/ticket` and
   * `/sealed`. `login` is undefined for a caller without a session. Do not allow other origins to call
   * these routes.
   */
  async respond(request: Request, login: Login | undefined): Promise<Response> {
    const route = `${request.method} ${new URL(request.url).pathname.split('/').at(-1)}`
    if (this.#sealed && (route === 'PUT sealed' || route === 'POST sealed')) {
      const session = login && { account: this.accountOf(login.user), login: `${login.user} ${login.signedInAtMs}` }
      return this.#sealed.route.respond(request, session)
    }
    if (route !== 'GET settings' && route !== 'POST ticket') return textResponse(404, 'there is no such route')
    if (!login) return textResponse(LOGIN_STATUS.signedOut, 'sign in first')
    if (route === 'GET settings') return Response.json(this.#settingsFor(login), { headers: NOT_CACHED })
    const publicKey = request.headers.get(PUBLIC_KEY_HEADER) ?? ''
    if (!PUBLIC_KEY_FORM.test(publicKey))
      return textResponse(400, `the header ${PUBLIC_KEY_HEADER} must have 64 lowercase hex digits`)
    if (request.headers.get(ACCOUNT_HEADER) !== this.accountOf(login.user))
      return textResponse(LOGIN_STATUS.signedOut, 'another account has signed in')
    try {
      const outcome = await this.ticket(login, publicKey, request.headers.get(DELETED_KEYS_HEADER)?.split(','))
      if (outcome.ok) return textResponse(200, outcome.result)
      return textResponse(LOGIN_STATUS[outcome.code === 'KEY_REFUSED' ? 'keyRefused' : 'signedOut'], outcome.message)
    } catch (error) {
      if (error instanceof MusigError && error.code === 'BUSY') return textResponse(429, error.message)
      if (!isOutage(error)) throw error
      platform.warn(`cannot issue a ticket: ${reasonOf(error)}`)
      return textResponse(503, 'it cannot reach the signers; try again later')
    }
  }

  /**
   * Returns a ticket for a device's key in hex, and first enrols the device if it is new. Fails with
   * `BANNED`, with `SIGNED_OUT` if a device was forgotten after this login, or with `KEY_REFUSED` if
   * the device needs a new key. Throws `BUSY` if the account asks too often. A new device replaces those of
   * the account whose keys are in `deletedKeys`, so that it need not displace one that is still in use.
   */
  async ticket(
    { user, signedInAtMs }: Login,
    publicKey: string,
    deletedKeys: readonly string[] = [],
  ): Promise<Outcome<string>> {
    const account = this.accountOf(user)
    checkLoginTime(signedInAtMs)
    // A lost device still has its login, and must not use up the allowance of the user's others.
    this.#tickets.use(`${user} ${signedInAtMs}`)
    for (let attempt = 1; ; attempt++) {
      const stored = await this.#read(account)
      const { devices, isBanned, signedOutAtMs } = stored
      if (devices.some((device) => device.publicKey === publicKey)) break
      // The application would refuse too, but a page that keeps asking must not cost transactions.
      if (isBanned) return { ok: false, code: 'BANNED', message: 'the account is banned' }
      if (await this.#hasEnded(signedInAtMs, stored)) return { ok: false, code: 'SIGNED_OUT', message: 'sign in again' }
      this.#enrolments.use(user)
      // The time 0 ends no login, so the account's other sessions can still enrol a key.
      for (const { publicKey: device } of devices)
        if (deletedKeys.includes(device)) await this.#submit({ op: 'account.forget', account, device, atMs: 0 })
      // With the login's own time in the history, the provider's log would name the person. This time is
      // no later, so the application refuses it after any further sign-out, which may have spared this login.
      const enrolment = { op: 'account.enrol', account, device: publicKey, signedInAtMs: signedOutAtMs + 1 }
      const outcome = await this.#submit(enrolment)
      if (outcome.ok) break
      if (outcome.code !== 'SIGNED_OUT' || attempt === MAX_ATTEMPTS) return outcome
    }
    return { ok: true, result: ticketFor(this.#options.token, { publicKey, account }) }
  }

  /** Returns `USER@NAME`. Throws `BAD_INPUT` unless the user has 1 to 40 letters, digits or `_.-`. */
  accountOf(user: string): Account {
    const account = `${user}@${this.#options.name}`
    // Visitors who have not signed in would otherwise share the account “undefined”.
    if (typeof user === 'string' && isAccount(account)) return account
    throw new MusigError(
      'BAD_INPUT',
      `a user must have 1 to 40 letters, digits, “_”, “.” or “-”, unlike “${excerpt(String(user))}”; derive a pseudonym`,
    )
  }

  /** Returns the devices that are signed in, the oldest first. */
  async devicesOf(user: string): Promise<Device[]> {
    return (await this.#read(this.accountOf(user))).devices
  }

  /**
   * Whether the account of a login is erased. Ask before you show anything from a session, which another
   * device still has after the erasure. Throws `BUSY` if the login asks too often.
   */
  async isErased({ user, signedInAtMs }: Login): Promise<boolean> {
    const account = this.accountOf(user)
    this.#questions.use(`${user} ${signedInAtMs}`)
    return (await this.#read(account)).isErased === true
  }

  /** Signs out one device permanently, or without `publicKey` all devices of the user. */
  async forget(user: string, publicKey?: string): Promise<void> {
    await this.#submit({ op: 'account.forget', account: this.accountOf(user), device: publicKey, atMs: Date.now() })
  }

  /** Signs out all devices of a user. Only this login and later ones can then enrol a device. */
  async signOutEverywhere({ user, signedInAtMs }: Login): Promise<void> {
    const account = this.accountOf(user)
    checkLoginTime(signedInAtMs)
    const firstValidLogin = await hideLoginTime(this.#options.secretKey, signedInAtMs)
    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
      const stored = await this.#read(account)
      // A lost device could otherwise sign its owner out with its old login.
      if (await this.#hasEnded(signedInAtMs, stored)) return
      const signOut = { op: 'account.signOutOthers', account, firstValidLogin, lastSignOutMs: stored.signedOutAtMs }
      const outcome = await this.#submit(signOut, ['SIGNED_OUT', 'UNKNOWN_OPERATION'])
      if (outcome.ok) return
      if (outcome.code === 'SIGNED_OUT') continue
      // A stored bundle of release 0.10.0 or earlier can spare the login only if it gets its time.
      await this.#submit({ op: 'account.forget', account, atMs: signedInAtMs - 1 })
      return
    }
    throw new MusigError('BUSY', `other sign-outs of ${account} keep coming first; try again`)
  }

  /** Signs out all devices of all users, as is needed after the issuer's key was stolen. */
  async forgetAll(): Promise<void> {
    const prefix = accountsPrefix(this.#options.name)
    for (let path: string | null = `${prefix}*`; path !== null; ) {
      const page = (await this.#client.query(path, { fresh: true })) as {
        entries: { key: string }[]
        next: string | null
      }
      for (const { key } of page.entries) await this.forget(key.slice(prefix.length))
      path = page.next
    }
  }

  /** Signs out all devices of a user, and refuses new ones. */
  async ban(user: string): Promise<void> {
    await this.#submit({ op: 'account.ban', account: this.accountOf(user), atMs: Date.now() })
  }

  /** Lets a banned user sign in again, with the rows and groups that the account had. */
  async unban(user: string): Promise<void> {
    await this.#submit({ op: 'account.unban', account: this.accountOf(user) })
  }

  close(): void {
    this.#sealed?.holder.upkeep.stop()
    for (const client of this.#clients) client.close()
  }

  /** Each account has its own quota at the signers, so opening values cannot keep anybody from signing in. */
  #connect(account: string): Client {
    const { cluster, secretKey, token } = this.#options
    const nodes =
      typeof cluster === 'string'
        ? { clusterFile: cluster }
        : { addresses: cluster.addresses, manifest: readManifest(cluster.manifest) }
    const fetchTicket = (publicKey: string) => ticketFor(token, { publicKey, account })
    const client = new Client({ ...nodes, user: { secretKey, fetchTicket } })
    this.#clients.push(client)
    return client
  }

  #holderFor(sealed: SealedOptions): Holder {
    const { name, secretKey } = this.#options
    const { clusterId } = readManifest(this.#pageSettings().manifest)
    const own = { clusterId, caller: `@${name}`, secretKey, patience: PARTNER_PATIENCE } as const
    const transports = new Map<string, HttpTransport>()
    for (const [issuer, url] of Object.entries(sealed.partners ?? {})) {
      if (!ISSUER_FORM.test(issuer) || !PARTNER_URL.test(url))
        throw new MusigError(
          'BAD_INPUT',
          `the partner “${excerpt(issuer)}” needs an issuer’s name, and an address such as https://south.example/musig`,
        )
      if (issuer !== name) transports.set(issuer, new HttpTransport({ ...own, issuer, url: url.replace(/\/$/, '') }))
    }
    const forLogins = accessThrough(this.#client)
    const forRequests = accessThrough(this.#connect(`@${name} requests`))
    const forUpkeep = accessThrough(this.#connect(`@${name} upkeep`))
    return new Holder({ clusterId, issuer: name, forLogins, forRequests, forUpkeep, transports }, sealed)
  }

  #holder(): Holder {
    if (!this.#sealed) throw new Refusal('unsupported')
    return this.#sealed.holder
  }

  #pageSettings(): PageSettings {
    const { cluster } = this.#options
    return typeof cluster === 'string' ? pageSettingsOf(cluster) : cluster
  }

  #settingsFor({ user }: Login): LoginSettings {
    const { manifest, addresses } = this.#pageSettings()
    return { manifest, addresses, account: this.accountOf(user) }
  }

  async #read(account: Account): Promise<StoredAccount> {
    return (await readIfPresent<StoredAccount>(this.#client, accountKey(account), { fresh: true })) ?? newAccount()
  }

  async #hasEnded(signedInAtMs: number, { signedOutAtMs, firstValidLogin }: StoredAccount): Promise<boolean> {
    const firstValidMs = firstValidLogin ? await revealLoginTime(this.#options.secretKey, firstValidLogin) : undefined
    return signedInAtMs < (firstValidMs ?? signedOutAtMs + 1)
  }

  /** Returns the failures that a user can cause. Any other means that the server is set up wrongly. */
  async #submit(
    payload: { op: string; [field: string]: unknown },
    expected = ['BANNED', 'SIGNED_OUT', 'KEY_REFUSED'],
  ): Promise<Outcome<null>> {
    const outcome = outcomeOf<null>((await this.#client.submitJson(payload, SUBMISSION)).receipt)
    if (outcome.ok || expected.includes(outcome.code)) return outcome
    throw new MusigError('REJECTED', `${payload.op} has failed: ${outcome.message}`)
  }
}

/**
 * A mistake would show only when a device is lost. With a time in the future, that device could enrol
 * again, and with one in seconds, its owner could not.
 */
function checkLoginTime(signedInAtMs: number): void {
  if (!Number.isInteger(signedInAtMs) || signedInAtMs < 10 ** 12 || signedInAtMs > Date.now() + MAX_CLOCK_LEAD_MS)
    throw new MusigError('BAD_INPUT', `signedInAtMs is ${signedInAtMs}, not what Date.now() was at the login`)
}

function accessThrough(client: Client): ClusterAccess {
  return {
    query: (path) => readIfPresent(client, path, { fresh: true }),
    submit: async (payload, deps) => (await client.submitJson(payload, { ...SUBMISSION, deps })).receipt,
  }
}

function textResponse(status: number, text: string): Response {
  return new Response(text, { status, headers: NOT_CACHED })
}
