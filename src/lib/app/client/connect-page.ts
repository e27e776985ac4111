/** Connects a web page as the account that its login server has signed in. */

import { toHex } from '../../base/bytes.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { Client } from '../../client/client.js'
import { readManifest } from '../../protocol/model/manifest.js'
import type { InputOf, OperationName, OutcomeOf } from '../machine/app-types.js'
import type { App } from '../machine/define-app.js'
import { type Account, issuerOf } from '../machine/keys.js'
import { AppClient, type AppClientOptions, type AppSubmitOptions } from './app-client.js'
import { announceSession, forgetDevices, type SessionReport, watchSession } from './browser-session.js'
import { deletedKeys } from './deleted-keys.js'
import { type KeyOwner, openDeviceKey } from './device-key.js'
import { rememberingSealer } from './input-identity.js'
import {
  ACCOUNT_HEADER,
  DEFAULT_LOGIN_PATH,
  DELETED_KEYS_HEADER,
  LOGIN_STATUS,
  type LoginSettings,
  PUBLIC_KEY_HEADER,
} from './login-routes.js'
import { PAGE_PATIENCE } from './sealed/body-reader.js'
import { HttpTransport } from './sealed/requests.js'
import { type Discloser, type Sealer, sealerOf } from './sealed/sealer.js'
import { SignOutCheck } from './sign-out-check.js'

/** Options of `connectPage`. */
export interface ConnectPageOptions<A extends App = App> extends AppClientOptions<A> {
  /** The path below which the login server calls `Issuer.respond`; `/musig` by default. */
  path?: string | undefined
  /**
   * Called when the login server refuses the device a ticket. The page asks for one before its ticket
   * expires, and soon after a signer has refused a read, a watch or an operation of the account. Also called
   * when any tab finds that the session has ended, or is another account's. The client is then closed.
   */
  onSignedOut?: (() => void) | undefined
}

/** The client of a page, with its account and its device's public key in hex. */
export type PageClient<A extends App> = AppClient<A> &
  Sealer & { readonly account: Account; readonly publicKey: string }

/** The first ticket of a device waits for its enrolment. */
const TIMEOUT_MS = 60_000

/**
 * Fetches the cluster's settings, opens or creates this device's key, and gets a ticket. Returns
 * undefined if the visitor must sign in first. Throws `UNREACHABLE` if the login server fails, and
 * `UNSUPPORTED` if the browser cannot create or store an Ed25519 key. It also signs out the other tabs of
 * anyone who is no longer signed in, and deletes that person's key and pending calls from the browser.
 *
 * @example
 * const shop = await connectPage<Shop>({ dataVersion: 1 })
 * if (!shop) location.assign('/login')
 */
export async function connectPage<A extends App>(
  options: ConnectPageOptions<A>,
): Promise<(PageClient<A> & Discloser) | undefined> {
  const { path = DEFAULT_LOGIN_PATH, onSignedOut } = options ?? {}
  const { session, settings } = await readSession(path)
  if (!settings) return undefined
  const { manifest: manifestJson, addresses, account } = settings
  const manifest = readManifest(manifestJson)
  const requestTicket = (publicKey: string) =>
    askLoginServer(`${path}/ticket`, {
      method: 'POST',
      headers: {
        [PUBLIC_KEY_HEADER]: publicKey,
        [ACCOUNT_HEADER]: account,
        [DELETED_KEYS_HEADER]: deletedKeys().join(),
      },
    })

  // The watch starts first, because the session can end while a new device waits for its enrolment.
  const tabs = watchSession(path, session, async () => (await readSession(path)).session)
  const owner = { path, clusterId: manifest.clusterId, account }
  const { secretKey, first } = await getFirstTicket(owner, requestTicket).catch((error: unknown) => {
    tabs.stop()
    throw error
  })
  const publicKey = toHex(secretKey.publicKey)
  const forgetDevice = () => forgetDevices((key) => key.publicKey === publicKey)
  if (!first.ok || tabs.ended.aborted) {
    tabs.stop()
    await forgetDevice()
    return undefined
  }

  const unused = [first]
  let state: 'signed-in' | 'signed-out' | 'key-refused' = 'signed-in'
  function signOut(): void {
    if (state !== 'signed-in') return
    state = 'signed-out'
    // An exception in the page's callback must not count as an outage of the login server.
    if (onSignedOut) queueMicrotask(onSignedOut)
    void forgetDevice()
  }
  async function fetchTicket(publicKey: string): Promise<string | null> {
    // A refusal of the key is final, and asking again would cost the issuer a transaction each time.
    if (state === 'key-refused') return null
    const response = unused.pop() ?? (await requestTicket(publicKey))
    if (response.ok) {
      state = 'signed-in'
      return response.text()
    }
    signOut()
    if (response.status === LOGIN_STATUS.keyRefused) state = 'key-refused'
    return null
  }
  const check = new SignOutCheck(async () => state === 'signed-in' && fetchTicket(publicKey))
  const user = { secretKey, fetchTicket, onDenied: () => check.request() }
  const client = new CheckingAppClient<A>(new Client({ addresses, manifest, user }), check, options)
  client.client.onClose(tabs.stop)
  tabs.ended.addEventListener('abort', () => {
    signOut()
    // Its ticket is still valid, so a page that ignores the sign-out could go on acting for the account.
    client.close()
  })
  const server = { url: path, clusterId: manifest.clusterId, issuer: issuerOf(account) }
  const transport = new HttpTransport({ ...server, caller: account, secretKey, patience: PAGE_PATIENCE })
  return Object.assign(client, rememberingSealer(sealerOf(account, transport)), { account, publicKey })
}

