/**
 * Accounts, their devices and groups, and the issuers that sign them in (building/accounts.md).
 * An enrolment is the issuer's own transaction, so the cluster verifies its signature.
 */

import { fail, read, runningCall, write } from './call.js'
import {
  type Account,
  accountKey,
  accountsPrefix,
  deviceKey,
  GROUP_FORM,
  type Group,
  ISSUER_FORM,
  isAccount,
  issuerKey,
  issuerOf,
  PUBLIC_KEY_FORM,
  readerKey,
  type Scope,
  scopePrefix,
} from './keys.js'
import { anyKey, type Operation, type StoredDevice } from './operations.js'
import { announceErasure } from './sealed/holds.js'
import { holderPrefix } from './sealed/records.js'

/** A device that is signed in. `publicKey` is in hex. */
export type Device = { publicKey: string; enrolledAtMs: number }

export type StoredAccount = {
  /** In the order of their enrolment. */
  devices: Device[]
  groups: Group[]
  isBanned: boolean
  /** An erased account is also banned. */
  isErased?: true
  /** When the issuer last forgot a device, by its own clock. No earlier login can enrol a key. */
  signedOutAtMs: number
  /**
   * The time of the login that has signed out all others, which only the issuer can decrypt. That login
   * and later ones can enrol a key, whatever `signedOutAtMs` says.
   */
  firstValidLogin?: string
}

const MAX_DEVICES = 5
/** A ban revokes each group of each device, and must fit the 20,000,000 steps of a new project. */
const MAX_GROUPS = 100
/** A stolen issuer key could otherwise lock an account for ever, with a time in the far future. */
export const MAX_CLOCK_LEAD_MS = 600_000
const HIDDEN_TIME_FORM = /^[0-9a-f]{64}$/
const AS_PREFIX = { prefix: true }

/** Whether an account is in a group. */
export function isInGroup(account: Account, group: Group): boolean {
  return readAccount(account).groups.includes(group)
}

/**
 * Lets all present and future devices of an account read the rows in a group's scope. A group's name
 * has 1 to 16 small letters, a slash, and 1 to 64 letters, digits or any of `_.@/-`.
 */
export function addToGroup(account: Account, group: Group): void {
  const stored = readAccount(account)
  if (!GROUP_FORM.test(group)) fail('INVALID_INPUT', `a group must look like team/red, not “${group}”`)
  if (stored.groups.includes(group)) return
  if (stored.groups.length >= MAX_GROUPS) fail('TOO_MANY_GROUPS', `an account can be in at most ${MAX_GROUPS} groups`)
  for (const { publicKey } of stored.devices) runningCall().state.grant(publicKey, scopePrefix(group), AS_PREFIX)
  write(accountKey(account), { ...stored, groups: [...stored.groups, group] })
}

/** Ends an account's access to the rows in a group's scope. */
export function removeFromGroup(account: Account, group: Group): void {
  const stored = readAccount(account)
  if (!stored.groups.includes(group)) return
  for (const { publicKey } of stored.devices) runningCall().state.revoke(publicKey, scopePrefix(group), AS_PREFIX)
  write(accountKey(account), { ...stored, groups: stored.groups.filter((other) => other !== group) })
}

/**
 * Adds an issuer, replaces its key, or with null removes it. Its devices stay signed in, so call
 * `Issuer.forgetAll` after you have replaced a stolen key.
 */
export function setIssuer(name: string, publicKey: string | null): void {
  if (!ISSUER_FORM.test(name))
    fail('INVALID_INPUT', `an issuer’s name has 1 to 16 small letters, digits or “-”, unlike “${name}”`)
  const { state } = runningCall()
  const oldKey = read<string>(issuerKey(name))
  if (oldKey !== undefined) state.revoke(oldKey, accountsPrefix(name), AS_PREFIX)
  if (oldKey !== undefined && oldKey !== publicKey) state.revoke(oldKey, holderPrefix(name), AS_PREFIX)
  if (publicKey !== null) state.grant(validPublicKey(publicKey), accountsPrefix(name), AS_PREFIX)
  write(issuerKey(name), publicKey)
}

/**
 * Closes an account permanently. All companies then destroy the values that it has sealed, whichever
 * rows have them, and its own company deletes its pseudonym. The rows stay. Check first that no
 * company still needs these values.
 */
export function eraseAccount(account: Account): void {
  const stored = readAccount(account)
  forgetAll(account, stored)
  write(accountKey(account), { ...stored, isBanned: true, isErased: true } satisfies StoredAccount)
  announceErasure(account)
}

/** Their names have a dot, which those of an application's operations cannot have. */
export function accountOperations(): Record<string, Operation> {
  return {
    'account.enrol': byIssuer((account, stored, { device, signedInAtMs }, timeMs) => {
      const publicKey = validPublicKey(device, 'device')
      if (stored.isBanned) fail('BANNED', 'the account is banned')
      // A lost device still has its session at the login server, and could enrol a new key with it.
      if (validTime(signedInAtMs, 'signedInAtMs') <= stored.signedOutAtMs) fail('SIGNED_OUT', 'sign in again')
      enrol(account, stored, { publicKey, enrolledAtMs: timeMs })
    }),
    'account.forget': byIssuer((account, stored, { device, atMs }, timeMs) => {
      endEarlierLogins(stored, atMs, timeMs)
      if (device === undefined) forgetAll(account, stored)
      else forgetOwn(account, stored, validPublicKey(device, 'device'))
    }),
    'account.signOutOthers': byIssuer((account, stored, { firstValidLogin, lastSignOutMs }, timeMs) => {
      if (typeof firstValidLogin !== 'string' || !HIDDEN_TIME_FORM.test(firstValidLogin))
        fail('INVALID_INPUT', 'an encrypted time must have 64 lowercase hex digits', 'firstValidLogin')
      // The application cannot compare logins, and a delayed call would bring back one that has ended since.
      if (lastSignOutMs !== stored.signedOutAtMs) fail('SIGNED_OUT', 'another sign-out has come first')
      stored.signedOutAtMs = Math.max(stored.signedOutAtMs + 1, timeMs)
      stored.firstValidLogin = firstValidLogin
      forgetAll(account, stored)
    }),
    'account.ban': byIssuer((account, stored, { atMs }, timeMs) => {
      endEarlierLogins(stored, atMs, timeMs)
      stored.isBanned = true
      forgetAll(account, stored)
    }),
    'account.unban': byIssuer((_account, stored) => {
      if (stored.isErased) fail('ERASED', 'the account is erased')
      stored.isBanned = false
    }),
  }
}

/** Defines an operation that only the issuer in the account's name may send. */
function byIssuer(
  change: (account: Account, stored: StoredAccount, input: Record<string, unknown>, timeMs: number) => void,
): Operation {
  return anyKey(
    (input) => input,
    ({ sender, timeMs }, input) => {
      const account = validAccount(input['account'], 'account')
      const issuer = issuerOf(account)
      // This check comes first, so that a key search tells nobody else about the account's devices.
      if (read(issuerKey(issuer)) !== sender) fail('NOT_ISSUER', `only the issuer ${issuer} may change its accounts`)
      const stored = readAccount(account)
      change(account, stored, input, timeMs)
      write(accountKey(account), stored)
    },
  )
}

function enrol(account: Account, stored: StoredAccount, device: Device): void {
  const known = read<StoredDevice>(deviceKey(device.publicKey))
  // Another issuer could otherwise take over a key, and a delayed enrolment bring back a lost one.
  // Any user can ask to enrol any key, and signing it out would revoke the grants that a service has.
  if (known ? known.account !== account || known.isForgotten : read(readerKey(device.publicKey)) !== undefined)
    fail('KEY_REFUSED', 'this key cannot sign in to this account; create a new one')
  if (known) return
  const [oldest] = stored.devices
  if (oldest && stored.devices.length >= MAX_DEVICES) forget(account, stored, oldest.publicKey)
  stored.devices.push(device)
  for (const scope of scopesOf(account, stored))
    runningCall().state.grant(device.publicKey, scopePrefix(scope), AS_PREFIX)
  write(deviceKey(device.publicKey), { account } satisfies StoredDevice)
}

function endEarlierLogins(stored: StoredAccount, atMs: unknown, timeMs: number): void {
  const boundedMs = Math.min(validTime(atMs, 'atMs'), timeMs + MAX_CLOCK_LEAD_MS)
  // The time 0 ends no login. Otherwise the time must rise, or an enrolment in flight would still succeed.
  if (stored.firstValidLogin !== undefined && boundedMs > 0) {
    delete stored.firstValidLogin
    stored.signedOutAtMs++
  }
  stored.signedOutAtMs = Math.max(stored.signedOutAtMs, boundedMs)
}

/** A key that is not among the account's devices stays as it is, because it may be another's. */
function forgetOwn(account: Account, stored: StoredAccount, publicKey: string): void {
  if (stored.devices.some((device) => device.publicKey === publicKey)) forget(account, stored, publicKey)
}

function forgetAll(account: Account, stored: StoredAccount): void {
  for (const { publicKey } of stored.devices) forget(account, stored, publicKey)
}

function forget(account: Account, stored: StoredAccount, publicKey: string): void {
  stored.devices = stored.devices.filter((device) => device.publicKey !== publicKey)
  for (const scope of scopesOf(account, stored)) runningCall().state.revoke(publicKey, scopePrefix(scope), AS_PREFIX)
  write(deviceKey(publicKey), { account, isForgotten: true } satisfies StoredDevice)
}

function scopesOf(account: Account, { groups }: StoredAccount): Scope[] {
  return ['public', account, ...groups]
}

function readAccount(account: Account): StoredAccount {
  return read<StoredAccount>(accountKey(validAccount(account))) ?? newAccount()
}

export function newAccount(): StoredAccount {
  return { devices: [], groups: [], isBanned: false, signedOutAtMs: 0 }
}

function validAccount(value: unknown, field?: string): Account {
  if (isAccount(value)) return value
  return fail('INVALID_INPUT', `an account must look like ann@north, not ${JSON.stringify(value)}`, field)
}

function validPublicKey(value: unknown, field?: string): string {
  if (typeof value === 'string' && PUBLIC_KEY_FORM.test(value)) return value
  return fail('INVALID_INPUT', 'a public key must have 64 lowercase hex digits', field)
}

function validTime(value: unknown, field: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value
  return fail('INVALID_INPUT', 'a time must be a whole number of milliseconds', field)
}