/**
 * Signs out all tabs of this browser, and deletes the user's key and pending calls, without any server.
 * End the session at your login server too, or the next `connectPage` signs the user in again.
 *
 * @example
 * await signOutPage()
 */
export function signOutPage({ path = DEFAULT_LOGIN_PATH }: Pick<ConnectPageOptions, 'path'> = {}): Promise<void> {
  // With the time of a clock that was set back, the tabs would doubt the report and ask a server that may be down.
  return announceSession(path, { account: null, askedAtMs: Number.POSITIVE_INFINITY })
}

/** Asks the login server who is signed in, and tells the other tabs. */
async function readSession(path: string): Promise<{ session: SessionReport; settings: LoginSettings | undefined }> {
  const askedAtMs = Date.now()
  const response = await askLoginServer(`${path}/settings`)
  const settings = response.ok ? ((await response.json()) as LoginSettings) : undefined
  const session = { account: settings?.account ?? null, askedAtMs }
  await announceSession(path, session)
  return { session, settings }
}

/** Replaces the device's key if the login server refuses it. `first` may still be a refusal. */
async function getFirstTicket(owner: KeyOwner, requestTicket: (publicKey: string) => Promise<Response>) {
  const stored = await openDeviceKey(owner)
  const first = await requestTicket(toHex(stored.publicKey))
  if (first.status !== LOGIN_STATUS.keyRefused) return { secretKey: stored, first }
  const secretKey = await openDeviceKey(owner, toHex(stored.publicKey))
  return { secretKey, first: await requestTicket(toHex(secretKey.publicKey)) }
}

/** Also checks for a sign-out if the application refuses an operation for that reason. */
class CheckingAppClient<A extends App> extends AppClient<A> {
  readonly #check: SignOutCheck

  constructor(client: Client, check: SignOutCheck, options: AppClientOptions<A>) {
    super(client, options)
    this.#check = check
  }

  override async submit<Name extends OperationName<A>>(
    operation: Name,
    input: InputOf<A, Name>,
    options?: AppSubmitOptions<A>,
  ): Promise<OutcomeOf<A, Name>> {
    const outcome = await super.submit(operation, input, options)
    if (!outcome.ok && outcome.code === 'SIGNED_OUT') this.#check.request()
    return outcome
  }

  override close(): void {
    this.#check.stop()
    super.close()
  }
}

/** Returns a success or a refusal. Anything else is an outage, which must not sign the user out. */
async function askLoginServer(url: string, request: RequestInit = {}): Promise<Response> {
  const response = await fetch(url, { ...request, signal: AbortSignal.timeout(TIMEOUT_MS) }).catch((cause: unknown) => {
    throw new MusigError('UNREACHABLE', `cannot reach the login server at ${url}: ${reasonOf(cause)}`, { cause })
  })
  if (!response.ok && !Object.values(LOGIN_STATUS).includes(response.status))
    throw new MusigError(
      'UNREACHABLE',
      `the login server responds to ${url} with ${response.status}: ${excerpt(await response.text())}`,
    )
  // The time limit also covers the body, and the first ticket may be used much later.
  return new Response(await response.text(), { status: response.status })
}
